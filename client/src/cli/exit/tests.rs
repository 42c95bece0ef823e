use super::*;
use std::time::Duration;

#[test]
fn the_remedy_fits_the_cause() {
    let message = |failure: Failure| {
        let other = FailedAttempt {
            endpoint: "b:1".to_owned(),
            failure: Failure::NotLeader { leader: Some("a:1".to_owned()) },
        };
        let attempts = vec![other, FailedAttempt { endpoint: "a:1".to_owned(), failure }];
        CliError::Client(Error::Unavailable { waited: Duration::from_secs(5), attempts }).message()
    };
    assert_eq!(
        message(Failure::Busy("disk full: remove keys".to_owned())),
        "a:1 refused for 5000 ms: disk full: remove keys"
    );
    let foreign = "the other side's certificate is refused: it comes from a CA that is not in ca.pem".to_owned();
    assert!(
        message(Failure::NotConnected(foreign))
            .ends_with("; --tls-dir must name a directory with the ca.pem of this cluster")
    );
    assert!(message(Failure::NotConnected("refused".to_owned())).ends_with("or raise --timeout"));
}
