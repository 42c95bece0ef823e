use super::*;
use crate::service::users::Users;
use apexkv_client::user::Hash;
use prost::Message as _;
use std::time::Duration;

const SECRET: &str = "a secret: it may contain a colon";

/// Returns the logins of an unencrypted connection from `address`, on a node with a root secret.
fn logins(address: &str) -> Logins {
    let users = Arc::new(Users::new(Some(Hash::of(SECRET.as_bytes())), false));
    let tokens = Tokens::new(Duration::from_secs(3_600));
    tokens.learn_key(&[1; KEY_BYTES]);
    Logins::new(
        Arc::new(Caller::new(users, std::net::SocketAddr::new(address.parse().expect("an address"), 0))),
        Arc::new(tokens),
    )
}

fn request() -> Vec<u8> {
    AuthenticateRequest { name: "root".to_owned(), password: SECRET.to_owned() }.encode_to_vec()
}

fn token() -> Vec<u8> {
    let logins = logins("127.0.0.1");
    let principal = logins.requested(&request()).expect("a local client may send a secret");
    let reply =
        logins.finish(&principal, Ok(message(&AuthenticateResponse::default()))).expect("the leader has accepted it");
    AuthenticateResponse::decode(&reply.bytes[..]).expect("a valid reply").token.into_bytes()
}

#[test]
fn a_secret_or_token_that_crossed_the_network_unencrypted_is_refused() {
    assert!(
        logins("127.0.0.1")
            .principal(Some(token()), Method::Range)
            .is_ok_and(|principal| principal.permissions().include(Need::Admin))
    );
    let remote = logins("192.0.2.1");
    for refused in [remote.requested(&request()), remote.principal(Some(token()), Method::Range)] {
        assert!(
            refused.is_err_and(|status| status.message.contains("unencrypted") && !status.message.contains(SECRET))
        );
    }
    assert!(remote.principal(None, Method::Range).is_ok_and(|principal| principal.identity.name().is_none()));
}

#[test]
fn each_wrong_token_counts_once_and_after_three_no_other_is_tried() {
    let logins = logins("127.0.0.1");
    for wrong in ["first", "first", "first", "second", "third"] {
        assert!(!logins.has_failed_too_often());
        assert!(
            logins
                .principal(Some(wrong.into()), Method::Range)
                .is_ok_and(|principal| !principal.permissions().include(Need::User))
        );
    }
    assert!(logins.has_failed_too_often() && logins.principal(Some(token()), Method::Range).is_err());
}

#[test]
fn wrong_secrets_count_before_the_leader_has_answered() {
    let logins = logins("127.0.0.1");
    for password in [SECRET, SECRET, SECRET, "first", "first", "first", "second", "third"] {
        assert!(!logins.has_failed_too_often());
        assert!(
            logins
                .requested(
                    &AuthenticateRequest { name: "root".to_owned(), password: password.to_owned() }.encode_to_vec()
                )
                .is_ok()
        );
    }
    assert!(logins.has_failed_too_often() && logins.requested(&request()).is_err());
}

#[test]
fn an_expired_token_only_keeps_leases_alive_and_is_no_guess() {
    let logins = logins("127.0.0.1");
    for issued in 0..5 {
        let token = logins.tokens.issue("root", SECRET.as_bytes(), issued).into_bytes();
        let renewing = logins.principal(Some(token.clone()), Method::LeaseKeepAlive);
        assert!(renewing.is_ok_and(|principal| principal.permissions().include(Need::User)));
        let principal = logins.principal(Some(token), Method::Range).expect("the connection stays open");
        assert!(!principal.permissions().include(Need::User));
    }
    assert!(!logins.has_failed_too_often());
}
