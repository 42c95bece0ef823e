use super::*;

const SECRET: &[u8] = b"a secret: it may contain a colon";

fn node(key: u8) -> Tokens {
    let tokens = Tokens::new(Duration::from_secs(300));
    tokens.learn_key(&[key; KEY_BYTES]);
    tokens
}

fn ann() -> Result<Login, Unusable> {
    Ok(Login { name: b"ann".to_vec(), secret: SECRET.to_vec() })
}

#[test]
fn a_token_shows_neither_name_nor_secret_nor_their_length() {
    let token = node(1).issue("ann", SECRET, 1_000);
    let bytes = from_base64(&token[PREFIX.len()..]).expect("it is base64");
    assert!(memchr::memmem::find(&bytes, b"ann:").is_none() && memchr::memmem::find(&bytes, SECRET).is_none());
    assert_eq!(token.len(), node(1).issue("b", b"c", 1_000).len());
}

#[test]
fn a_token_lasts_at_each_node_while_it_is_used_there() {
    let token = node(1).issue("ann", SECRET, 1_000);
    let used = node(1);
    for now in [990, 1_300, 1_600, 1_900] {
        assert_eq!(used.open(token.as_bytes(), now), ann());
    }
    assert_eq!(used.open(token.as_bytes(), 2_201), ann().and_then(|login| Err(Unusable::Expired(login))));
    assert_eq!(node(1).open(token.as_bytes(), 1_301), ann().and_then(|login| Err(Unusable::Expired(login))));
}

#[test]
fn a_changed_or_foreign_token_stands_for_nobody() {
    let token = node(1).issue("ann", SECRET, 1_000).into_bytes();
    assert_eq!(node(2).open(&token, 1_000), Ok(Login::default()));
    for position in PREFIX.len()..token.len() - 4 {
        let mut changed = token.clone();
        changed[position] = if changed[position] == b'A' { b'B' } else { b'A' };
        assert_eq!(node(1).open(&changed, 1_000), Ok(Login::default()));
        assert_eq!(node(1).open(&token[..position], 1_000), Ok(Login::default()));
    }
    assert_eq!(Tokens::new(Duration::MAX).open(&token, 1_000), Err(Unusable::NoKey));
}

#[test]
fn a_plain_token_works_for_ever() {
    let token = Tokens::new(Duration::ZERO).issue("ann", SECRET, 1_000);
    assert_eq!(token, base64(&[b"ann:", SECRET].concat()));
    assert_eq!(node(1).open(token.as_bytes(), u64::MAX), ann());
}

#[test]
fn the_uses_of_expired_tokens_are_forgotten() {
    let tokens = node(1);
    for now in 0..5_000 {
        assert_eq!(tokens.open(tokens.issue("ann", SECRET, now).as_bytes(), now), ann());
    }
    assert!(tokens.uses.lock().last.len() <= USES_MIN);
}
