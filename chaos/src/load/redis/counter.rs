//! Redis clients that share keys with the native ones. One increments the bank's counter. The other reads the keys of the mixed clients
//! with KEYS, which scans the whole keyspace and must not see an older state than GET.

use super::connection::Client;
use super::reply::Reply;
use crate::load::bank::{self, Books};
use crate::load::mixed;
use apexkv_chaos::linearizability::{Answer, Call, Operation, Returned};

/// Increments until the session ends.
pub(super) fn count(client: &mut Client<'_>) -> Books {
    let key = String::from_utf8_lossy(&bank::counter(&client.session.settings)).into_owned();
    let mut books = Books::default();
    client.repeat(|_, connection| {
        let reply = connection.call(&[&["INCR", &key]]);
        note(&mut books, reply.as_ref().unwrap_or(&Reply::Unknown));
        reply.map(drop)
    });
    books
}

/// Records the reply to an increment.
fn note(books: &mut Books, reply: &Reply) {
    match reply {
        Reply::Number(sum) => {
            books.added += 1;
            books.sums.push(*sum);
        }
        Reply::Unknown => books.unknown += 1,
        Reply::Refused(_) => {}
        _ => books.faults.push(format!("an INCR got the reply {reply:?}")),
    }
}

/// Reads until the session ends.
pub(super) fn read(client: &mut Client<'_>) {
    let (session, process) = (client.session, (client.session.settings.mixed + client.node) as u32);
    client.repeat(|client, connection| {
        let (set, key) = mixed::next_key(session, &mut client.random);
        let (name, invoked) = (String::from_utf8_lossy(&key), session.microseconds());
        let reply = connection.call(&[&["MULTI"], &["KEYS", &name], &["GET", &name], &["EXEC"]])?;
        if let Some(answer) = found(&reply) {
            let returned = Some(Returned { at: session.microseconds(), answer });
            session.record.lock().push(set, Operation { process, key, invoked, call: Call::Get, returned });
        }
        Ok(())
    });
}

/// Combines the results of KEYS and GET in one transaction into the result of a read. Returns `None` if nothing was read.
fn found(exec: &Reply) -> Option<Answer> {
    let Reply::List(replies) = exec else { return None };
    match &replies[..] {
        [Reply::List(names), _] if names.is_empty() => Some(Answer::Absent),
        // The key was removed between KEYS and GET: the transaction proves that it was absent then.
        [Reply::List(_), Reply::Nil] => Some(Answer::Absent),
        [Reply::List(_), Reply::Text(value)] => Some(Answer::Found { version: None, value: value.clone().into_bytes() }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_addition_is_no_fault() {
        let mut books = Books::default();
        for reply in [":7", "-OOM no memory", "-MISCONF no disk", "-NOLEADER", "-UNKNOWN it may be done", "-ERR no number"] {
            note(&mut books, &Reply::of(reply));
        }
        assert_eq!((books.added, books.unknown, books.faults.len()), (1, 1, 1), "{:?}", books.faults);
    }

    #[test]
    fn a_key_that_keys_does_not_find_counts_as_absent() {
        let read = |exec: &str| found(&Reply::of(exec));
        assert_eq!(read("*2|*0|+v"), Some(Answer::Absent), "GET alone has found it");
        assert_eq!(read("*2|*1|+name|+v"), Some(Answer::Found { version: None, value: b"v".to_vec() }));
        assert_eq!(read("*2|*1|+name|$-1"), Some(Answer::Absent), "it was removed between KEYS and GET");
        assert_eq!(read("-EXECABORT"), None);
    }
}
