/* Refuses a script's allocations before the system does. `src/build.rs` derives `lmem.i` from Lua's source, with a call
 * of `reallocate`. `../memory.rs` describes the functions that Rust calls.
 *
 * `mlua` and Rust abort the process when an allocation fails, as under `ulimit -d`. So for each MiB that a script
 * allocates, a trial mapping shows whether the system has room. */

struct lua_State;
static void *reallocate(struct lua_State *state, void *block, __SIZE_TYPE__ old_size, __SIZE_TYPE__ size);

#include "lmem.i"

/* See `mapping.c`. */
bool apexkv_lua_can_map(size_t bytes);

static constexpr size_t BYTES_PER_TRIAL = 1 << 20;
/* For the allocations until the next trial, and for those of other threads. */
static constexpr size_t HEADROOM_BYTES = 8 << 20;

static thread_local size_t bytes_since_trial;
static thread_local bool has_refused;

static bool system_has_room(size_t bytes) {
    if (bytes < BYTES_PER_TRIAL - bytes_since_trial) {
        bytes_since_trial += bytes;
        return true;
    }
    if (bytes > __PTRDIFF_MAX__ || !apexkv_lua_can_map(bytes + HEADROOM_BYTES)) {
        return false;
    }
    bytes_since_trial = 0;
    return true;
}

static bool admit(size_t bytes) {
    if (system_has_room(bytes)) {
        return true;
    }
    has_refused = true;
    return false;
}

static void *reallocate(lua_State *state, void *block, size_t old_size, size_t size) {
    /* `mlua` creates closures outside protected calls. They come from the headroom, until the watchdog ends the script. */
    if (size > old_size && !admit(size) && size > sizeof(CClosure)) {
        return nullptr;
    }
    void *resized = state->l_G->frealloc(state->l_G->ud, block, old_size, size);
    if (resized == nullptr && size > 0) {
        has_refused = true;
    }
    return resized;
}

/* Returns whether `work` got its memory. A refusal does not end the script. */
bool apexkv_lua_try_allocating(lua_State *state, Pfunc work) {
    bool had_refused = has_refused;
    int status = luaD_rawrunprotected(state, work, nullptr);
    has_refused = had_refused;
    return status == 0;
}

bool apexkv_lua_admit(size_t bytes) {
    return admit(bytes);
}

bool apexkv_lua_has_refused(void) {
    return has_refused;
}

void apexkv_lua_forget_allocations(void) {
    bytes_since_trial = 0;
    has_refused = false;
}
