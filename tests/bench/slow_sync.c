// Preloaded into a program, makes each of its syncs take SYNC_US microseconds longer: what another disk would do to it.
// While the file that SYNC_STALL_FILE names exists, no sync returns.
// With SYNC_NS_PER_BYTE, a sync also waits for the bytes that its thread has written. All threads share that bandwidth.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

// The disk takes turns between threads after so many bytes.
static constexpr long long TURN_BYTES = 256 << 10;

// The server writes with raw system calls, which no preloaded function sees.
static long long thread_bytes(void) {
    long long bytes;
    FILE *counters = fopen("/proc/thread-self/io", "r");
    if (!counters || fscanf(counters, "rchar: %*s wchar: %lld", &bytes) != 1) {
        fputs("SYNC_NS_PER_BYTE needs /proc/thread-self/io\n", stderr);
        abort();
    }
    fclose(counters);
    return bytes;
}

static void occupy_disk(double ns) {
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static double free_at;
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    double now = time.tv_sec * 1e9 + time.tv_nsec;
    pthread_mutex_lock(&lock);
    free_at = (free_at > now ? free_at : now) + ns;
    double wait = free_at - now;
    pthread_mutex_unlock(&lock);
    usleep((useconds_t)(wait / 1000));
}

static void transfer(double ns_per_byte) {
    static thread_local long long transferred;
    long long written = thread_bytes();
    while (transferred < written) {
        long long bytes = written - transferred < TURN_BYTES ? written - transferred : TURN_BYTES;
        occupy_disk(bytes * ns_per_byte);
        transferred += bytes;
    }
}

static int slowly(const char *name, int file) {
    int (*sync)(int) = (int (*)(int))dlsym(RTLD_NEXT, name);
    const char *extra = getenv("SYNC_US");
    const char *stall = getenv("SYNC_STALL_FILE");
    const char *per_byte = getenv("SYNC_NS_PER_BYTE");
    if (per_byte) {
        transfer(atof(per_byte));
    }
    int result = sync(file);
    usleep(extra ? (useconds_t)atoi(extra) : 0);
    while (stall && access(stall, F_OK) == 0) {
        usleep(5000);
    }
    return result;
}

int fsync(int file) { return slowly("fsync", file); }
int fdatasync(int file) { return slowly("fdatasync", file); }
