//! Calls of the libraries that scripts have: string patterns, `cjson`, `cmsgpack`, `struct` and `bit`.

use crate::comparison::replay::session::Mode;
use crate::redis::case::{Case, args};
use crate::redis::generators::{Generator, bits};

const SUBJECT: &[&str] = &["a", "a", "b", "b", "c", "1", " ", "(", ")", "-", "]", "%", "A", "."];
const PATTERN: &str =
    "a b c . %a %d %s %w %p %A ( ) () (a) (.-) (%w+) [ ] [a-c] [^a] [%d-] - * + ? ^ $ % %1 %b() %f[%w] %% %-";
const FORMAT: &str = "b B h H l L i I i3 I5 d x > < !4";

pub(super) fn case(random: &mut Generator) -> Case {
    // A script cannot run another.
    if random.mode == Mode::Script {
        return bits::case(random);
    }
    let subject: Vec<u8> = (0..random.number(0..=10)).flat_map(|_| random.pick(SUBJECT).bytes()).collect();
    let pattern = joined(random, PATTERN, 5);
    let (call, args) = match random.number(0..=7) {
        0 => ("string.find(ARGV[1], ARGV[2], ARGV[3])", args![subject, pattern, random.number(-12..=12)]),
        1 => ("string.match(ARGV[1], ARGV[2])", args![subject, pattern]),
        2 => ("string.gsub(ARGV[1], ARGV[2], ARGV[3])", args![subject, pattern, joined(random, "x %0 %1 %2 %%", 3)]),
        3..=4 => ("cjson.encode(cjson.decode(ARGV[1]))", args![json(random, 3).into_bytes()]),
        5 => (
            "cmsgpack.pack(cjson.decode(ARGV[1])), \
             cjson.encode({cmsgpack.unpack(cmsgpack.pack(cjson.decode(ARGV[1])))})",
            args![json(random, 3).into_bytes()],
        ),
        6 => (
            "struct.pack(unpack(ARGV)), struct.unpack(ARGV[1], struct.pack(unpack(ARGV)))",
            args![joined(random, FORMAT, 4), random.repeat(4, |random| args![integer(random)])],
        ),
        _ => {
            let name = random
                .pick(&["tobit", "bnot", "band", "bor", "bxor", "lshift", "rshift", "arshift", "rol", "ror", "bswap"]);
            ("bit[ARGV[1]](ARGV[2], ARGV[3]), bit.tohex(ARGV[2])", args![name, integer(random), integer(random)])
        }
    };
    // As text, numbers keep their fractions and nil does not end the list. An error is a result too.
    let script = format!(
        "local results = {{pcall(function() return {call} end)}} for at = 1, 12 do results[at] = tostring(results[at]) \
         end return results"
    );
    Case::new(args!["EVAL", script.into_bytes(), 0, args]).immutable()
}

/// Concatenates some of the words.
fn joined(random: &mut Generator, words: &str, count_max: i64) -> Vec<u8> {
    let words: Vec<&str> = words.split(' ').collect();
    (0..random.number(0..=count_max)).flat_map(|_| random.pick(&words).bytes()).collect()
}

/// Returns a number near a power of two, where encodings change.
fn integer(random: &mut Generator) -> i64 {
    random.pick(&[1_i64, -1]) * (1_i64 << random.number(0..=40)) + random.number(-2..=2)
}

/// Returns JSON that is rarely malformed.
fn json(random: &mut Generator, depth: u32) -> String {
    match random.number(0..=if depth == 0 { 3 } else { 7 }) {
        0 => integer(random).to_string(),
        1 => format!("{}e{}", random.number(-9_999..=9_999), random.number(-8..=12)),
        2 => random.pick(&["null", "true", "false", "0.5", "[]", "{}", "0x10", "nul"]).to_owned(),
        3 => format!(
            "\"{}\"",
            String::from_utf8_lossy(&joined(random, r#"a key / \n \u00e9 \ud83d\ude00 \" \u0001 9"#, 5))
        ),
        4..=5 => {
            format!("[{}]", (0..random.number(1..=4)).map(|_| json(random, depth - 1)).collect::<Vec<_>>().join(","))
        }
        _ => {
            let fields =
                (0..random.number(1..=4)).map(|_| format!("\"k{}\":{}", random.number(0..=9), json(random, depth - 1)));
            format!("{{{}}}", fields.collect::<Vec<_>>().join(","))
        }
    }
}
