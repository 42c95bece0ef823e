//! The commands that bring in a file that `import` or `restore` does not read itself. The files of Redis and etcd are
//! loaded by a temporary server, from a copy, because only that server knows every version of its formats.

use super::file_kind::{FileKind, contains, manifest_of, manifests, recognise};
use std::ffi::{OsStr, OsString};
use std::fmt;
use std::fs::File;
use std::io::Read;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;

/// A database of etcd is whole pages, and a snapshot has a hash after them.
const ETCD_PAGE_BYTES: u64 = 4096;
/// For the temporary server, if the system names no free port.
const FALLBACK_PORT: u16 = 16_399;
/// By default, Redis loads what is left of a truncated AOF, and puts the keys of a database above 15 into another one.
const REDIS_STRICT: &str = "--aof-load-truncated no --databases 16384";
/// Other users of the machine could read the keys, and write files through the server. They can see its command line.
const REDIS_PASSWORD: &str = r#"APEXKV_FROM_PASSWORD=$(od -An -N16 -tx1 /dev/urandom | tr -dc 0-9a-f)
  export APEXKV_FROM_PASSWORD
  echo "requirepass $APEXKV_FROM_PASSWORD" > "$dir/conf""#;
/// With the user's ETCD_WAL_DIR or ETCD_CONFIG_FILE, the temporary etcd would write to the files of the real one.
const ETCD_ENVIRONMENT: &str = r#"env -i PATH="$PATH" ETCD_UNSUPPORTED_ARCH="${ETCD_UNSUPPORTED_ARCH-}""#;

/// A file of another kind than a command reads.
#[derive(Debug)]
#[non_exhaustive]
pub struct ForeignFile {
    /// What it is, and what to do.
    description: String,
    /// Lines for a shell.
    pub commands: Option<String>,
}

impl fmt::Display for ForeignFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "it is {}", self.description)
    }
}

impl std::error::Error for ForeignFile {}

/// A running command that reads a file.
#[derive(Debug)]
pub struct FileReader {
    reads: FileKind,
    /// The commands for an export and for a backup, without the file. The running one has the user's flags.
    import: String,
    restore: String,
}

impl FileReader {
    /// Enough bytes to recognise any kind.
    pub const START_BYTES: usize = 512;

    /// A command that reads an export. `words` are its command line without the file.
    pub fn import(words: &[OsString]) -> FileReader {
        FileReader { reads: FileKind::Export, import: join(words), restore: sibling(words, "apexkv") + " restore" }
    }

    /// A command that reads a backup. `words` are its command line without the file.
    pub fn restore(words: &[OsString]) -> FileReader {
        FileReader {
            reads: FileKind::Backup,
            import: sibling(words, "apexkv-client") + " import",
            restore: join(words),
        }
    }

    /// Recognises the directory of an AOF, or one in which Redis keeps its files.
    pub fn foreign_directory(&self, directory: &Path) -> Option<ForeignFile> {
        // As in Redis, an AOF goes before an RDB file, which is older.
        let mut candidates = manifests(directory);
        candidates.extend(manifests(&directory.join("appendonlydir")));
        candidates.extend(["appendonly.aof", "dump.rdb"].map(|name| directory.join(name)));
        let found = candidates.iter().find_map(|path| self.foreign_file(Some(path), &start_of(path)?))?;
        Some(ForeignFile { description: format!("a directory with {}", found.description), ..found })
    }

    /// Recognises a file by its `start`. Standard input has no path.
    pub fn foreign_file(&self, path: Option<&Path>, start: &[u8]) -> Option<ForeignFile> {
        let path = path.filter(|path| path.is_file());
        let file = path.map_or("FILE".to_owned(), quote_path);
        let manifest = path.and_then(manifest_of);
        let own = if self.reads == FileKind::Export { &self.import } else { &self.restore };
        let server = server_for(start);
        let cluster = if self.reads == FileKind::Export { "" } else { " into the running cluster at APEXKV_ENDPOINTS" };
        let through = |what: &str, server: &str| {
            format!("{what}. Import it{cluster} through a temporary {server}, no older than the one that wrote it")
        };
        let advise = |what: String, commands: String| {
            let end = if path.is_some() { ":" } else { ". Save it as FILE first:" };
            ForeignFile { description: what + end, commands: Some(commands) }
        };
        let describe = |what: &str| ForeignFile { description: what.to_owned(), commands: None };
        let whole_aof = |manifest: &Path| {
            let server = server_for(&start_of_base(manifest).unwrap_or_default());
            advise(through("a multi-part append-only file (AOF) of Redis", server), self.aof_parts(server, manifest))
        };
        // The last file of an AOF is often empty.
        let kind = if start.is_empty() && manifest.is_some() { FileKind::Aof } else { recognise(start)? };
        Some(match kind {
            _ if kind == self.reads => return None,
            FileKind::Export => {
                advise(format!("JSON, as in an export. Import it{cluster}"), format!("{} {file}", self.import))
            }
            FileKind::Backup => advise(
                "a backup. Restore it on each member of a new cluster, with that node's flags".to_owned(),
                format!("{} {file}", self.restore),
            ),
            FileKind::Compressed(name, unpack) => {
                advise(format!("compressed with {name}. Unpack it into a pipe"), format!("{unpack} {file} | {own} -"))
            }
            FileKind::AofManifest => match path {
                Some(path) => whole_aof(path),
                None => describe("the manifest of an append-only file (AOF) of Redis; name its directory"),
            },
            FileKind::Aof | FileKind::Rdb if let Some(manifest) = manifest.as_ref().filter(|path| path.is_file()) => {
                whole_aof(manifest)
            }
            FileKind::Aof => {
                let what = match manifest {
                    Some(_) => "one part of an append-only file (AOF) of Redis; only its whole directory has all keys",
                    None => "an append-only file (AOF) of Redis",
                };
                let copy = format!("cat {file} > \"$dir/appendonly.aof\"");
                advise(through(what, server), self.redis(&copy, server, " --appendonly yes"))
            }
            FileKind::Rdb => {
                let copy = format!("cp {file} \"$dir/dump.rdb\"");
                advise(through("an RDB file of Redis", server), self.redis(&copy, server, ""))
            }
            FileKind::EtcdSnapshot => match path.and_then(|path| path.metadata().ok()) {
                Some(found) if found.len().is_multiple_of(ETCD_PAGE_BYTES) => {
                    let what = "an etcd snapshot without a hash, which may lack writes if it is from a data directory";
                    advise(through(what, "etcd"), self.etcd(&format!("{file} --skip-hash-check")))
                }
                _ => advise(through("an etcd snapshot", "etcd"), self.etcd(&file)),
            },
            FileKind::Other(what) => describe(what),
        })
    }

    fn aof_parts(&self, server: &str, manifest: &Path) -> String {
        let aof = manifest.with_extension("");
        let copy = format!("mkdir \"$dir/aof\"\n  cp {}* \"$dir/aof\"\n  chmod u+w \"$dir/aof\"/*", quote_path(&aof));
        let name = quote(aof.file_name().unwrap_or_default());
        self.redis(&copy, server, &format!(" --appendonly yes --appenddirname aof --appendfilename {name}"))
    }

    fn redis(&self, copy: &str, server: &str, flags: &str) -> String {
        let port = free_port();
        let start = format!(
            "{server} --bind 127.0.0.1 --port {port} --dir \"$dir\" --include \"$dir/conf\" --save '' \\\n    \
             {REDIS_STRICT}{flags}"
        );
        self.with_server(&format!("{copy}\n  {REDIS_PASSWORD}"), &start, &format!("redis://127.0.0.1:{port}"))
    }

    fn etcd(&self, snapshot: &str) -> String {
        let address = format!("127.0.0.1:{}", free_port());
        // Release 3.4 has no etcdutl, and the etcdctl of 3.6 cannot restore.
        let restore =
            format!("\"$(command -v etcdutl || echo etcdctl)\" snapshot restore {snapshot} --data-dir \"$dir/etcd\"");
        let start = format!(
            "{ETCD_ENVIRONMENT} \\\n    \
             etcd --data-dir \"$dir/etcd\" --listen-peer-urls http://127.0.0.1:0 \\\n    \
             --listen-client-urls http://{address} --advertise-client-urls http://{address}"
        );
        self.with_server(&restore, &start, &format!("etcd://{address}"))
    }

    /// The import waits for the server. However the commands end, the server and the copy are gone afterwards.
    fn with_server(&self, prepare: &str, start: &str, url: &str) -> String {
        let import = &self.import;
        format!(
            r#"(
  set -e
  dir=$(mktemp -d) server=
  trap 'set +e; kill $server 2> /dev/null; wait; rm -rf "$dir"' EXIT
  trap 'exit 130' INT TERM
  {prepare}
  {start} > "$dir/log" 2>&1 &
  server=$!
  {import} --from {url} || {{ tail "$dir/log"; exit 1; }}
)"#
        )
    }
}

/// Redis cannot load what Valkey writes from release 9 on.
fn server_for(start: &[u8]) -> &'static str {
    if contains(start, b"valkey-ver") { "valkey-server" } else { "redis-server" }
}

/// Returns the start of the first file in a manifest, whose lines begin with `file NAME`.
fn start_of_base(manifest: &Path) -> Option<Vec<u8>> {
    let lines = start_of(manifest)?;
    start_of(&manifest.with_file_name(String::from_utf8_lossy(&lines).split(' ').nth(1)?))
}

fn start_of(path: &Path) -> Option<Vec<u8>> {
    let mut start = Vec::new();
    File::open(path).ok()?.take(FileReader::START_BYTES as u64).read_to_end(&mut start).ok()?;
    Some(start)
}

/// At a fixed port, the import could find another server, and copy its keys.
fn free_port() -> u16 {
    let address = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|listener| listener.local_addr());
    address.map_or(FALLBACK_PORT, |address| address.port())
}

/// Names another program in the directory of the running one.
fn sibling(words: &[OsString], name: &str) -> String {
    words.first().map_or(name.to_owned(), |program| quote_path(&Path::new(program).with_file_name(name)))
}

fn join(words: &[OsString]) -> String {
    words.iter().map(|word| quote(word)).collect::<Vec<_>>().join(" ")
}

fn quote_path(path: &Path) -> String {
    let is_like_flag = path.as_os_str().as_encoded_bytes().starts_with(b"-");
    if is_like_flag { quote(Path::new(".").join(path).as_os_str()) } else { quote(path.as_os_str()) }
}

/// Quotes a word for a shell, so that it can be copied from a terminal.
fn quote(word: &OsStr) -> String {
    let is_plain = |ch: char| ch.is_alphanumeric() || "-_./:,=@+".contains(ch);
    match word.to_str() {
        Some(text) if !text.is_empty() && text.chars().all(is_plain) => text.to_owned(),
        Some(text) if !text.contains(char::is_control) => format!("'{}'", text.replace('\'', r"'\''")),
        _ => format!("$'{}'", word.as_encoded_bytes().escape_ascii()),
    }
}
