//! Parses URL query strings, as browsers and HTTP libraries encode them.

/// Names and values in the order of the query. A parameter without `=` has an empty value.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Query(Vec<(String, String)>);

impl Query {
    /// Parses the text after the `?`. It is split before it is decoded, so `%26` and `%3D` are not separators.
    pub(super) fn parse(text: &str) -> Query {
        let pairs = text.split('&').filter(|pair| !pair.is_empty()).map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        Query(pairs.map(|(name, value)| (decode(name), decode(value))).collect())
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(name, _)| name.as_str())
    }

    /// Returns the values of all parameters called `name`.
    pub(super) fn values(&self, name: &str) -> impl Iterator<Item = &str> {
        self.0.iter().filter(move |(other, _)| other == name).map(|(_, value)| value.as_str())
    }
}

/// Percent-decodes `text`. As in the URL standard, `+` is a space, and a `%` without two hexadecimal digits is kept.
fn decode(text: &str) -> String {
    let (mut rest, mut decoded) = (text.as_bytes(), Vec::new());
    while let Some((byte, after)) = rest.split_first() {
        let digit = |at: usize| after.get(at).and_then(|digit| char::from(*digit).to_digit(16));
        let (byte, skipped) = match (byte, digit(0), digit(1)) {
            (b'%', Some(high), Some(low)) => ((high * 16 + low) as u8, 2),
            (b'+', ..) => (b' ', 0),
            _ => (*byte, 0),
        };
        decoded.push(byte);
        rest = &after[skipped..];
    }
    String::from_utf8_lossy(&decoded).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_values_are_split_first_and_decoded_once() {
        let query = Query::parse("x=1&y&&z=a=b&a%2Db=log%2capplied+%26x%3D2&x=%252C");
        assert_eq!(query.names().collect::<Vec<_>>(), ["x", "y", "z", "a-b", "x"]);
        let values = |name| query.values(name).collect::<Vec<_>>();
        assert_eq!(["x", "y", "z", "a-b", "none"].map(values), [&["1", "%2C"][..], &[""], &["a=b"], &["log,applied &x=2"], &[]]);
    }

    #[test]
    fn malformed_escapes_are_kept() {
        assert_eq!(["%", "%4", "%zz", "%+1", "%é", "%C3%A9", "%ff"].map(decode), ["%", "%4", "%zz", "% 1", "%é", "é", "\u{fffd}"]);
    }
}
