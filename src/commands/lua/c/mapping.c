/* The trial mapping for `memory.c`, which includes preprocessed text and so can include no header. */

#include <stddef.h>
#include <sys/mman.h>

bool apexkv_lua_can_map(size_t bytes) {
    void *trial = mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (trial == MAP_FAILED) {
        return false;
    }
    munmap(trial, bytes);
    return true;
}
