/* Makes it safe to collect garbage in a hook. `src/build.rs` derives `ldo.i` from Lua's source, with a use of
 * `RAISE_FRAME_TOP`.
 *
 * For a hook, Lua sets the frame's top a few slots above the stack's top. After a call with open results, as in
 * `f(g())`, that is below the function's last register. The collector would then shrink the stack, and the function
 * would write past the stack's end. */

#define RAISE_FRAME_TOP(frame, wanted) ((frame)->top = (frame)->top < (wanted) ? (wanted) : (frame)->top)

#include "ldo.i"
