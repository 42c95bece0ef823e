/* Keeps Lua's collector from raising errors. `src/build.rs` derives `lgc.i` from Lua's source, with calls of the
 * functions below.
 *
 * The watchdog and `mlua` run the collector outside protected calls, where an error would jump over functions in Rust.
 * And a script that is short of memory must still be able to collect its garbage. */

struct lua_State;
static void shrink_string_table(struct lua_State *state);
static bool can_call_finalizer(struct lua_State *state);
static void call_finalizer(struct lua_State *state);

#include "lgc.i"

/* See `memory.c`. */
bool apexkv_lua_try_allocating(lua_State *state, Pfunc work);

/* The finalizer, its argument, and LUA_MINSTACK. */
static constexpr int FINALIZER_SLOTS = 2 + 20;
/* LUAI_MAXCALLS. Lua takes a longer list of frames for a stack overflow. */
static constexpr int FRAMES_MAX = 20000;

static void halve_string_table(lua_State *state, void *) {
    luaS_resize(state, state->l_G->strt.size / 2);
}

/* The smaller table is a new block. Without memory for that block, the larger table stays. */
static void shrink_string_table(lua_State *state) {
    apexkv_lua_try_allocating(state, halve_string_table);
}

static void reserve_finalizer_frame(lua_State *state, void *) {
    if (state->stack_last - state->top <= FINALIZER_SLOTS) {
        luaD_growstack(state, FINALIZER_SLOTS);
    }
    if (state->ci == state->end_ci) {
        luaD_reallocCI(state, 2 * state->size_ci);
    }
}

/* If there is no room for a frame, the finalizers wait for the next cycle of the collector. */
static bool can_call_finalizer(lua_State *state) {
    if (state->ci == state->end_ci && 2 * state->size_ci > FRAMES_MAX) {
        return false;
    }
    return apexkv_lua_try_allocating(state, reserve_finalizer_frame);
}

/* Only `mlua` sets finalizers, and they call nothing. So they are exempt from the limit on nested C calls. */
static void call_finalizer(lua_State *state) {
    unsigned short nested_calls = state->nCcalls;
    state->nCcalls = 0;
    luaD_call(state, state->top - 2, 0);
    state->nCcalls = nested_calls;
}
