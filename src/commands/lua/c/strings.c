/* Changes how Lua creates strings. `src/build.rs` derives `lstring.i` from Lua's source, with a call of `begin_string`.
 *
 * Lua 5.1 hashes at most 32 bytes of a string, so creating many similar ones, like the jobs of a queue, takes quadratic
 * time. `lstring.i` is preprocessed, so this file can include no header. */

struct lua_State;
static __SIZE_TYPE__ begin_string(struct lua_State *state, const char *bytes, __SIZE_TYPE__ length, unsigned *seed);

#include "lstring.i"

/* A shorter string gets the same hash as in Redis, and so the same place in the order of `pairs`. */
static constexpr size_t WORDWISE_BYTES = 256;
static constexpr size_t LONG_BYTES = 16 << 10;
/* The instructions between two calls of the watchdog can read about this many bytes of strings. */
static constexpr size_t UNWATCHED_BYTES = 256 << 20;

typedef unsigned long long Word;

static Word mix(Word hash, const char *bytes) {
    Word word;
    memcpy(&word, bytes, sizeof word);
    hash = (hash ^ word) * 0x9e3779b97f4a7c15ULL;
    return hash ^ (hash >> 32);
}

static unsigned hash_words(const char *bytes, size_t length) {
    const char *last = bytes + length - sizeof(Word);
    Word hash = length;
    for (; bytes < last; bytes += sizeof(Word)) {
        hash = mix(hash, bytes);
    }
    return (unsigned)mix(mix(hash, last), last);
}

/* The watchdog counts instructions, but one that creates or compares long strings takes far more time and memory than
 * the others. So it is called after this instruction, and more often for the rest of the script. */
static void alert_watchdog(lua_State *state, size_t length) {
    int instructions = 1 + (int)(UNWATCHED_BYTES / length);
    if (state->basehookcount > instructions) {
        state->basehookcount = instructions;
    }
    state->hookcount = 1;
}

/* Returns the distance between the bytes that Lua goes on to add to `seed`. */
static size_t begin_string(lua_State *state, const char *bytes, size_t length, unsigned *seed) {
    if (length < WORDWISE_BYTES) {
        return 1;
    }
    if (length >= LONG_BYTES) {
        alert_watchdog(state, length);
    }
    *seed = hash_words(bytes, length);
    return length;
}
