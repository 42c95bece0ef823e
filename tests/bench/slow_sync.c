// Preloaded into a program, makes each of its syncs take SYNC_US microseconds longer: what another disk would do to it.
// While the file that SYNC_STALL_FILE names exists, no sync returns.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <unistd.h>

static int slowly(const char *name, int file) {
    int (*sync)(int) = (int (*)(int))dlsym(RTLD_NEXT, name);
    const char *extra = getenv("SYNC_US");
    const char *stall = getenv("SYNC_STALL_FILE");
    int result = sync(file);
    usleep(extra ? (useconds_t)atoi(extra) : 0);
    while (stall && access(stall, F_OK) == 0) {
        usleep(5000);
    }
    return result;
}

int fsync(int file) { return slowly("fsync", file); }
int fdatasync(int file) { return slowly("fdatasync", file); }
