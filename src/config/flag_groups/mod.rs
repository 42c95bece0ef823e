//! The private flags, by subject. New flags go here: all fields of [`Flags`] are public, so adding one would break
//! programs. The structs have no doc comments, because clap would make these the description of the program.

mod access;
mod containers;
mod drain;
pub(crate) mod etcd;
mod limits;
mod recovery;
pub(crate) mod redis;

use crate::config::flag_groups::etcd::{EtcdAddresses, EtcdFlags};
use crate::config::{Config, Flags, help};
use crate::error::Result;
use clap::{Args, Command, CommandFactory};

#[derive(Args, Clone, Debug)]
pub(crate) struct FlagGroups {
    #[command(flatten)]
    pub(crate) etcd: EtcdFlags,
    #[command(flatten)]
    pub(crate) access: access::AccessFlags,
    #[command(flatten)]
    pub(crate) redis: redis::RedisFlags,
    #[command(flatten)]
    pub(crate) limits: limits::LimitFlags,
    #[command(flatten)]
    pub(crate) drain: drain::DrainFlags,
    #[command(flatten)]
    pub(crate) containers: containers::ContainerFlags,
    #[command(flatten)]
    pub(crate) recovery: recovery::RecoveryFlags,
}

impl FlagGroups {
    /// Returns the memory limit of the history.
    pub(crate) fn history_bytes(&self) -> u64 {
        self.limits.history_bytes(self.etcd.listen_etcd.is_some())
    }

    /// Checks the groups, also against the public `flags`.
    pub(super) fn check(&self, flags: &Flags) -> Result<()> {
        self.limits.check()?;
        self.etcd.check(flags)?;
        self.access.check()?;
        self.drain.check(flags, &self.redis)?;
        self.redis.check(flags)
    }
}

/// Returns all listen addresses with their flags. The first three are for peers, clients and admin HTTP.
pub(crate) fn listen_addresses<'a>(
    config: &'a Config,
    etcd: Option<&'a EtcdAddresses>,
) -> Vec<(&'static str, &'a str)> {
    let all = [
        ("--listen-peer", Some(&config.listen_peer)),
        ("--listen-client", Some(&config.listen_client)),
        ("--listen-admin", Some(&config.listen_admin)),
        ("--listen-redis", config.flags.listen_redis.as_ref()),
        ("--listen-sentinel", config.flags.listen_sentinel.as_ref()),
        ("--listen-etcd", etcd.map(|etcd| &etcd.listen)),
    ];
    all.into_iter().filter_map(|(flag, name)| Some((flag, name?.as_str()))).collect()
}

/// Returns the server's command line definition, with all flags.
pub(crate) fn server_command() -> Command {
    help::lay_out(with_flag_groups(Flags::command()))
}

/// Adds the groups to a command that was built from [`Flags`] alone.
pub(super) fn with_flag_groups(command: Command) -> Command {
    let has_groups = command.get_groups().any(|group| Some(group.get_id()) == EtcdFlags::group_id().as_ref());
    if has_groups { command } else { FlagGroups::augment_args(command) }
}
