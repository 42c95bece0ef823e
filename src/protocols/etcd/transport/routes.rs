//! What the path of a request means.

use crate::protocols::etcd::call::{Method, SERVED};

/// The prefixes of the gateway's paths. Clients of etcd 3.3 use the second, and etcd still serves it.
const GATEWAY_PREFIXES: [&[u8]; 2] = [b"/v3/", b"/v3beta/"];

/// The other methods of etcd: the start of the gRPC path, the start of the path in the gateway after its prefix, and
/// what to do instead.
const UNSERVED: [(&str, &str, &str); 4] = [
    ("/etcdserverpb.Cluster/", "cluster/member/", "change the members with `apexkv-client member`"),
    ("/etcdserverpb.Auth/", "auth/", "manage users and their permissions with `apexkv-client user`"),
    ("/etcdserverpb.Maintenance/Hash", "maintenance/hash", "use HashKV"),
    (
        "/etcdserverpb.Maintenance/Downgrade",
        "maintenance/downgrade",
        "see `apexkv-client upgrade --help` for feature levels",
    ),
];

/// How the messages of a call are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    Grpc,
    Json,
}

/// What a `GET` returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Page {
    Version,
    Health {
        is_serializable: bool,
    },
    /// The probes of etcd 3.5.11 and later, which kubeadm configures.
    Live,
    Ready,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Route {
    Call(Method, Encoding),
    /// A method that is not served, and what to do instead.
    Unserved(&'static str, Encoding),
    /// For load balancers and probes. Clients that get UNIMPLEMENTED for `Watch` of the same service take the server
    /// for healthy.
    GrpcHealthCheck,
    Page(Page),
    #[default]
    Unknown,
}

/// `target` may have a query.
pub(super) fn route(target: &[u8]) -> Route {
    let (path, query) = target.split_at(memchr::memchr(b'?', target).unwrap_or(target.len()));
    if let Some(rest) = GATEWAY_PREFIXES.iter().find_map(|prefix| path.strip_prefix(*prefix)) {
        if let Some((method, ..)) = SERVED.iter().find(|(.., paths)| paths.iter().any(|known| known.as_bytes() == rest))
        {
            return Route::Call(*method, Encoding::Json);
        }
        let unserved = UNSERVED.iter().find(|(_, start, _)| rest.starts_with(start.as_bytes()));
        return unserved.map_or(Route::Unknown, |(.., remedy)| Route::Unserved(remedy, Encoding::Json));
    }
    if let Some((method, ..)) = SERVED.iter().find(|(_, known, _)| known.as_bytes() == path) {
        return Route::Call(*method, Encoding::Grpc);
    }
    match path {
        b"/version" => Route::Page(Page::Version),
        b"/health" => {
            let value = query.split(|byte| b"?&".contains(byte)).find_map(|pair| pair.strip_prefix(b"serializable="));
            Route::Page(Page::Health { is_serializable: value == Some(b"true") })
        }
        b"/livez" => Route::Page(Page::Live),
        b"/readyz" => Route::Page(Page::Ready),
        b"/grpc.health.v1.Health/Check" => Route::GrpcHealthCheck,
        _ => {
            let unserved = UNSERVED.iter().find(|(start, ..)| path.starts_with(start.as_bytes()));
            unserved.map_or(Route::Unknown, |(.., remedy)| Route::Unserved(remedy, Encoding::Grpc))
        }
    }
}
