//! RESP helpers for the client side. Also used by the tests of the client port.

/// Encodes an array of bulk strings.
pub(crate) fn array(args: &[&[u8]]) -> Vec<u8> {
    let mut array = format!("*{}\r\n", args.len()).into_bytes();
    for arg in args {
        array.extend_from_slice(&[format!("${}\r\n", arg.len()).as_bytes(), arg, b"\r\n"].concat());
    }
    array
}

/// Returns the length of the first reply in `bytes`, if it is complete.
pub(crate) fn reply_end(bytes: &[u8]) -> Option<usize> {
    let line = bytes.iter().position(|byte| *byte == b'\n')? + 1;
    let number = || String::from_utf8_lossy(&bytes[1..line - 2]).parse::<usize>().unwrap_or(0);
    match bytes[0] {
        b'$' | b'=' if bytes[1] != b'-' => Some(line + number() + 2).filter(|end| *end <= bytes.len()),
        kind @ (b'*' | b'~' | b'%' | b'>') if bytes[1] != b'-' => {
            let elements = number() * if kind == b'%' { 2 } else { 1 };
            (0..elements).try_fold(line, |at, _| Some(at + reply_end(&bytes[at..])?))
        }
        _ => Some(line),
    }
}
