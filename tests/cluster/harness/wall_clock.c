/* Preloaded into a node, it adds WALL_CLOCK_SECONDS to the wall clock. */
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = (int)syscall(SYS_clock_gettime, clock, time);
    const char *seconds = clock == CLOCK_REALTIME ? getenv("WALL_CLOCK_SECONDS") : nullptr;
    if (result == 0 && seconds != nullptr) {
        time->tv_sec += atol(seconds);
    }
    return result;
}

time_t time(time_t *copy) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (copy != nullptr) {
        *copy = now.tv_sec;
    }
    return now.tv_sec;
}
