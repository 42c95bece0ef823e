//! The fences of a Redis and of the cluster. CLIENT PAUSE would be none: paused writes run later.

use super::link::Link;
use crate::cli::transfer::moving::fence::Fence;
use crate::cli::transfer::moving::marker;
use crate::cli::transfer::moving::scope::Scope;
use crate::cli::transfer::moving::side::Side;
use crate::cli::transfer::record::Bytes;
use crate::cli::transfer::stop::Stop;

const MIN_REPLICAS: &str = "min-replicas-to-write";
/// The fence adds this to the setting, so that any later run knows the old value.
const ADDED_REPLICAS: u64 = 99;
const READ_ONLY_LEVEL: u64 = 4;

pub(in crate::cli::transfer::moving) fn open_fence(side: &Side, prefix: &[u8]) -> Result<Box<dyn Fence>, Stop> {
    let link = Link::open(side)?;
    let absent_key = marker::absent_key(prefix);
    Ok(if link.is_apexkv {
        Box::new(ReadOnly { link, absent_key })
    } else {
        Box::new(MinReplicas { link, absent_key })
    })
}

fn count_keys_outside(link: &mut Link, scope: &Scope) -> Result<u64, Stop> {
    if scope.prefix.is_empty() && scope.database.is_none() {
        return Ok(0);
    }
    let inside = match link.scope_size(scope)? {
        Some(size) => size,
        None => link.count_keys(scope, u64::MAX)?,
    };
    Ok(link.size(None)?.saturating_sub(inside))
}

fn refuses_delete(link: &mut Link, key: &[u8], code: &str) -> Result<bool, Stop> {
    Ok(link.call(&[b"DEL", key])?.error().is_some_and(|error| error.starts_with(code)))
}

/// Makes a Redis wait for more replicas than it has.
struct MinReplicas {
    link: Link,
    absent_key: Bytes,
}

impl MinReplicas {
    fn replicas(&mut self) -> Result<u64, Stop> {
        let setting = self.link.setting(MIN_REPLICAS)?;
        let number = setting.and_then(|text| text.parse().map_err(|_| format!("{MIN_REPLICAS} is no number")));
        number.map_err(|reason| Stop::failed(format!("cannot read the fence of {}: {reason}", self.link.side)))
    }

    fn fenced_replicas(&mut self) -> Result<u64, Stop> {
        let replicas = self.replicas()?;
        Ok(if replicas < ADDED_REPLICAS { replicas + ADDED_REPLICAS } else { replicas })
    }

    fn set_replicas(&mut self, replicas: u64) -> Result<(), Stop> {
        self.link.require(&[b"CONFIG", b"SET", MIN_REPLICAS.as_bytes(), replicas.to_string().as_bytes()]).map(drop)
    }
}

impl Fence for MinReplicas {
    fn obstacle(&mut self) -> Result<Option<String>, Stop> {
        if self.link.is_before_redis_7 {
            return Ok(Some(format!("before Redis 7, scripts write in spite of {MIN_REPLICAS}")));
        }
        Ok(match self.link.setting("min-replicas-max-lag")? {
            Ok(lag) if lag == "0" => Some(format!("its min-replicas-max-lag is 0, which turns {MIN_REPLICAS} off")),
            Ok(_) => self.link.setting(MIN_REPLICAS)?.err(),
            Err(reason) => Some(reason),
        })
    }

    fn probe(&mut self) -> Result<Option<String>, Stop> {
        if let Some(obstacle) = self.obstacle()? {
            return Ok(Some(obstacle));
        }
        // Writing back the fence's own setting could undo what another run does meanwhile.
        let lag = self.link.setting("min-replicas-max-lag")?.unwrap_or_default();
        if let Some(error) = self.link.call(&[b"CONFIG", b"SET", b"min-replicas-max-lag", lag.as_bytes()])?.error() {
            return Ok(Some(format!("it refuses CONFIG SET ({error})")));
        }
        let deleted = self.link.call(&[b"DEL", &self.absent_key])?;
        let refusal = deleted.error().filter(|error| !error.starts_with("NOREPLICAS"));
        Ok(refusal.map(|error| format!("it refuses the DEL of an absent key, which tests the fence ({error})")))
    }

    fn describe(&mut self) -> Result<(String, &'static [&'static str]), Stop> {
        let effects = &[
            "Writes fail with NOREPLICAS. Reads, PUBLISH and expiry go on.",
            "A failover loses the fence, and so does a restart without CONFIG REWRITE. Stop this Redis afterwards.",
        ];
        Ok((format!("`CONFIG SET {MIN_REPLICAS} {}`", self.fenced_replicas()?), effects))
    }

    fn count_keys_outside(&mut self, scope: &Scope) -> Result<u64, Stop> {
        count_keys_outside(&mut self.link, scope)
    }

    fn is_raised(&mut self) -> Result<bool, Stop> {
        Ok(self.link.setting(MIN_REPLICAS)?.ok().and_then(|text| text.parse().ok()) >= Some(ADDED_REPLICAS))
    }

    fn raise(&mut self) -> Result<(), Stop> {
        let replicas = self.fenced_replicas()?;
        self.set_replicas(replicas)
    }

    fn holds(&mut self) -> Result<bool, Stop> {
        refuses_delete(&mut self.link, &self.absent_key, "NOREPLICAS")
    }

    fn lift(&mut self) -> Result<bool, Stop> {
        let Some(before) = self.replicas()?.checked_sub(ADDED_REPLICAS) else { return Ok(false) };
        self.set_replicas(before)?;
        Ok(true)
    }
}

/// The cluster setting `read-only`.
struct ReadOnly {
    link: Link,
    absent_key: Bytes,
}

impl ReadOnly {
    fn set(&mut self, value: &[u8]) -> Result<(), Stop> {
        self.link.require(&[b"CONFIG", b"SET", b"read-only", value]).map(drop)
    }
}

impl Fence for ReadOnly {
    fn obstacle(&mut self) -> Result<Option<String>, Stop> {
        let info = self.link.move_info()?;
        Ok(if info.number("feature_level") < Some(READ_ONLY_LEVEL) {
            Some(format!(
                "the setting read-only needs feature level {READ_ONLY_LEVEL}, which `apexkv-client upgrade` sets"
            ))
        } else if info.number("is_admin") != Some(1) {
            Some("only an admin may change the setting read-only".to_owned())
        } else {
            None
        })
    }

    fn describe(&mut self) -> Result<(String, &'static [&'static str]), Stop> {
        let effects = &[
            "Writes fail with READONLY in all protocols, and leases cannot be renewed. Reads, PUBLISH and expiry go on.",
            "The fence survives failovers and restarts. A cluster that is restored from a backup has none.",
        ];
        Ok(("`CONFIG SET read-only yes`".to_owned(), effects))
    }

    fn count_keys_outside(&mut self, scope: &Scope) -> Result<u64, Stop> {
        count_keys_outside(&mut self.link, scope)
    }

    fn is_raised(&mut self) -> Result<bool, Stop> {
        Ok(self.link.move_info()?.field("read_only") == Some("yes"))
    }

    fn raise(&mut self) -> Result<(), Stop> {
        self.set(b"yes")
    }

    fn holds(&mut self) -> Result<bool, Stop> {
        refuses_delete(&mut self.link, &self.absent_key, "READONLY")
    }

    fn lift(&mut self) -> Result<bool, Stop> {
        // The last round may have overrun because the leader hangs.
        self.link.disconnect();
        let was_raised = self.is_raised()?;
        self.set(b"no")?;
        Ok(was_raised)
    }
}
