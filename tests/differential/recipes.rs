//! Runs the commands that `import` and `restore` print for other files, exactly as printed, on files of real servers.

use crate::comparison::client::{expect, output_of};
use crate::etcd;
use crate::harness::Cluster;
use crate::harness::node::TIMEOUT;
use crate::harness::tool::ToolResult;
use crate::redis::case::args;
use crate::redis::reference::{Reference, Release};
use apexkv_kit::redis::Reply;
use apexkv_kit::wait_for;
use std::path::Path;
use std::process::Command;

const IMPORT: &str = "apexkv-client import";
const RESTORE: &str = "apexkv restore --id 127.0.0.1:8001 --data-dir restored";

fn shell(cluster: &Cluster, text: &str) -> ToolResult {
    let programs = Path::new(env!("CARGO_BIN_EXE_apexkv")).parent().expect("it is in a directory");
    let temporary = cluster.scratch().join("temporary");
    std::fs::create_dir_all(&temporary).expect("the scratch directory is writable");
    let mut sh = Command::new("sh");
    sh.args(["-c", text]).current_dir(cluster.scratch()).env_clear();
    sh.env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH").expect("it is set")));
    sh.env("APEXKV_ENDPOINTS", &cluster.nodes[0].client_address).env("APEXKV_TIMEOUT", "20s");
    sh.env("TMPDIR", &temporary).env("ETCD_UNSUPPORTED_ARCH", "arm64");
    sh.env("ETCD_CONFIG_FILE", "belongs-to-another-etcd");
    let result = output_of(&mut sh);
    std::fs::remove_dir(temporary).expect("no copy is left behind");
    result
}

/// Runs a command that must name a kind of file, and then the commands that it prints.
fn follow(cluster: &Cluster, command: &str, kind: &str) -> ToolResult {
    let refused = shell(cluster, command);
    let (message, commands) = refused.err.split_once("\n\n").unwrap_or_default();
    assert!(refused.code != Some(0) && message.contains(kind), "{command}: {}", refused.err);
    shell(cluster, commands)
}

/// Checks that the advice brings in the key `k` with this value.
fn brings_in(cluster: &Cluster, command: &str, kind: &str, value: &str) {
    expect(follow(cluster, command, kind), 0, "imported 1 key");
    assert_eq!(cluster.nodes[0].redis().run("GETDEL k"), Reply::text(value), "{command}");
}

#[test]
fn the_files_of_redis_come_in() {
    let cluster = Cluster::for_redis(1, &[]);
    let reference = Reference::start(&cluster);
    let mut redis = reference.connect();
    redis.pipeline(&["SET k base", "SAVE", "CONFIG SET appendfsync always appendonly yes"]);
    wait_for("the AOF is written", TIMEOUT, || {
        let info = redis.value(args!["INFO persistence"]).bytes();
        String::from_utf8_lossy(&info).contains("aof_rewrite_in_progress:0").then_some(())
    });
    redis.run("APPEND k +more");
    drop(reference);
    // Before Redis 7, both parts were in one file.
    let prepare = "mv dump.rdb \"Ada's dump\" && cd appendonlydir && cat *.rdb *.aof >../old && cp *.aof ../plain";
    expect(shell(&cluster, prepare), 0, "");
    for (command, file, kind, value) in [
        (IMPORT, "Ada*", "RDB", "base"),
        (RESTORE, "Ada*", "RDB", "base"),
        (IMPORT, "old", "AOF", "base+more"),
        (RESTORE, "plain", "AOF", "+more"),
        (IMPORT, ".", "AOF", "base+more"),
        (RESTORE, "appendonlydir", "AOF", "base+more"),
        (IMPORT, "appendonlydir/*.manifest", "AOF", "base+more"),
        (IMPORT, "appendonlydir/*.base.rdb", "AOF", "base+more"),
        (RESTORE, "appendonlydir/*.incr.aof", "AOF", "base+more"),
    ] {
        brings_in(&cluster, &format!("{command} {file}"), kind, value);
    }
}

#[test]
fn an_aof_that_redis_would_load_wrongly_is_refused() {
    let cluster = Cluster::for_redis(1, &[]);
    let set = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n";
    for (aof, cause) in [
        (format!("{set}*3\r\n$3\r\nSE"), "Unexpected end of file"),
        (format!("*2\r\n$6\r\nSELECT\r\n$2\r\n20\r\n{set}"), "keys in database 20"),
    ] {
        std::fs::write(cluster.scratch().join("aof"), aof).expect("the scratch directory is writable");
        expect(follow(&cluster, &format!("{IMPORT} --timeout 5s aof"), "AOF"), 1, cause);
    }
}

#[test]
fn a_snapshot_of_etcd_comes_in() {
    let cluster = Cluster::for_redis(1, &[]);
    let reference = etcd::reference::Reference::start(&cluster);
    let etcdctl = format!("etcdctl --endpoints {}", reference.address);
    expect(shell(&cluster, &format!("{etcdctl} put k v && {etcdctl} snapshot save snapshot.db")), 0, "");
    drop(reference);
    brings_in(&cluster, &format!("{RESTORE} snapshot.db"), "an etcd snapshot.", "v");
    brings_in(&cluster, &format!("{IMPORT} default.etcd/member/snap/db"), "without a hash", "v");
}

#[test]
fn compressed_exports_and_backups_come_in() {
    let cluster = Cluster::for_redis(1, &[]);
    let prepare = "c=apexkv-client; $c set k v && $c export >keys && $c backup state && $c del k";
    expect(shell(&cluster, prepare), 0, "");
    brings_in(&cluster, &format!("{RESTORE} keys"), "export", "v");
    for format in ["gzip", "zstd", "xz", "bzip2", "lz4", "zip"] {
        let pack = |file: &str| match format {
            "zip" => format!("python3 -m zipfile -c packed {file}"),
            _ => format!("{format} <{file} >packed"),
        };
        let kind = format!("compressed with {format}");
        brings_in(&cluster, &format!("{} && {IMPORT} packed", pack("keys")), &kind, "v");
        let restore = format!("rm -rf restored; {} && {RESTORE} packed", pack("state"));
        expect(follow(&cluster, &restore, &kind), 0, "restored 1 key");
    }
}

#[test]
fn field_ttls_come_in_from_redis_8_and_go_back() {
    let cluster = Cluster::for_redis(1, &[]);
    let reference = Reference::of(Release::Eight, &cluster);
    let mut redis = reference.connect();
    let sizes = [2, 1_500, 30_000];
    for size in sizes {
        let pairs = Vec::from_iter((0..size).map(|number| format!("\u{1}{number} {number:040}"))).join(" ");
        redis.pipeline(&[format!("HSETEX h{size} EX 3600 FIELDS {size} {pairs}"), format!("HSET h{size} kept v")]);
    }
    redis.run("ACL SETUSER reader on >secret ~* +@read +ping +select");
    let port = reference.address.rsplit(':').next().expect("a port");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/export_to_redis.py");
    let expiring = "local count = 0 for _, field in ipairs(redis.call('hkeys', KEYS[1])) do
        if redis.call('httl', KEYS[1], 'fields', 1, field)[1] > 3000 then count = count + 1 end end return count";
    for login in ["", "reader:secret@"] {
        expect(shell(&cluster, &format!("{IMPORT} --from redis://{login}{}/0", reference.address)), 0, "3 keys");
        redis.run("FLUSHALL");
        expect(
            shell(&cluster, &format!("apexkv-client export | python3 {script} | redis-cli -p {port} --pipe")),
            0,
            "",
        );
        for size in sizes {
            assert_eq!(redis.call(&["EVAL", expiring, "1", &format!("h{size}")]).ok(), Some(Reply::Number(size)));
        }
    }
}
