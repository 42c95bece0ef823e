//! Fences an etcd with the alarm CORRUPT. The alarm NOSPACE would let deletes through.

use super::link::{Link, TXN};
use super::writer::delete;
use crate::cli::exit::Exit;
use crate::cli::transfer::etcd::messages::{AlarmMember, AlarmRequest, AlarmResponse, StatusResponse, TxnRequest};
use crate::cli::transfer::moving::fence::Fence;
use crate::cli::transfer::moving::marker;
use crate::cli::transfer::moving::scope::Scope;
use crate::cli::transfer::moving::side::Side;
use crate::cli::transfer::record::Bytes;
use crate::cli::transfer::stop::Stop;

/// The alarm names this member, so a move never lifts the alarm of a real one. The bytes spell "apexkv".
const OWN_MEMBER: u64 = 0x6170_6578_6b76;
const ALARM: &str = "/etcdserverpb.Maintenance/Alarm";
// The actions of a request, and a type of alarm.
const ACTIVATE: i32 = 1;
const DEACTIVATE: i32 = 2;
const CORRUPT: i32 = 2;
/// In earlier releases, the alarm is not safe together with authentication.
const SAFE_WITH_AUTHENTICATION: [u32; 2] = [3, 6];

struct Alarm {
    link: Link,
    absent_key: Bytes,
}

pub(in crate::cli::transfer::moving) fn open_fence(side: &Side, prefix: &[u8]) -> Result<Box<dyn Fence>, Stop> {
    Ok(Box::new(Alarm { link: Link::open(side, prefix)?, absent_key: marker::absent_key(prefix) }))
}

fn alarms(link: &mut Link) -> Result<Vec<AlarmMember>, Stop> {
    Ok(link.call::<AlarmResponse>(ALARM, &AlarmRequest::default())?.alarms)
}

fn unless_denied<T>(result: Result<T, Stop>) -> Result<Option<T>, Stop> {
    match result {
        Err(stop) if stop.exit == Exit::Denied => Ok(None),
        result => result.map(Some),
    }
}

/// Describes the alarms that etcd has raised itself, as far as the user may see them.
pub(super) fn real_alarms(link: &mut Link) -> Result<Vec<String>, Stop> {
    let describe = |alarm: &AlarmMember| {
        let name = if alarm.alarm == CORRUPT { "CORRUPT" } else { "NOSPACE" };
        format!(
            "its member {:x} has the alarm {name}; remove the cause, and run `etcdctl alarm disarm`",
            alarm.member_id
        )
    };
    let alarms = unless_denied(alarms(link))?.unwrap_or_default();
    Ok(alarms.iter().filter(|alarm| alarm.member_id != OWN_MEMBER).map(describe).collect())
}

impl Alarm {
    fn change(&mut self, action: i32) -> Result<(), Stop> {
        self.link.revision()?;
        self.link.call(ALARM, &AlarmRequest { action, member_id: OWN_MEMBER, alarm: CORRUPT })
    }

    fn is_active(&mut self) -> Result<bool, Stop> {
        Ok(alarms(&mut self.link)?.iter().any(|alarm| alarm.member_id == OWN_MEMBER))
    }
}

impl Fence for Alarm {
    fn obstacle(&mut self) -> Result<Option<String>, Stop> {
        if self.link.is_apexkv {
            return Ok(Some("it is an ApexKV, which has no alarms".to_owned()));
        }
        if self.link.session.has_authentication()? {
            let status = unless_denied(self.link.call("/etcdserverpb.Maintenance/Status", &()))?;
            let may_read_all = unless_denied(self.link.count(b""))?.is_some();
            let Some(StatusResponse { version }) = status.filter(|_| may_read_all) else {
                return Ok(Some("an alarm needs a user with etcd's role root".to_owned()));
            };
            if version.split('.').map(|number| number.parse().unwrap_or(0)).lt(SAFE_WITH_AUTHENTICATION) {
                return Ok(Some(format!(
                    "it is etcd {version} with authentication, where an alarm is not safe before 3.6"
                )));
            }
        }
        Ok(real_alarms(&mut self.link)?.pop())
    }

    fn describe(&mut self) -> Result<(String, &'static [&'static str]), Stop> {
        let effects = &[
            "Writes, compactions, grants and revocations fail with \"corrupt cluster\", so leased keys stay.",
            "Reads, watches and keep-alives go on. A client that stays believes that it holds its lock: stop etcd afterwards.",
            "/health and /readyz fail, so probes may restart members or cut them off. /livez passes.",
            "The alarm survives restarts, and is in every later snapshot.",
        ];
        Ok((format!("the alarm CORRUPT for the made-up member {OWN_MEMBER}, if you pass --fence-by-alarm"), effects))
    }

    fn count_keys_outside(&mut self, scope: &Scope) -> Result<u64, Stop> {
        if scope.prefix.is_empty() {
            return Ok(0);
        }
        Ok(self.link.count(b"")?.saturating_sub(self.link.count(&scope.prefix)?))
    }

    fn is_raised(&mut self) -> Result<bool, Stop> {
        Ok(unless_denied(self.is_active())? == Some(true))
    }

    fn raise(&mut self) -> Result<(), Stop> {
        self.change(ACTIVATE)
    }

    fn holds(&mut self) -> Result<bool, Stop> {
        let request = TxnRequest { success: vec![delete(&self.absent_key)], ..TxnRequest::default() };
        Ok(self.link.try_call::<()>(TXN, &request, Some("corrupt cluster"))?.is_none())
    }

    fn lift(&mut self) -> Result<bool, Stop> {
        let was_raised = self.is_active()?;
        if was_raised {
            self.change(DEACTIVATE)?;
        }
        Ok(was_raised)
    }
}
