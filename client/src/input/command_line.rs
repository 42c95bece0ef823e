//! Applies the rules of the parent module to every flag and environment variable of a clap command. The rules go by a
//! flag's type and value name, so a new flag gets them automatically.

use super::path::{path, path_warning};
use super::text::{duration_warning, variable};
use clap::builder::{BoolishValueParser, PathBufValueParser, Resettable, TypedValueParser};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command, ValueHint};
use std::any::TypeId;
use std::ffi::{OsStr, OsString};
use std::path::PathBuf;

/// Parses `arguments` and the environment. Also returns warnings about values that are probably unintended.
///
/// Subcommands and enumerated values may be in upper case. `~` in paths is expanded. Variables are stripped of the
/// quotes and whitespace that an env file may add. An empty variable counts as unset, except where that would select
/// other data or another cluster, or turn off TLS or authentication: there it is an error.
pub fn parse(command: &Command, arguments: &[OsString]) -> Result<(ArgMatches, Vec<String>), clap::Error> {
    const NEVER_EMPTY: [&str; 6] = [
        "APEXKV_CONFIG",
        "APEXKV_DATA_DIR",
        "APEXKV_ENDPOINTS",
        "APEXKV_PEERS",
        "APEXKV_ROOT_SECRET_FILE",
        "APEXKV_TLS_DIR",
    ];
    let parsed = lenient_command(command.clone()).try_get_matches_from(arguments);
    let parsed = parsed.map_err(|error| name_variable(hide_spellings(error), command, arguments))?;
    let mut warnings = Vec::new();
    let mut level = Some((command, &parsed));
    while let Some((command, matches)) = level {
        for arg in command.get_arguments() {
            let id = arg.get_id().as_str();
            let is_given = matches.value_source(id) == Some(ValueSource::CommandLine);
            let is_empty = |name: &str| std::env::var_os(name).is_some() && variable(name.as_ref()).is_none();
            let never_empty = NEVER_EMPTY.iter().find(|name| arg.get_env() == Some(name.as_ref()));
            if !is_given
                && let Some(name) = never_empty
                && is_empty(name)
            {
                let text = format!("{name} is set, but empty: give it a value, or unset it\n");
                return Err(clap::Error::raw(ErrorKind::InvalidValue, text));
            }
            warnings.extend(matches.get_raw(id).into_iter().flatten().filter_map(|value| value_warning(arg, value)));
        }
        level = matches.subcommand().and_then(|(name, matches)| Some((command.find_subcommand(name)?, matches)));
    }
    Ok((parsed, warnings))
}

/// If the invalid value in `error` came from the environment, adds a tip that names the variable.
pub fn name_variable(mut error: clap::Error, command: &Command, arguments: &[OsString]) -> clap::Error {
    let Some(ContextValue::String(wrong)) = error.get(ContextKind::InvalidArg) else { return error };
    let flag = wrong.split([' ', '[', '=']).next().unwrap_or_default().to_owned();
    let is_wrong = |arg: &&Arg| arg.get_long().is_some_and(|long| flag.strip_prefix("--") == Some(long));
    let commands = std::iter::once(command).chain(command.get_subcommands());
    let Some(arg) = commands.flat_map(Command::get_arguments).filter(is_wrong).find(|arg| arg.get_env().is_some())
    else {
        return error;
    };
    let is_given = arguments.iter().map(|argument| argument.to_string_lossy()).any(|argument| {
        argument.split('=').next() == Some(&flag)
            || arg.get_short().is_some_and(|short| argument.starts_with(&format!("-{short}")))
    });
    if !is_given
        && let Some(name) = arg.get_env()
        && std::env::var_os(name).is_some()
    {
        let tip = format!("the value comes from {} in the environment", name.display());
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

/// Reduces the subcommands that a tip lists to their usual spelling.
fn hide_spellings(mut error: clap::Error) -> clap::Error {
    if let Some(ContextValue::Strings(names)) = error.get(ContextKind::SuggestedSubcommand) {
        let mut names: Vec<String> = names.iter().map(|name| name.to_lowercase()).collect();
        names.sort();
        names.dedup();
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(names));
    }
    error
}

fn lenient_command(command: Command) -> Command {
    command.mut_args(lenient_arg).mut_subcommands(|command| {
        let spellings = |name: &str| [name.to_uppercase(), name[..1].to_uppercase() + &name[1..]];
        let aliases: Vec<String> = command.get_all_aliases().chain([command.get_name()]).flat_map(spellings).collect();
        lenient_command(command.aliases(aliases))
    })
}

fn lenient_arg(mut arg: Arg) -> Arg {
    let kind = arg.get_value_parser().type_id();
    if kind == TypeId::of::<PathBuf>() {
        arg = arg.value_parser(PathBufValueParser::new().try_map(|written| path(&written)));
    } else if kind != TypeId::of::<String>() && arg.get_action().takes_values() {
        // Not for `String` values: they would keep their case, and then match no choice.
        arg = arg.ignore_case(true);
    }
    let Some(name) = arg.get_env() else { return arg };
    match (std::env::var_os(name), variable(name)) {
        // An empty boolean variable means false, and so overrides the configuration file.
        (Some(written), None) if written.is_empty() && !arg.get_action().takes_values() => arg,
        (Some(_), None) if !arg.get_action().takes_values() => arg.env(Resettable::Reset).default_value("false"),
        (Some(_), None) => arg.env(Resettable::Reset),
        // The path parser must see the value exactly as written.
        (Some(written), Some(clean)) if written != clean && !is_path(&arg) => {
            arg.env(Resettable::Reset).default_value(clean)
        }
        _ => arg,
    }
}

fn is_path(arg: &Arg) -> bool {
    matches!(arg.get_value_hint(), ValueHint::AnyPath | ValueHint::DirPath | ValueHint::FilePath)
}

fn value_warning(arg: &Arg, value: &OsStr) -> Option<String> {
    let is_boolean = || BoolishValueParser::new().parse_ref(&Command::new(""), None, value).is_ok();
    let warning = if is_path(arg) {
        path_warning(value.as_ref())?
    } else if !arg.get_action().takes_values() && !value.is_empty() && !is_boolean() {
        format!("{value:?} counts as true: write true or false")
    } else if matches!(arg.get_value_names(), Some([name]) if name == "DURATION") {
        duration_warning(value.to_str()?)?
    } else {
        return None;
    };
    match arg.get_long() {
        Some(long) => Some(format!("--{long}: {warning}")),
        None => Some(warning),
    }
}
