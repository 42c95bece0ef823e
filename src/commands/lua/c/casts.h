/* Converts numbers to integers as x86-64 does. C leaves the result undefined if the number is out of range.
 *
 * Arm clamps such a number, so `string.format('%x', -1)` would give 0 there. `src/build.rs` puts calls of these
 * functions into Lua's source. */

static inline int cast_to_int(double number) {
    if (number >= -0x1p31 && number < 0x1p31) {
        return (int)number;
    }
    return -__INT_MAX__ - 1;
}

static inline long long cast_to_signed(double number) {
    if (number >= -0x1p63 && number < 0x1p63) {
        return (long long)number;
    }
    return -__LONG_LONG_MAX__ - 1;
}

static inline unsigned long long cast_to_unsigned(double number) {
    if (number >= 0x1p64) {
        return 0;
    }
    if (number >= 0) {
        return (unsigned long long)number;
    }
    return (unsigned long long)cast_to_signed(number);
}
