//! Replays commands, and compares the replies with those that Redis has given. `make record` writes the recordings:
//!
//! ```text
//! [pipeline resp3 follower]        a group: how its commands are sent, and on which connection
//! HGETALL h  # unordered pairs     a command, and the rule for its reply unless that is exact
//!   %["a" "1" "b" "2"]             the reply of Redis, with the type bytes of RESP
//! [round]                          new connections; a cluster suffers a fault here
//! ```
//!
//! | file | contents |
//! |---|---|
//! | `text` | bytes and replies as text |
//! | `rules` | what Redis leaves unspecified |
//! | `session` | sends commands alone, pipelined, in MULTI or in a script |

pub(crate) mod rules;
pub(crate) mod session;
pub(crate) mod text;

use self::session::{Group, Mode, Role, Session};
use std::path::{Path, PathBuf};

pub(crate) const NEXT_ROUND: &str = "[round]";

/// Returns the path of a file in `tests/commands`.
pub(crate) fn path_of(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/commands").join(name)
}

/// Returns the lines of a recording with their numbers, except for comments and empty lines.
pub(crate) fn lines_of(path: &Path) -> Vec<(usize, String)> {
    let text = std::fs::read_to_string(path)
        .unwrap_or_else(|error| panic!("{}: {error}; `make record` writes it", path.display()));
    let lines = (1..).zip(text.lines().map(str::to_owned));
    lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')).collect()
}

/// Whether a reply is the recorded one.
pub(crate) fn agrees(expected: &str, actual: &str) -> bool {
    let is_page = |reply: &str| reply.starts_with("*[");
    let is_partial = |reply: &str| reply == rules::PARTIAL_PAGE;
    let are_pages = is_partial(expected) && is_page(actual) || is_page(expected) && is_partial(actual);
    expected == actual || expected == text::abbreviate(actual) || are_pages
}

/// A command as it is written, and its recorded reply.
struct Expectation {
    line: usize,
    command: String,
    reply: String,
}

/// The part of a recording that runs without a fault.
pub(crate) struct Round {
    path: PathBuf,
    groups: Vec<(Group, Vec<Expectation>)>,
}

impl Round {
    /// Reads all rounds of a recording.
    pub(crate) fn read_all(path: &Path) -> Vec<Round> {
        let lines = lines_of(path);
        assert!(!lines.is_empty(), "{} has no commands", path.display());
        lines.split(|(_, line)| line == NEXT_ROUND).map(|lines| Round::parse(path, lines)).collect()
    }

    fn parse(path: &Path, lines: &[(usize, String)]) -> Round {
        let mut round = Round { path: path.to_owned(), groups: Vec::new() };
        let mut lines = lines.iter();
        while let Some((number, line)) = lines.next() {
            let added = if line.starts_with('[') {
                round.add_group(line)
            } else {
                round.add_command(*number, line, lines.next())
            };
            assert!(added.is_some(), "{}:{number}: this is neither a group nor a command with a reply", path.display());
        }
        round
    }

    fn add_group(&mut self, heading: &str) -> Option<()> {
        let version = if heading.contains("resp3") { 3 } else { 2 };
        let role = if heading.contains("follower") { Role::Follower } else { Role::Leader };
        let modes = [Mode::Alone, Mode::Pipeline, Mode::Multi, Mode::Script, Mode::Scan, Mode::Events];
        let groups = modes.map(|mode| Group { mode, version, role, commands: Vec::new() });
        let group = groups.into_iter().find(|group| group.heading() == heading)?;
        self.groups.push((group, Vec::new()));
        Some(())
    }

    fn add_command(&mut self, line: usize, command: &str, next: Option<&(usize, String)>) -> Option<()> {
        let (args, rule_name) = text::parse_command(command)?;
        let (rule, _) = rules::NAMES.iter().find(|(_, name)| *name == rule_name)?;
        let reply = next?.1.strip_prefix("  ")?;
        let (group, expectations) = self.groups.last_mut()?;
        group.commands.push((args, *rule));
        expectations.push(Expectation { line, command: command.to_owned(), reply: reply.to_owned() });
        Some(())
    }

    /// Runs the commands at the nodes with these addresses, and fails the test at the first reply that differs.
    pub(crate) fn replay(&self, leader: &str, follower: &str) {
        let mut session = Session::new(leader, follower);
        for (group, expectations) in &self.groups {
            for (Expectation { line, command, reply }, actual) in expectations.iter().zip(session.run(group)) {
                let path = self.path.display();
                assert!(
                    agrees(reply, &actual),
                    "{path}:{line}: {} {command}\nRedis:  {reply}\nApexKV: {actual}",
                    group.heading()
                );
            }
        }
    }
}
