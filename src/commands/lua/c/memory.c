/* Refuses a script's allocations before the system does. `src/build.rs` derives `lmem.i` from Lua's source, with a call
 * of `reallocate`. `../memory.rs` describes the functions that Rust calls.
 *
 * `mlua` and Rust abort the process when an allocation fails, as under `ulimit -d`. So for each MiB that a script
 * allocates, a trial mapping shows whether the system has room. */

struct lua_State;
static void *reallocate(struct lua_State *state, void *block, __SIZE_TYPE__ old_size, __SIZE_TYPE__ size);

#include "lmem.i"

/* See `mapping.c`. */
_Bool apexkv_lua_can_map(size_t bytes);

enum {
    BYTES_PER_TRIAL = 1 << 20,
    /* For the allocations until the next trial, and for those of other threads. */
    HEADROOM_BYTES = 8 << 20,
};

static _Thread_local size_t bytes_since_trial;
static _Thread_local _Bool has_refused;

static _Bool system_has_room(size_t bytes) {
    if (bytes < BYTES_PER_TRIAL - bytes_since_trial) {
        bytes_since_trial += bytes;
        return 1;
    }
    if (bytes > __PTRDIFF_MAX__ || !apexkv_lua_can_map(bytes + HEADROOM_BYTES)) {
        return 0;
    }
    bytes_since_trial = 0;
    return 1;
}

static _Bool admit(size_t bytes) {
    if (system_has_room(bytes)) {
        return 1;
    }
    has_refused = 1;
    return 0;
}

static void *reallocate(lua_State *state, void *block, size_t old_size, size_t size) {
    /* `mlua` creates closures outside protected calls. They come from the headroom, until the watchdog ends the script. */
    if (size > old_size && !admit(size) && size > sizeof(CClosure)) {
        return 0;
    }
    void *resized = state->l_G->frealloc(state->l_G->ud, block, old_size, size);
    if (resized == 0 && size > 0) {
        has_refused = 1;
    }
    return resized;
}

/* Returns whether `work` got its memory. A refusal does not end the script. */
int apexkv_lua_try_allocating(lua_State *state, Pfunc work) {
    _Bool had_refused = has_refused;
    int status = luaD_rawrunprotected(state, work, 0);
    has_refused = had_refused;
    return status == 0;
}

_Bool apexkv_lua_admit(size_t bytes) {
    return admit(bytes);
}

_Bool apexkv_lua_has_refused(void) {
    return has_refused;
}

void apexkv_lua_forget_allocations(void) {
    bytes_since_trial = 0;
    has_refused = 0;
}
