//! The layout of `apexkv-client --help`: examples, then the commands in groups. clap has no groups of commands.

use clap::Command;

const EXAMPLES: &str = "\
Examples:
  apexkv-client set greeting hello
  apexkv-client get greeting
  apexkv-client lock migrate -- ./migrate.sh
  apexkv-client --endpoints a.example:9001 status";

/// Each heading with its commands, the most used first. A last group has all others.
const GROUPS: [(&str, &[&str]); 4] = [
    ("Key", &["get", "set", "del", "scan", "count", "incr", "append", "ttl", "expire", "getv", "cas", "txn"]),
    ("Coordination", &["watch", "lock", "elect", "leader", "register", "lease"]),
    ("Cluster", &["status", "member", "user", "config", "transfer", "upgrade", "read-leases"]),
    ("Data", &["usage", "backup", "export", "import", "move"]),
];

pub(super) fn template(command: &Command) -> String {
    let mut text = format!("{{about-with-newline}}\n{EXAMPLES}\n\n{{usage-heading}} {{usage}}\n\n");
    for (heading, names) in GROUPS {
        text += &section(heading, names.iter().map(|name| command.find_subcommand(name).expect("a command")));
    }
    let is_grouped = |name| GROUPS.iter().any(|(_, names)| names.contains(&name));
    text += &section("Other", command.get_subcommands().filter(|command| !is_grouped(command.get_name())));
    text + "Options:\n{options}{after-help}"
}

/// Lists commands, each with the first clause of its description.
fn section<'a>(heading: &str, commands: impl Iterator<Item = &'a Command>) -> String {
    let mut text = format!("{heading} commands:\n");
    for command in commands {
        let about = command.get_about().map(ToString::to_string).unwrap_or_default();
        let end = [";", " (", ", for example"].into_iter().filter_map(|mark| about.find(mark)).min();
        text += &format!("  {:<13}{}\n", command.get_name(), &about[..end.unwrap_or(about.len())]);
    }
    text + "\n"
}
