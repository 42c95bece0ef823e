use super::*;

#[test]
fn each_reply_counts_once_however_it_is_split() {
    let bytes =
        b"+OK\r\n$-1\r\n*2\r\n$3\r\n-a\r\r\n%1\r\n:1\r\n_\r\n:7\r\n_\r\n-ERR no\r\n-OVERLOAD later\r\n$0\r\n\r\n*0\r\n\
          -WRONGPASS no\r\n";
    let ok = Status::Ok;
    let absent = Status::NotFound;
    for size in 1..=bytes.len() {
        let mut scanner = ReplyScanner::default();
        let mut found = Vec::new();
        for mut chunk in bytes.chunks(size) {
            while let Some(end) = scanner.reply(chunk, &mut |status| found.push(status)) {
                chunk = &chunk[end..];
            }
        }
        assert_eq!(
            found,
            [ok, absent, ok, ok, absent, Status::BadRequest, Status::Busy, ok, ok, Status::Denied],
            "in chunks of {size} bytes"
        );
    }
}
