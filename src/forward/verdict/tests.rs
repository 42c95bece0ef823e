use super::*;
use crate::service::replies::reply::WriteResult;
use BatchEnd::{Broken, Congested, Evicted, NotExecuted, Withdrawn};
use RequestKind::{Read, UnloggedPublish, Write, WriteInParts};

/// Returns a word for each kind of request, with a letter for each fate: `.` wait, re`s`end, `r`eply, re`f`use,
/// `u`nknown or `c`lose.
fn letters(status: BatchStatus) -> String {
    let fates = [
        Fate::Open,
        Fate::NotExecuted,
        Fate::ReplyOmitted,
        Fate::Applied(WriteResult::Written { version: 1, existed: 0 }),
        Fate::Replied { index: 1, status: 0, bytes: Vec::new() },
    ];
    let word = |kind| fates.iter().map(|fate| char::from(b".srfuc"[status.verdict(kind, fate) as usize])).collect();
    let words: [String; 4] = [Read, Write, WriteInParts, UnloggedPublish].map(word);
    words.join(" ")
}

#[test]
fn every_combination_has_its_verdict() {
    for end in [None, Some(NotExecuted), Some(Congested), Some(Withdrawn), Some(Broken), Some(Evicted)] {
        for bits in 0..8 {
            let [follows_log, has_partial_reply, has_time] = [1, 2, 4].map(|bit| bits & bit != 0);
            let expected = match end {
                None if has_partial_reply && has_time => "..... ..... ..... .....",
                _ if has_partial_reply || end == Some(Evicted) => "ccccc ccccc ccccc ccccc",
                None | Some(Broken) if !has_time => "fffrr ufurr uuurr uuurr",
                None => ".s.rr .s.rr .s.rr ...rr",
                Some(Broken) if follows_log => "sssrr .surr .surr .uurr",
                Some(Broken) => "sssrr usurr usurr uuurr",
                Some(_) if has_time => "sssss sssss sssss sssss",
                Some(_) => "fffff fffff uuuuu fffff",
            };
            let status = BatchStatus { end, follows_log, has_partial_reply, has_time };
            assert_eq!(letters(status), expected, "{status:?}");
        }
    }
}

#[test]
fn nothing_is_resent_from_before_a_possible_effect() {
    use Verdict::{Refuse, Reply, Resend, Unknown};
    assert_eq!(count_final(&[Resend, Refuse]), 0);
    assert_eq!(count_final(&[Resend, Reply, Resend]), 2);
    assert_eq!(count_final(&[Reply, Resend, Unknown, Resend]), 3);
}
