//! Several applications in one cluster.
//!
//! | file | covers |
//! |---|---|
//! | `neighbours` | the property: a neighbour changes nothing |
//! | `confinement` | the commands for users; the other protocols of a confined user |
//! | `stopping` | taking rights away from a user that does harm |
//! | `traces` | the audit log, and the users of an old secret |

mod confinement;
mod neighbours;
mod stopping;
mod traces;

use crate::clients::users::{ROOT, SECRET, start_protected};
use crate::comparison::client::{client, output_of};
use crate::harness::redis::{Redis, Reply};
use crate::harness::tool::ToolResult;
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS, STEADY};
use apexkv_client::text::base64;
use std::io::{Read, Write};
use std::net::TcpStream;

fn start(nodes: usize, flags: &[&str]) -> Cluster {
    let cluster =
        start_protected(Cluster::new(nodes).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS).with_flags(flags));
    std::fs::write(cluster.scratch().join("user.secret"), SECRET).expect("the scratch directory is writable");
    cluster.wait_all_upgraded();
    cluster
}

/// Runs `apexkv-client` as a user. The arguments are separated by blanks.
fn try_as(cluster: &Cluster, user: &str, arguments: &str) -> ToolResult {
    let secret = if user == "root" { "--secret-file=root.secret" } else { "--secret-file=user.secret" };
    output_of(client(cluster, &["--user", user, secret]).args(arguments.split(' ')))
}

#[track_caller]
fn as_root(cluster: &Cluster, arguments: &str) -> ToolResult {
    let result = try_as(cluster, "root", arguments);
    assert_eq!(result.code, Some(0), "{arguments}: {}", result.output());
    result
}

fn add_user(cluster: &Cluster, name_and_rights: &str) -> ToolResult {
    as_root(cluster, &format!("user add --secret-from user.secret {name_and_rights}"))
}

fn secret_of(user: &str) -> &'static str {
    str::from_utf8(if user == "root" { ROOT } else { SECRET }).expect("it is text")
}

#[track_caller]
fn log_in(address: &str, user: &str, database: u8) -> Redis {
    let mut redis = Redis::connect(address).expect("the port is open");
    assert_eq!(redis.call(&["AUTH", user, secret_of(user)]).expect("a reply"), Reply::ok());
    assert_eq!(redis.run(&format!("SELECT {database}")), Reply::ok());
    redis
}

/// Sends a request, which lacks the end of its head, and returns the whole response.
fn http(address: &str, head: &str, body: &str) -> String {
    let mut stream = TcpStream::connect(address).expect("the port is open");
    let length = body.len();
    write!(stream, "{head}\r\nHost: localhost\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}")
        .expect("it is open");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a response");
    response
}

/// Asks the admin port of the leader, as its page does.
fn browse(cluster: &Cluster, user: &str, secret: &str, path: &str) -> String {
    let (host, port) = cluster.nodes[cluster.wait_leader().0].id.rsplit_once(':').expect("the id has a port");
    let address = format!("{host}:{}", port.parse::<u16>().expect("a number") + 2000);
    let login = base64(format!("{user}:{secret}").as_bytes());
    http(&address, &format!("GET {path} HTTP/1.1\r\nX-ApexKV-Page: 1\r\nAuthorization: Basic {login}"), "")
}
