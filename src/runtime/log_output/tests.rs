use super::*;
use log::{Level, Log, Record};

#[test]
fn a_message_with_control_characters_makes_one_clean_line() {
    let (queue, lines) = crossbeam_channel::unbounded();
    let sink = QueueWriter(queue);
    let logger = builder(log::LevelFilter::Info, env_logger::WriteStyle::Never, sink).build();
    let id = "n1\n[forged] \x1b[31m\r\t\u{7f}\u{9b}é\\";
    logger.log(&Record::builder().level(Level::Warn).args(format_args!("refused {id}")).build());
    let line = String::from_utf8(lines.try_recv().expect("a line")).expect("text");
    assert!(line.ends_with(" WARN ] refused n1\\n[forged] \\u{1b}[31m\\r\\t\\u{7f}\\u{9b}é\\\n"), "{line:?}");
    assert_eq!(line.chars().filter(|letter| letter.is_control()).count(), 1, "{line:?}");
    logger.log(&Record::builder().level(Level::Warn).args(format_args!("{}", "\0".repeat(60_000))).build());
    let line = lines.try_recv().expect("a line");
    assert!(line.len() < MESSAGE_MAX + 100 && line.ends_with("…\n".as_bytes()), "{} bytes for the disk", line.len());
}

#[test]
fn a_json_line_names_its_event() {
    let line: serde_json::Value =
        serde_json::from_str(&json_line(log::Level::Info, "leads", "it\n\"leads\"")).expect("JSON");
    let expected = ["info", "leads", "it\\n\"leads\""];
    assert_eq!(["level", "event", "message"].map(|name| &line[name]), expected, "{line}");
    let line: serde_json::Value =
        serde_json::from_str(&json_line(log::Level::Debug, "apexkv::peers", "")).expect("JSON");
    assert_eq!(line["event"], serde_json::Value::Null);
}
