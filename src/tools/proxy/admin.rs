//! The health checks and metrics of a proxy.

use super::shared::Proxy;
use super::view::Target;
use crate::admin::http::HttpResponse;
use crate::admin::prometheus::{CONTENT_TYPE, MetricsText};
use crate::runtime::metrics::MetricValue;
use std::sync::atomic::Ordering::SeqCst;

pub(super) fn respond(proxy: &Proxy, path: &str) -> HttpResponse {
    match path {
        "/livez" => HttpResponse::text("200 OK", "ok"),
        "/readyz" => match proxy.problem() {
            None => HttpResponse::text("200 OK", "ok"),
            Some(problem) => HttpResponse::text("503 Service Unavailable", problem),
        },
        "/metrics" => HttpResponse::page(CONTENT_TYPE, metrics(proxy)),
        _ => HttpResponse::text("404 Not Found", "a proxy serves /livez, /readyz and /metrics"),
    }
}

fn metrics(proxy: &Proxy) -> String {
    let mut text = MetricsText::default();
    let is_plain = matches!(proxy.route().target, Target::Plain(_));
    text.gauge("proxy_has_leader", "Whether a leader is reachable.", proxy.problem().is_none().into());
    let linked = proxy.reach.linked_members.lock().clone();
    let unreachable = proxy.look(|view| view.members.keys().filter(|member| !linked.contains(member)).count());
    text.gauge("proxy_unreachable_members", "Members to which the proxy has no link.", unreachable as f64);
    let failed = proxy.reach.failed_endpoints.lock().clone();
    let working = proxy.settings.endpoints.iter().filter(|endpoint| !failed.contains(*endpoint)).count();
    text.gauge("proxy_reachable_endpoints", "Addresses in --endpoints that lead to the cluster.", working as f64);
    text.gauge("proxy_relays_plainly", "Whether the cluster is too old to resume connections.", is_plain.into());
    text.gauge("proxy_connections", "Open connections of applications.", proxy.connections.count() as f64);
    let relayed = proxy.connections.all().iter().filter(|application| application.is_relayed.load(SeqCst)).count();
    text.gauge("proxy_relayed_connections", "Open connections that cannot resume.", relayed as f64);
    text.gauge("proxy_memory_bytes", "Buffered requests, replies and state.", proxy.memory.load(SeqCst) as f64);
    let buffers_max = proxy.buffers_max.load(SeqCst);
    text.gauge("proxy_memory_limit_bytes", "--memory, or less if the container allows less.", buffers_max as f64);
    let pauses = proxy.pauses.get();
    text.counter("proxy_resumptions_total", "Connections that have continued after a pause.", pauses.count() as f64);
    text.value(
        "proxy_pause_seconds",
        "Time from the loss of a leader until a connection advanced.",
        &MetricValue::Times(pauses),
    );
    for (reason, (count, _)) in &proxy.closes {
        text.counter(
            &format!("proxy_closes_total{{reason=\"{reason}\"}}"),
            "Connections that have ended.",
            count.get() as f64,
        );
    }
    text.finish()
}
