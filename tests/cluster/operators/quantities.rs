//! No duration or size makes a program panic, when it is parsed or when it is used. The tests find the flags in the help
//! texts, by the value names DURATION, SIZE and TIME.

use crate::comparison::client::output_of;
use crate::harness::Cluster;
use crate::harness::node::TIMEOUT;
use crate::harness::tool::ToolResult;
use apexkv_kit::ports::dead_endpoint;
use apexkv_kit::quantities::Quantity;
use apexkv_kit::redis::Reply;
use apexkv_kit::{rounds, seed, wait_until};
use std::fs::File;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;

const EXIT_USAGE: i32 = 2;
/// A sole node waits for one election timeout before it leads.
const QUICK_START: [&str; 4] = ["--heartbeat-interval", "50ms", "--election-timeout", "150ms"];

/// An argument that takes a duration or a size.
#[derive(Debug)]
struct Flag {
    /// The program and its subcommands.
    command: String,
    /// `None` for a positional argument.
    name: Option<String>,
    /// The positional arguments before this one.
    position: usize,
    variable: Option<String>,
    quantity: Quantity,
    /// What follows the value, as in `10m ago`.
    suffix: &'static str,
}

impl Flag {
    fn arguments(&self, value: &str) -> Vec<String> {
        match &self.name {
            Some(name) => vec![format!("{name}={value}{}", self.suffix)],
            None => std::iter::repeat_n("key", self.position).chain([value]).map(str::to_owned).collect(),
        }
    }
}

static FLAGS: LazyLock<Vec<Flag>> = LazyLock::new(|| {
    let flags: Vec<Flag> = ["apexkv", "apexkv-client", "apexkv-chaos"].into_iter().flat_map(find_flags).collect();
    for command in ["apexkv", "apexkv timeline", "apexkv-client lease grant", "apexkv-chaos run"] {
        assert!(flags.iter().any(|flag| flag.command == command), "no flag of {command} is among {flags:#?}");
    }
    flags
});

/// Reads the help of a command, and of its subcommands. A flag that has a variable is listed once, although
/// subcommands inherit it.
fn find_flags(command: &str) -> Vec<Flag> {
    let help = output_of(program(command).arg("--help")).out;
    let mut flags = flags_in(command, &help);
    let inherited: Vec<_> = flags.iter().filter(|flag| flag.variable.is_some()).map(|flag| flag.name.clone()).collect();
    for subcommand in subcommands_in(command, &help) {
        let found = find_flags(&format!("{command} {subcommand}")).into_iter();
        flags.extend(found.filter(|flag| !inherited.contains(&flag.name)));
    }
    flags
}

fn subcommands_in<'a>(command: &str, help: &'a str) -> Vec<&'a str> {
    let mut names = Vec::new();
    for section in help.split("\n\n") {
        let Some((heading, rows)) = section.split_once('\n') else { continue };
        let prefix = if heading.to_lowercase().ends_with("commands:") {
            "  "
        } else if command == "apexkv" {
            "  apexkv "
        } else {
            continue;
        };
        names.extend(rows.lines().filter_map(|row| row.strip_prefix(prefix)?.split([' ', ',']).next()));
    }
    names.retain(|name| name.starts_with(char::is_alphabetic) && *name != "help");
    names.dedup();
    names
}

fn flags_in(command: &str, help: &str) -> Vec<Flag> {
    let is_description = |line: &str| line.is_empty() || line.starts_with("       ");
    let lines: Vec<&str> = help.lines().collect();
    let entries = lines.chunk_by(|_, next| is_description(next));
    let arguments = entries.filter(|entry| entry[0].trim_start().starts_with(['-', '<', '[']));
    let mut flags = Vec::new();
    for (position, entry) in arguments.enumerate() {
        let usage = entry[0].trim_start().split("  ").next().unwrap_or_default();
        let (quantity, suffix) = match usage.split(['<', '>', '[', ']', '|']).skip(1).find(|word| !word.is_empty()) {
            Some("DURATION") => (Quantity::Duration, ""),
            Some("TIME") => (Quantity::Duration, " ago"),
            Some("SIZE") => (Quantity::Size, ""),
            _ => continue,
        };
        let name = usage.split(' ').find(|word| word.starts_with("--")).map(str::to_owned);
        let mut words = entry.iter().flat_map(|line| line.split(' '));
        let variable = words.find_map(|word| word.strip_suffix("=]")).map(str::to_owned);
        flags.push(Flag { command: command.to_owned(), name, position, variable, quantity, suffix });
    }
    flags
}

/// Prepares a command line whose first word is one of the three programs.
fn program(line: &str) -> Command {
    let mut words = line.split_whitespace();
    let path = Path::new(env!("CARGO_BIN_EXE_apexkv")).with_file_name(words.next().expect("a program"));
    assert!(path.exists(), "this test needs all programs: cargo build --workspace");
    let mut command = Command::new(path);
    command.env_clear().args(words).stdin(Stdio::null());
    command
}

fn check_config(cluster: &Cluster) -> Command {
    let node = &cluster.nodes[0];
    let mut command = program(&format!("apexkv --check-config --id {} --data-dir", node.id));
    command.arg(&node.data);
    command
}

fn run_without_panic(command: &mut Command) -> ToolResult {
    let result = output_of(command);
    assert!(result.code.is_some() && !result.err.contains("panicked"), "{command:?}: {}", result.err);
    result
}

fn assert_refused(command: &mut Command) {
    let ToolResult { code, err, .. } = run_without_panic(command);
    let has_cause = err.contains("too long") || err.contains("too many digits");
    let has_remedy = ["for example", "for instance", "such as", "; write"].iter().any(|words| err.contains(words));
    assert!(code == Some(EXIT_USAGE) && has_cause && has_remedy, "{command:?} exits with {code:?}: {err}");
}

#[test]
fn every_flag_and_variable_refuses_an_overflow_and_survives_generated_values() {
    let seed = seed();
    let cluster = Cluster::new(1);
    let endpoint = dead_endpoint();
    for (flag, number) in FLAGS.iter().zip(0..) {
        // A value is parsed before the `--help` after it ends the program.
        assert_refused(program(&flag.command).args(flag.arguments(flag.quantity.overflowing())).arg("--help"));
        for text in flag.quantity.texts(seed ^ number).take(rounds(1, 50)) {
            run_without_panic(program(&flag.command).args(flag.arguments(&text)).arg("--help"));
        }
        if let Some(variable) = &flag.variable {
            let mut command = if flag.command == "apexkv" { check_config(&cluster) } else { program(&flag.command) };
            assert_refused(command.env("APEXKV_ENDPOINTS", &endpoint).env(variable, flag.quantity.overflowing()));
        }
    }
}

/// The names and kinds of the flags of a node.
fn settings() -> impl Iterator<Item = (&'static str, Quantity)> {
    let flags = FLAGS.iter().filter(|flag| flag.command == "apexkv");
    flags.filter_map(|flag| Some((flag.name.as_deref()?, flag.quantity)))
}

#[test]
fn the_settings_file_refuses_an_overflow_and_survives_generated_values() {
    let seed = seed();
    let cluster = Cluster::new(1);
    let file = cluster.scratch().join("settings.toml");
    for ((name, quantity), number) in settings().zip(0..) {
        let write = |text: &str| std::fs::write(&file, format!("{} = '{text}'", &name[2..])).expect("it is ours");
        write(quantity.overflowing());
        assert_refused(check_config(&cluster).arg("--config").arg(&file));
        for text in quantity.texts(seed ^ number).take(rounds(1, 50)) {
            write(&text);
            run_without_panic(check_config(&cluster).arg("--config").arg(&file));
        }
    }
}

#[test]
fn a_node_serves_with_the_largest_value_of_each_setting_that_has_no_maximum() {
    let mut cluster = Cluster::new(1).with_flags(&QUICK_START);
    for (name, quantity) in settings() {
        let flag = [name, quantity.largest()];
        if run_without_panic(check_config(&cluster).args(flag)).code == Some(0) {
            cluster = cluster.with_flags(&flag);
        }
    }
    assert!(cluster.nodes[0].flags.contains(&Quantity::Duration.largest().to_owned()));
    // The largest headroom leaves no space for writes.
    for headroom in ["0", Quantity::Size.largest()] {
        cluster = cluster.with_flags(&["--headroom-bytes", headroom]);
        cluster.start_all();
        let node = &cluster.nodes[0];
        let mut redis = node.redis();
        redis.pipeline(&["SET key value EX 9000", "RPUSH list a b", "EVAL return(1) 0", "INFO", "CONFIG GET *"]);
        assert_eq!(redis.run("GET key"), Reply::text("value"));
        for path in ["/status", "/metrics"] {
            assert_eq!(node.http_get(path).0, 200, "{path}");
        }
        cluster.stop_all();
    }
}

#[test]
fn a_node_warns_of_a_reserve_that_leaves_no_way_out_of_a_full_disk() {
    let mut cluster = Cluster::new(1).with_flags(&QUICK_START).with_flags(&["--segment-bytes", "1MiB"]);
    for (reserve, warnings) in [("0", 1), ("1MiB", 1), ("2MiB", 0)] {
        cluster = cluster.with_flags(&["--reserve-bytes", reserve]);
        cluster.start_all();
        cluster.nodes[0].wait_logged("recovered the log");
        assert_eq!(cluster.nodes[0].count_logged("--reserve-bytes is below two segments"), warnings, "{reserve}");
        cluster.stop_all();
    }
}

#[test]
fn the_shell_survives_generated_values() {
    let cluster = Cluster::single(&QUICK_START);
    let duration = Quantity::Duration;
    let edges = [duration.overflowing(), duration.largest(), duration.smallest()].map(str::to_owned);
    let mut lines = String::new();
    for text in edges.into_iter().chain(duration.texts(seed()).take(rounds(10, 500))) {
        lines += &format!("set key value --ttl '{text}'\nexpire key '{text}'\nttl key\nlease grant '{text}'\n");
        lines += &format!("get key --max-age '{text}'\ntxn \"set key value '{text}'\"\n");
    }
    let file = cluster.scratch().join("lines");
    std::fs::write(&file, lines + "set last line\n").expect("it is ours");
    let mut shell = program(&format!("apexkv-client --endpoints {} shell", cluster.nodes[0].client_address));
    run_without_panic(shell.stdin(File::open(file).expect("it was written")));
    assert_eq!(cluster.client(TIMEOUT).get(b"last"), Ok(Some(b"line".to_vec())));
}

/// The sign that a command has used its values.
#[derive(Clone, Copy)]
enum Until {
    Exit(i32),
    Output(&'static str),
    /// The node applies more entries.
    Writes,
}

/// Commands with their arguments. Each flag that a row leaves out gets the largest value, and so does `--timeout`.
/// `LONGEST` is the largest duration, and `OTHER` the URL of a second server.
const USES: &[(&str, &str, Until)] = &[
    ("apexkv-client move copy", "--from OTHER --cut-over-on ready", Until::Output("following:")),
    ("apexkv-client set", "key value", Until::Exit(0)),
    ("apexkv-client expire", "key LONGEST", Until::Exit(0)),
    ("apexkv-client get", "key", Until::Exit(0)),
    ("apexkv-client scan", "", Until::Exit(0)),
    ("apexkv-client watch", "key --initial", Until::Output("value")),
    ("apexkv-client lease grant", "LONGEST", Until::Exit(0)),
    ("apexkv-client lock", "name -- true", Until::Exit(0)),
    ("apexkv-client elect", "name value -- true", Until::Exit(0)),
    ("apexkv-client register", "service value -- true", Until::Exit(0)),
    ("apexkv-client status", "", Until::Exit(0)),
    ("apexkv-client upgrade", "", Until::Exit(0)),
    ("apexkv-client config", "", Until::Exit(0)),
    ("apexkv-client read-leases on", "", Until::Exit(1)),
    ("apexkv-client export", "", Until::Exit(0)),
    ("apexkv-client backup", "--follow archive", Until::Output("is complete")),
    ("apexkv proxy", "--listen 127.0.0.1:0", Until::Output("the leader of term")),
    ("apexkv timeline", "archive", Until::Exit(EXIT_USAGE)),
    ("apexkv export", "archive", Until::Exit(EXIT_USAGE)),
    ("apexkv restore", "archive", Until::Exit(EXIT_USAGE)),
    ("apexkv-client bench", "--workload set", Until::Exit(EXIT_USAGE)),
    ("apexkv-client bench", "--workload set --key-size 16", Until::Exit(EXIT_USAGE)),
    ("apexkv-client bench", "--workload set --key-size 16 --value-size 1 --connections 1 --rate 1k", Until::Writes),
    ("apexkv-chaos", "", Until::Writes),
    ("apexkv-chaos", "--duration 300ms --keys 5", Until::Exit(0)),
    ("apexkv-chaos run", "--nodes 1 --scratch-in . --mixed 0 --rate 10 --queues false", Until::Output("kill -9")),
];

/// `failover` shows no sign while it waits for `--settle`.
const WITHOUT_SIGN: &str = "apexkv-chaos failover";

/// A process that is killed when it is dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // Ignore errors: the process may have exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn run_until(cluster: &Cluster, command: &mut Command, until: Until) {
    let node = &cluster.nodes[0];
    let applied = || node.wait_status("answers", |_| true).number("applied_index");
    let applied_before = applied();
    let log = tempfile::NamedTempFile::new_in(cluster.scratch()).expect("it is ours");
    let stream = || log.as_file().try_clone().expect("it is open");
    command.current_dir(cluster.scratch()).env("APEXKV_ENDPOINTS", &node.client_address);
    let mut running = Running(command.stdout(stream()).stderr(stream()).spawn().expect("the program starts"));
    wait_until(&format!("{command:?} uses its values"), || {
        let status = running.0.try_wait().expect("it is our child");
        let output = String::from_utf8_lossy(&std::fs::read(log.path()).expect("it is ours")).into_owned();
        let is_reached = match until {
            Until::Exit(code) => status.is_some_and(|status| status.code() == Some(code)),
            Until::Output(text) => output.contains(text),
            Until::Writes => applied() > applied_before + 50,
        };
        assert!(!output.contains("panicked") && (is_reached || status.is_none()), "{command:?}: {status:?}: {output}");
        is_reached
    });
}

#[test]
fn every_command_uses_the_largest_values() {
    for Flag { command, .. } in FLAGS.iter() {
        let has_row = USES.iter().any(|(name, ..)| name.starts_with(command));
        assert!(has_row || command == WITHOUT_SIGN, "add a row for `{command}` to USES");
    }
    let cluster = Cluster::single(&QUICK_START);
    let other = Cluster::single(&QUICK_START);
    let url = format!("redis://{}", other.nodes[0].client_address);
    let longest = Quantity::Duration.largest();
    for (name, arguments, until) in USES {
        let mut command = program(name);
        for flag in FLAGS.iter().filter(|flag| flag.command == *name) {
            if flag.name.as_ref().is_some_and(|name| !arguments.contains(name)) {
                command.args(flag.arguments(flag.quantity.largest()));
            }
        }
        command.args(arguments.replace("LONGEST", longest).replace("OTHER", &url).split_whitespace());
        run_until(&cluster, command.env("APEXKV_TIMEOUT", longest), *until);
    }
}
