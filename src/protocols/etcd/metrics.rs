//! The metrics of the etcd port. A call is counted on the node to which its client is connected.

use super::call::Method;
use super::status::Code;
use crate::runtime::metrics::{Counter, Gauge, Histogram, MetricValue};
use std::time::Duration;

/// The names of gRPC's codes by number, as in etcd's metrics.
const CODES: [&str; 17] = [
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
];

#[derive(Debug, Default)]
pub(crate) struct EtcdMetrics {
    pub(crate) connections: Gauge,
    /// Open calls that need not ever end.
    pub(super) streams: Gauge,
    /// By method and code. The last row is for all methods that are not served.
    calls: [[Counter; CODES.len()]; Method::ALL.len() + 1],
    durations: [Histogram; Method::ALL.len()],
}

impl EtcdMetrics {
    pub(super) fn count(&self, method: Option<Method>, code: Code) {
        self.calls[method.map_or(Method::ALL.len(), |method| method as usize)][code as usize].increment();
    }

    pub(super) fn observe(&self, method: Method, took: Duration) {
        self.durations[method as usize].observe(took);
    }

    /// The number of unary calls that failed for lack of time, space or a leader.
    pub(crate) fn overloads(&self) -> u64 {
        let codes = [Code::Unavailable, Code::ResourceExhausted, Code::DeadlineExceeded];
        let unary = Method::ALL.into_iter().filter(|method| !method.is_open_ended());
        unary.flat_map(|method| codes.map(|code| self.calls[method as usize][code as usize].get())).sum()
    }

    /// Passes the name with labels, the help text and the value of each metric to `visit`. Omits errors that have not
    /// occurred, and the durations of methods other than Range that were not called.
    pub(crate) fn each(&self, visit: &mut dyn FnMut(&str, &'static str, MetricValue)) {
        visit("etcd_connections", "Open connections to the etcd port.", MetricValue::Level(self.connections.get()));
        visit(
            "etcd_streams",
            "Open streams on the etcd port, and calls that wait for a lock or an election.",
            MetricValue::Level(self.streams.get()),
        );
        let names = Method::ALL.into_iter().map(Method::name).chain(["other"]);
        for (row, method) in names.enumerate() {
            let counts = CODES.iter().zip(&self.calls[row]).filter(|(code, count)| **code == "OK" || count.get() > 0);
            for (code, count) in counts {
                let name = format!("etcd_calls_total{{method=\"{method}\",code=\"{code}\"}}");
                visit(
                    &name,
                    "Calls of the etcd API that have ended, by method and gRPC code.",
                    MetricValue::Total(count.get()),
                );
            }
            if let Some(durations) = self.durations.get(row).map(Histogram::get)
                && (durations.count() > 0 || row == Method::Range as usize)
            {
                let name = format!("etcd_call_duration_seconds{{method=\"{method}\"}}");
                visit(
                    &name,
                    "Time from the headers of a call to its reply, excluding streams.",
                    MetricValue::Times(durations),
                );
            }
        }
    }
}
