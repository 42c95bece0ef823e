//! Merges settings from the command line, the environment, a TOML file and the defaults, in this order of precedence. A
//! value from the file becomes the default of its flag, so clap validates all sources and applies the precedence.

use crate::config::flag_groups::etcd::EtcdAddresses;
use crate::config::flag_groups::{FlagGroups, listen_addresses, server_command, with_flag_groups};
use crate::config::setup::{SINGLE_DATA_DIR, SINGLE_ID, Setup};
use crate::config::{Config, Flags, data_dir, distinct_ports, foreign, own_id, protection};
use crate::error::{Error, Result};
use apexkv_client::input;
use clap::builder::Resettable;
use clap::error::{ContextKind, ContextValue};
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command, FromArgMatches};
use serde_json::json;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use toml::de::{DeTable, DeValue};

/// The column at which [`Settings::list`] prints each setting's source.
const SOURCE_COLUMN: usize = 60;

/// The flags that a node without an id may have. None of them lets other machines reach its data.
const TRIAL_FLAGS: &str = "listen-peer listen-client listen-admin listen-redis listen-etcd listen-sentinel \
    advertise-client redis-mode browse log-level log-format slow";

/// The flags that turn `--setup-dir` off.
const DEPLOYMENT_FLAGS: [&str; 4] = ["id", "peers", "join", "tls-dir"];

const EXAMPLE: &str =
    "a setting looks like this: data-dir = \"/var/lib/apexkv\", a list like this: peers = [\"n1:8001\", \"n2:8001\"]";

/// The server's settings, with the source of each.
#[derive(Clone, Debug)]
pub struct Settings {
    arguments: Vec<OsString>,
    matches: ArgMatches,
    file: Option<ConfigFile>,
    /// Warnings about values that are valid but probably unintended.
    warnings: Vec<String>,
    /// See [`Settings::or_trial`].
    pub(crate) is_trial: bool,
    /// See [`Settings::or_setup`].
    pub(crate) setup: Option<Setup>,
}

/// A parsed config file.
#[derive(Clone, Debug)]
struct ConfigFile {
    path: PathBuf,
    /// The file's settings, by name.
    settings: BTreeMap<String, FileSetting>,
}

#[derive(Clone, Debug)]
struct FileSetting {
    line: usize,
    values: Vec<String>,
}

/// Where the value of a setting comes from.
#[derive(Clone, Copy)]
enum SettingSource {
    Flag,
    Environment,
    /// This line of the config file.
    File(usize),
    Default,
}

impl SettingSource {
    fn name(self) -> &'static str {
        match self {
            SettingSource::Flag => "flag",
            SettingSource::Environment => "environment",
            SettingSource::File(_) => "file",
            SettingSource::Default => "default",
        }
    }
}

impl Settings {
    /// Reads all sources. Exits the process on invalid arguments or environment variables, and on `--help` and
    /// `--version`.
    pub fn read(arguments: Vec<OsString>) -> Result<Settings> {
        Settings::read_with(&server_command(), arguments)
    }

    /// Like [`Settings::read`], for a tool whose `command` has the server's flags in addition to its own arguments.
    pub fn read_with(command: &Command, arguments: Vec<OsString>) -> Result<Settings> {
        let command = &with_flag_groups(command.clone());
        let parse = |command: &Command| {
            input::parse(command, &arguments).unwrap_or_else(|error| foreign::explain_argument(error).exit())
        };
        let (matches, warnings) = parse(command);
        let Some(path) = matches.get_one::<PathBuf>("config") else {
            return Ok(Settings { arguments, matches, file: None, warnings, is_trial: false, setup: None });
        };
        let text = std::fs::read(path).map_err(|error| error.to_string()).and_then(|bytes| input::decode(&bytes));
        let text = text.map_err(|error| {
            let remedy = "`apexkv deploy config` prints a sample file";
            Error::Config(format!("--config {}: {error}; {remedy}", path.display()))
        })?;
        let file = ConfigFile::parse(path, &text).map_err(|error| match foreign::explain(&text) {
            Some(explanation) => Error::Config(format!("--config {}: {explanation}", path.display())),
            None => error,
        })?;
        let mut command = command.clone();
        for (name, setting) in &file.settings {
            command = command.mut_arg(name.replace('-', "_"), |arg| arg.default_values(setting.values.clone()));
        }
        let (matches, warnings) = parse(&command);
        Ok(Settings { matches, arguments, file: Some(file), warnings, is_trial: false, setup: None })
    }

    /// Returns the settings of a single node on this machine, if nothing says which node this is. Any sign of a
    /// deployment prevents that: a node that lacks its peers must not found a cluster of its own.
    pub(crate) fn or_trial(self) -> Result<Settings> {
        let command = server_command();
        if self.is_given("setup-dir") {
            return self.or_setup(&command);
        }
        let mut others = command.get_arguments().filter(|arg| !TRIAL_FLAGS.split(' ').any(|flag| flag == name(arg)));
        // An empty variable counts, since it was probably meant to have a value.
        let has_other = others.any(|arg| {
            matches!(self.source(arg), SettingSource::Flag) || arg.get_env().and_then(std::env::var_os).is_some()
        });
        if has_other || !misspelt_variables().is_empty() {
            return Ok(self);
        }
        let mut arguments = self.arguments.clone();
        arguments.extend(["--id", SINGLE_ID, "--data-dir", SINGLE_DATA_DIR].map(OsString::from));
        if !self.is_given("browse") && !self.is_given("listen-admin") {
            arguments.push("--browse".into());
        }
        Ok(Settings { is_trial: true, ..Settings::read(arguments)? })
    }

    /// Returns the settings of a single node that sets itself up, if `--setup-dir` is given and nothing says which node
    /// this is. Every container has that flag, so it must not change a node that runs without it. `command` is the
    /// command with which the settings were read. Changes no file.
    pub(crate) fn or_setup(mut self, command: &Command) -> Result<Settings> {
        let containers = self.groups().containers;
        let Some(dir) = containers.setup_dir else { return Ok(self) };
        if self.names_deployment() {
            return Ok(self);
        }
        let flags = self.flags();
        // Startup reports an unreadable directory.
        let Ok(owner) = data_dir::owner(flags.data_dir.as_deref().unwrap_or(Path::new(SINGLE_DATA_DIR))) else {
            return Ok(self);
        };
        if owner.is_some_and(|owner| owner != SINGLE_ID) {
            return Ok(self);
        }
        if !dir.exists() && self.starts_without_setup() {
            self.warnings.push(format!(
                "--setup-dir is ignored, because the data directory was created without {}; port 6379 needs \
                 --listen-redis",
                dir.display()
            ));
            return Ok(self);
        }
        let setup = Setup::new(dir, containers.setup_also, &flags);
        let added = setup.arguments(&flags).map_err(|error| self.locate(error))?;
        // The added flags go first, because the given arguments may contain `--`.
        let arguments = [&self.arguments[..1], &added, &self.arguments[1..]].concat();
        Ok(Settings { setup: Some(setup), ..Settings::read_with(command, arguments)? })
    }

    /// Whether one of [`DEPLOYMENT_FLAGS`] is given, or may have been meant by an empty or misspelt variable.
    fn names_deployment(&self) -> bool {
        let command = server_command();
        let mut flags = command.get_arguments().filter(|arg| DEPLOYMENT_FLAGS.contains(&name(arg)));
        let has_flag = flags.any(|arg| self.is_given(name(arg)) || arg.get_env().and_then(std::env::var_os).is_some());
        has_flag || !misspelt_variables().is_empty()
    }

    /// Whether the node finds its id in its data directory, and needs no TLS.
    fn starts_without_setup(&self) -> bool {
        let Ok(config) = self.own() else { return false };
        config.flags.insecure || protection::open_port(&config, self.etcd(&config).as_ref()).is_none()
    }

    /// Returns warnings about values that are valid but probably unintended.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let peers: Vec<&String> = self.matches.get_many("peers").into_iter().flatten().collect();
        let named = peers.iter().filter(|peer| !peer.is_empty()).count();
        let mut warnings = self.warnings.clone();
        if (1..peers.len()).contains(&named) {
            warnings.push("--peers has a comma without an address after it: is a node missing?".to_owned());
        }
        warnings
    }

    /// Reloads and validates the config file. The command line and the environment of a process cannot change.
    pub fn read_again(&self) -> Result<Settings> {
        let newer = Settings::read(self.arguments.clone())?;
        newer.check()?;
        Ok(newer)
    }

    /// Returns the flags, not yet validated against each other.
    pub fn flags(&self) -> Flags {
        Flags::from_arg_matches(&self.matches)
            .expect("the command line was parsed by the same definition")
            .without_empty_entries()
    }

    pub(crate) fn groups(&self) -> FlagGroups {
        FlagGroups::from_arg_matches(&self.matches).expect("the command line was parsed by the same definition")
    }

    /// Returns the addresses of the etcd port, if the node has one.
    pub(crate) fn etcd(&self, config: &Config) -> Option<EtcdAddresses> {
        self.groups().etcd.addresses(config)
    }

    fn check_flag_groups(&self) -> Result<()> {
        self.groups().check(&self.flags()).map_err(|error| self.locate(error))
    }

    /// Returns the validated settings for the node `id`.
    pub fn of(&self, id: &str) -> Result<Config> {
        self.check_flag_groups()?;
        let config =
            Config::new(Flags { id: Some(id.to_owned()), ..self.flags() }).map_err(|error| self.locate(error))?;
        distinct_ports(&listen_addresses(&config, self.etcd(&config).as_ref())).map_err(|error| self.locate(error))?;
        Ok(config)
    }

    /// Validates everything that does not depend on the node's id.
    pub fn check(&self) -> Result<()> {
        let flags = self.flags();
        if let Some(any) = flags.id.as_ref().or(flags.peers.first()) {
            self.of(any)?;
        } else if flags.data_dir.is_some() {
            self.check_flag_groups()?;
        } else {
            Config::new(flags)?;
        }
        Ok(())
    }

    /// Returns this node's validated settings. Fails, instead of waiting, if its id cannot be determined yet.
    pub fn own(&self) -> Result<Config> {
        self.check()?;
        let id = own_id::find(&self.flags())?.map_err(Error::Config)?;
        self.of(&id)
    }

    /// Lists each setting with its value and source, in a form that is itself a valid config file.
    pub fn list(&self) -> Result<String> {
        self.check()?;
        let derived = match own_id::find(&self.flags())? {
            Ok(id) => {
                let config = self.of(&id)?;
                derived(&config, self.etcd(&config))
            }
            Err(_) => Vec::new(),
        };
        let mut list = String::new();
        for arg in settings(&server_command()) {
            let name = name(arg);
            // The default of this flag is only a lower bound for the value in force.
            let is_derived = name == "redis-timeout" && !self.is_given(name);
            let values = if is_derived { Vec::new() } else { self.values(arg) };
            let derived = derived.iter().find(|(derived, _)| *derived == name).map(|(_, value)| value.clone());
            let value = match values.first().cloned().or(derived) {
                Some(_) if is_list(arg) => Some(json!(values).to_string()),
                Some(value) if value.parse::<u64>().is_ok() => Some(value),
                Some(value) => Some(json!(value).to_string()),
                None => None,
            };
            let (text, source) = match value {
                Some(value) => (format!("{name} = {value}"), self.source(arg).name().to_owned()),
                None => (format!("# {name}"), described_default(arg)),
            };
            let _ = writeln!(list, "{text:<SOURCE_COLUMN$} # {source}");
        }
        Ok(list)
    }

    /// Returns the names of all settings whose values differ in `other`.
    pub fn differences(&self, other: &Settings) -> Vec<String> {
        let command = server_command();
        settings(&command).filter(|arg| self.values(arg) != other.values(arg)).map(|arg| name(arg).to_owned()).collect()
    }

    fn values(&self, arg: &Arg) -> Vec<String> {
        let id = arg.get_id().as_str();
        if let Ok(Some(path)) = self.matches.try_get_one::<PathBuf>(id) {
            return vec![path.display().to_string()];
        }
        if let Ok(Some(texts)) = self.matches.try_get_many::<String>(id) {
            return texts.filter(|text| !text.is_empty() || !is_list(arg)).cloned().collect();
        }
        let values = self.matches.get_raw(id).into_iter().flatten();
        values.map(|value| value.to_string_lossy().into_owned()).collect()
    }

    /// Whether the command line, the environment or the config file sets `flag`.
    pub(crate) fn is_given(&self, flag: &str) -> bool {
        settings(&server_command()).any(|arg| name(arg) == flag && !matches!(self.source(arg), SettingSource::Default))
    }

    fn source(&self, arg: &Arg) -> SettingSource {
        if self.matches.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine) {
            return SettingSource::Flag;
        }
        if arg.get_env().and_then(input::variable).is_some() {
            return SettingSource::Environment;
        }
        match self.file.as_ref().and_then(|file| file.settings.get(name(arg))) {
            Some(setting) => SettingSource::File(setting.line),
            None => SettingSource::Default,
        }
    }

    /// Prefixes a configuration error with the file and line, or the environment variable, that the setting came from.
    /// Relies on the error text starting with the flag's name, because [`Error::Config`] has no other field.
    pub fn locate(&self, error: Error) -> Error {
        let Error::Config(text) = error else { return error };
        let flag = text.strip_prefix("--").and_then(|rest| rest.split([' ', ':']).next());
        match flag.and_then(|flag| self.location(flag)) {
            Some(location) => Error::Config(format!("{location}: {text}")),
            None => Error::Config(text),
        }
    }

    /// Names the line of the config file, or the environment variable, that sets `flag`.
    fn location(&self, flag: &str) -> Option<String> {
        let command = server_command();
        let arg = settings(&command).find(|arg| name(arg) == flag)?;
        match self.source(arg) {
            SettingSource::File(line) => Some(self.file.as_ref()?.location(line)),
            SettingSource::Environment => Some(format!("{} in the environment", arg.get_env()?.display())),
            SettingSource::Flag | SettingSource::Default => None,
        }
    }
}

impl ConfigFile {
    fn parse(path: &Path, text: &str) -> Result<ConfigFile> {
        let mut file = ConfigFile { path: path.to_owned(), settings: BTreeMap::new() };
        let mut command = server_command();
        // A flag can be displayed in an error only after the command is built.
        command.build();
        let quoted = quote_switches(&command, text);
        let text = quoted.as_str();
        let line = |offset: usize| text[..offset].matches('\n').count() + 1;
        let table = DeTable::parse(text).map_err(|error| {
            let line = line(error.span().map_or(0, |span| span.start));
            let location = file.location(line);
            if let Some(reason) = text.lines().nth(line - 1).and_then(foreign::explain_cluster_setting) {
                return Error::Config(format!("{location}: {reason}"));
            }
            // Web pages and word processors substitute these for plain spaces and quotes.
            let is_typographic = |letter: &char| "\u{a0}\u{202f}\u{200b}\u{feff}‘’“”„".contains(*letter);
            if let Some(letter) = text.lines().nth(line - 1).and_then(|line| line.chars().find(is_typographic)) {
                let code = u32::from(letter);
                return Error::Config(format!(
                    "{location}: it has a typographic space or quote (U+{code:04X}); type a plain one"
                ));
            }
            // The parser's errors have no kinds. Drop the rest of the message, which lists its internal token names.
            Error::Config(match error.message().split(", expected ").next().unwrap_or_default() {
                "duplicate key" => {
                    format!("{location}: this setting appears in the file twice; remove one of the two lines")
                }
                reason => format!("{location}: {reason}; {EXAMPLE}"),
            })
        })?;
        for (name, value) in table.get_ref() {
            let line = line(name.span().start);
            let values = check(&command, name.get_ref(), value.get_ref());
            let values = values.map_err(|reason| Error::Config(format!("{}: {reason}", file.location(line))))?;
            file.settings.insert(name.get_ref().to_string(), FileSetting { line, values });
        }
        Ok(file)
    }

    fn location(&self, line: usize) -> String {
        format!("{} line {line}", self.path.display())
    }
}

/// Adds the quotes that TOML requires in a line such as `browse = yes`. Valid TOML stays as it is.
fn quote_switches(command: &Command, text: &str) -> String {
    const WORDS: [&str; 6] = ["yes", "on", "true", "no", "off", "false"];
    if DeTable::parse(text).is_ok() {
        return text.to_owned();
    }
    let quote = |line: &str| {
        let (key, value) = line.split('#').next()?.split_once('=')?;
        let word = WORDS.into_iter().find(|word| word.eq_ignore_ascii_case(value.trim()))?;
        let is_switch = settings(command).any(|arg| name(arg) == key.trim() && !arg.get_action().takes_values());
        is_switch.then(|| format!("{key}= \"{word}\"\n"))
    };
    text.split_inclusive('\n').map(|line| quote(line).unwrap_or_else(|| line.to_owned())).collect()
}

/// Converts a TOML value to the arguments of the flag `name`, and validates them.
fn check(command: &Command, name: &str, value: &DeValue<'_>) -> std::result::Result<Vec<String>, String> {
    if value.is_table() {
        return Err(format!("the config file has no sections: remove [{name}]"));
    }
    let Some(arg) = settings(command).find(|arg| arg.get_long() == Some(name)) else {
        return Err(foreign::explain_cluster_setting(name).unwrap_or_else(|| unknown(command, name)));
    };
    let values: Option<Vec<String>> = match value {
        DeValue::Array(list) if is_list(arg) => list.iter().map(|value| text(value.get_ref())).collect(),
        value => text(value).map(|value| vec![value]),
    };
    let Some(values) = values else {
        return Err(format!("{name} takes a quoted string, not a value of type {}", value.type_str()));
    };
    let alone = arg.clone().env(Resettable::Reset).default_values(values.clone());
    match input::parse(&Command::new("apexkv").arg(alone), &["apexkv".into()]) {
        Ok(_) => Ok(values),
        Err(error) => {
            let text = error.to_string().replace(&format!("'{arg}'"), name);
            let reason = text.split("\n\n").next().unwrap_or_default().trim_start_matches("error: ");
            Err(reason.split_whitespace().collect::<Vec<_>>().join(" "))
        }
    }
}

fn text(value: &DeValue<'_>) -> Option<String> {
    match value {
        DeValue::String(text) => Some(text.to_string()),
        DeValue::Integer(number) => Some(number.to_string()),
        DeValue::Float(number) => Some(number.to_string()),
        DeValue::Boolean(value) => Some(value.to_string()),
        _ => None,
    }
}

fn unknown(command: &Command, name: &str) -> String {
    let plain = name.trim_start_matches('-').replace('_', "-").to_lowercase();
    if settings(command).any(|arg| self::name(arg) == plain) {
        return format!("there is no setting `{name}`; did you mean `{plain}`?");
    }
    let tried = command.clone().try_get_matches_from(["apexkv".to_owned(), format!("--{plain}")]);
    let remedy = match tried.as_ref().err().and_then(|error| error.get(ContextKind::SuggestedArg)) {
        Some(ContextValue::String(similar)) => format!("did you mean `{}`?", similar.trim_start_matches("--")),
        _ => "apexkv --help lists all settings".to_owned(),
    };
    format!("there is no setting `{name}`; {remedy}")
}

/// If the invalid value in `error` came from the environment, adds the name of the variable.
pub fn name_variable(error: clap::Error, arguments: &[OsString]) -> clap::Error {
    input::name_variable(error, &server_command(), arguments)
}

/// Returns a warning for each ignored environment variable that looks like a misspelt setting, with the likely intended
/// name.
pub fn misspelt_variables() -> Vec<String> {
    let command = server_command();
    let known: Vec<&str> = command.get_arguments().filter_map(|arg| arg.get_env()?.to_str()).collect();
    input::misspelt_variables(&known)
}

/// Returns all flags that a config file can set.
fn settings(command: &Command) -> impl Iterator<Item = &Arg> {
    command.get_arguments().filter(|arg| arg.get_env().is_some() && name(arg) != "config")
}

fn name(arg: &Arg) -> &str {
    arg.get_long().unwrap_or_default()
}

fn is_list(arg: &Arg) -> bool {
    matches!(arg.get_action(), ArgAction::Append)
}

/// Returns the values that are derived from the node's id unless they are given.
fn derived(config: &Config, etcd: Option<EtcdAddresses>) -> Vec<(&'static str, String)> {
    let mut derived = vec![
        ("id", config.id.clone()),
        ("data-dir", config.data_dir.display().to_string()),
        ("listen-peer", config.listen_peer.clone()),
        ("listen-client", config.listen_client.clone()),
        ("listen-admin", config.listen_admin.clone()),
        ("advertise-client", config.advertise_client.clone()),
        ("advertise-peer", config.advertise_peer.clone()),
        ("replace-after", config.replace_after.map_or("0".to_owned(), |after| format!("{}s", after.as_secs_f64()))),
    ];
    if let Some(etcd) = etcd {
        derived.push(("advertise-etcd", etcd.advertise));
    }
    derived
}

/// Extracts the description of a setting's default from its help text.
fn described_default(arg: &Arg) -> String {
    let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
    let described = help.split_once("[default: ").and_then(|(_, rest)| rest.split(']').next());
    described.map_or("not set".to_owned(), |described| format!("default: {described}"))
}

#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;
#[cfg(test)]
mod tests;
