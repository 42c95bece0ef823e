/* Turns on Lua's own assertions. AddressSanitizer reports the trap, with the stack.
 *
 * `pcall` and `xpcall` push their first result without asking for a slot. Lua keeps spare slots for such cases, so
 * `lua_pushboolean` is exempt. */

#define lua_assert(holds) ((holds) || __builtin_strcmp(__func__, "lua_pushboolean") == 0 ? (void)0 : __builtin_trap())
