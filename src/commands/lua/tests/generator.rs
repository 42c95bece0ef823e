//! Generates valid scripts from a grammar. A script returns a checksum of all the values that it has computed, and
//! depends neither on addresses nor on the times at which the collector runs.
//!
//! In a rule, `$` and a letter stand for a further part; see [`Generator::part`]. The first rule of each list has no
//! nested part.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

const DEPTH_MAX: usize = 6;

/// `mix` adds its arguments to the checksum. `grow` returns more values than `unpack` can. `at_limit` calls a function
/// at the last levels before a recursion overflows the stack.
const SCRIPT: &str = "local sum, kept = 0, {}
local function add(value, depth)
  local kind, part = type(value), 1
  if kind == 'number' then part = value % 9973
  elseif kind == 'string' then part = #value + (value:byte(1) or 0) + (value:byte(-1) or 0)
  elseif kind == 'table' and depth < 3 then add(rawget(value, 1), depth + 1) add(rawget(value, 2), depth + 1)
  elseif value then part = #kind end
  sum = (sum * 31 + part) % 1000003
end
local function mix(...)
  local values, count = {...}, select('#', ...)
  for at = 1, count, 1 + math.floor(count / 50) do add(values[at], 0) end
  return count
end
local function same(...) return ... end
local function deep(n, ...) if n == 0 then return ... end return same(deep(n - 1, ...)) end
local function grow(n, ...) if n == 0 then return ... end return grow(n - 1, $h, ...) end
local function at_limit(levels, run)
  local function dive()
    pcall(dive)
    if levels > 0 then levels = levels - 1 pcall(run) end
  end
  dive()
end
local a, b, c = 1, 'two', {3}
$b
$b
$b
$b
mix(a, b, c, unpack(kept, 1, 8))
return sum";

const STATEMENTS: &[&str] = &[
    "a, b, c = c, a, b",
    "$b; $b",
    "a, b, c = $o",
    "kept[$d] = $v",
    "mix($l)",
    "mix($w)",
    "mix($o); mix($w)",
    "mix(same()); mix($w, ...)",
    "mix(#{$w, same(1, 2)})",
    "do local $p = same(a, b, c); mix(same(p1), function() return p1 end) end",
    "do local a, b = $v, $v; kept[$d] = function() return a, b end; $b; mix(a, b) end",
    "do local t = {$l}; local function get() return t end; pcall($f); mix(get()) end",
    "for _ = 1, 2 do $b end",
    "if $v then $b else $b end",
    "for at, value in ipairs({$l}) do mix(at, value) end",
    "for word, at in ($s):sub(1, 20):gmatch('(%w)()') do mix(word, at) end",
    "for at = 1, $n do kept[$d] = {at .. ('g'):rep($n)} end",
    "for at = 1, $d do mix(pcall(cjson.decode, '[' .. at)) end",
    "do local t = {} for at = 1, $n do t['k' .. at], t[at] = at, {} end mix(#t, t.k1) end",
    "do local t, f = {3, 1, 2}, $f; table.sort(t, function(x, y) f(x) return x < y end); mix(t) end",
    "do local t = {1, 2, 3}; table.insert(t, 2, $s); mix(table.remove(t, 1), table.concat(t, ',')) end",
    "do local weak = setmetatable({}, {__mode = 'kv'}); weak[{}], weak[1] = $v, {}; $b end",
    "table.foreachi({1, 2}, $f)",
    "table.foreach({key = $v}, $f)",
    "at_limit($d, function() for _ = 1, 9 do pcall(bit.band) end cjson.new() cjson.decode('[[1],{},\"text\"]') end)",
    "collectgarbage()",
];

const VALUES: &[&str] = &[
    "$k",
    "$s",
    "$f",
    "{$l}",
    "{$v, name = $v}",
    "($o)",
    "mix($l)",
    "select('#', grow($d * 6, unpack({}, 1, 7900)))",
    "bit.bxor($n, mix($l))",
    // The table must not become an error: `pcall` would look up its field `err`, and so recurse without end.
    "setmetatable({}, {__index = function(_, key) return ($f)({}, key) end}).missing",
    "(setmetatable({}, {__add = $f}) + 1)",
    "(setmetatable({}, {__concat = $f}) .. 'right')",
    "cjson.new().decode(cjson.encode({$s, {$n, {key = $s}}}))",
];

/// Expressions with any number of results.
const OPEN_CALLS: &[&str] = &[
    "same()",
    "...",
    "same($l)",
    "deep($n, $k, $k)",
    "($f)($l)",
    "(function(x, y, ...) return arg.n, y, unpack(arg) end)($l)",
    "(function($p, ...) return p1, ... end)($l)",
    "setmetatable({}, {__call = $f})($l)",
    "unpack({$l}, 1, $n)",
    "pcall($f, $l)",
    "pcall(function(...) $b; error($v) end)",
    "pcall(string.gsub, 'ab', '.', function(...) error({$v}) end)",
    "pcall(cjson.encode, {$k, $s})",
    "xpcall(function(...) $b; return #nil end, $f)",
    "($s):byte(1, $n)",
    "($s):find('(%a)(.?)()')",
    "cmsgpack.unpack(cmsgpack.pack($n, $s, {$s, {$n}}))",
    "cmsgpack.unpack(('\\161a'):rep($n))",
    "struct.unpack('>i4 I4c0', struct.pack('>i4 I4c0', $n, 3, 'abc' .. $s))",
    "redis.call('echo', $s, $n)",
    "redis.pcall($l)",
];

const STRINGS: &[&str] = &[
    "'text$n'",
    "('ab'):rep($n)",
    "('long'):rep($n * 30)",
    "($s .. $n .. $s)",
    "($s):upper()",
    "($s):reverse():sub(1, $n)",
    "string.format('%5d %s %q', $n, $s, $s)",
    "table.concat({$s, $n, $s}, $s)",
    "(('a b'):gsub('%a', function(...) $b; return $s end))",
    "(($s):gsub('(a)(.)', '%2%1', $d))",
    "tostring(setmetatable({}, {__tostring = function(...) return $s end}))",
    "redis.sha1hex($s)",
];

const FUNCTIONS: &[&str] = &["same", "function(...) $b; return $l end", "function(a, b, ...) $b; return $o end"];
const LISTS: &[&str] = &["$k", "$o", "$v, $o", "$v, $v, $k"];
const SIMPLE_VALUES: &[&str] = &["a", "b", "c", "nil", "true", "0.5", "7", "'word'", "{}", "kept[1]"];

pub(super) fn script(random: &mut ChaCha8Rng) -> String {
    Generator { random }.expand(SCRIPT, 0)
}

struct Generator<'a> {
    random: &'a mut ChaCha8Rng,
}

impl Generator<'_> {
    fn expand(&mut self, rule: &str, depth: usize) -> String {
        let mut pieces = rule.split('$');
        let mut text = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let (letter, rest) = piece.split_at(1);
            text += &self.part(letter, depth);
            text += rest;
        }
        text
    }

    fn part(&mut self, letter: &str, depth: usize) -> String {
        match letter {
            "b" => self.choose(STATEMENTS, depth),
            "v" => self.choose(VALUES, depth),
            "o" => self.choose(OPEN_CALLS, depth),
            "s" => self.choose(STRINGS, depth),
            "f" => self.choose(FUNCTIONS, depth),
            "l" => self.choose(LISTS, depth),
            "k" => self.choose(SIMPLE_VALUES, 0),
            "d" => self.random.random_range(1..=8).to_string(),
            "n" => self.random.random_range(0..300).to_string(),
            "h" => ["0"; 100].join(", "),
            // A wide list. A function has 250 registers.
            "w" => {
                let width = self.random.random_range(1..=190);
                self.expand(&vec!["$k"; width].join(", "), depth)
            }
            // Many names. A function has 200 local variables.
            "p" => {
                let names: Vec<_> = (1..=self.random.random_range(1..=160)).map(|at| format!("p{at}")).collect();
                names.join(", ")
            }
            _ => panic!("${letter} is not in the grammar"),
        }
    }

    fn choose(&mut self, rules: &[&str], depth: usize) -> String {
        let choice = if depth < DEPTH_MAX { self.random.random_range(0..rules.len()) } else { 0 };
        self.expand(rules[choice], depth + 1)
    }
}
