//! Recognises the files that people give to `import` and `restore`, by their first bytes.

use std::path::{Path, PathBuf};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum FileKind {
    Export,
    Backup,
    /// With the name of the format, and the command that writes the content to standard output.
    Compressed(&'static str, &'static str),
    Rdb,
    Aof,
    /// The list of the files of an AOF, from Redis 7 on.
    AofManifest,
    EtcdSnapshot,
    /// With a description and a remedy.
    Other(&'static str),
}

use FileKind::{Aof, AofManifest, Backup, Compressed, EtcdSnapshot, Export, Other, Rdb};

/// An offset, the bytes there, and what they mean.
const MAGICS: [(usize, &[u8], FileKind); 23] = [
    // An archive begins with a name, which may look like anything.
    (257, b"ustar\0", Other("a tar archive; unpack it first, with tar -xf")),
    (257, b"ustar  \0", Other("a tar archive; unpack it first, with tar -xf")),
    (0, b"ApexKVbk", Backup),
    (0, b"\x1f\x8b", Compressed("gzip", "gzip -dc")),
    (0, b"\x28\xb5\x2f\xfd", Compressed("zstd", "zstd -dc")),
    // A skippable frame, as pzstd writes it.
    (0, b"\x50\x2a\x4d\x18", Compressed("zstd", "zstd -dc")),
    (0, b"\xfd7zXZ\0", Compressed("xz", "xz -dc")),
    (0, b"BZh", Compressed("bzip2", "bzip2 -dc")),
    (0, b"\x04\x22\x4d\x18", Compressed("lz4", "lz4 -dc")),
    (0, b"PK\x03\x04", Compressed("zip", "unzip -p")),
    (0, b"REDIS0", Rdb),
    (0, b"VALKEY0", Rdb),
    (0, b"#TS:", Aof),
    // The first page of a bbolt database.
    (16, b"\xed\xda\x0c\xed", EtcdSnapshot),
    (0, b"age-encryption.org/", Other("encrypted with age; decrypt it first")),
    (0, b"-----BEGIN AGE", Other("encrypted with age; decrypt it first")),
    (0, b"-----BEGIN PGP", Other("encrypted with PGP; decrypt it first")),
    (0, b"Salted__", Other("encrypted with openssl; decrypt it first")),
    (0, b"QXBleEtWYm", Other("encoded in base64; decode it first with base64 -d")),
    (
        0,
        b"\xff\xfeA\0p\0e\0x\0",
        Other("converted to UTF-16, as > does in PowerShell; make the backup again, and name its file instead"),
    ),
    (0, b"ApexKVsg", Other("a log segment; pass its data directory to `apexkv check` or `apexkv backup`")),
    (0, b"ApexKVdt", Other("a data file; pass its data directory to `apexkv check` or `apexkv backup`")),
    (0, b"APEXSLOT", Other("a file of a data directory; pass the directory to `apexkv check` or `apexkv backup`")),
];

pub(super) fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

pub(super) fn recognise(start: &[u8]) -> Option<FileKind> {
    let has = |part: &[u8]| contains(start, part);
    let magic = MAGICS.iter().find(|(at, magic, _)| start.get(*at..).is_some_and(|rest| rest.starts_with(magic)));
    // This skips a byte order mark, in any encoding.
    let first_character = start.iter().take(4).find(|byte| byte.is_ascii_graphic());
    match magic {
        // Loaded as an RDB file, it would lose the commands that follow.
        Some((.., Rdb)) if has(b"aof-preamble\xc0\x01") || has(b"aof-base\xc0\x01") => Some(Aof),
        Some((.., kind)) => Some(*kind),
        None if matches!(start, [b'*', b'1'..=b'9', ..]) && has(b"\r\n") => Some(Aof),
        None if start.starts_with(b"file ") && has(b" seq ") => Some(AofManifest),
        None if first_character == Some(&b'{') => Some(Export),
        None => None,
    }
}

/// Returns the files in a directory that are named like the manifest of an AOF.
pub(super) fn manifests(directory: &Path) -> Vec<PathBuf> {
    let paths = directory.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
    let mut found: Vec<PathBuf> = paths.filter(|path| path.extension().is_some_and(|end| end == "manifest")).collect();
    found.sort();
    found
}

/// Returns the path of the manifest, if a file is named like one of the several files of an AOF.
pub(super) fn manifest_of(file: &Path) -> Option<PathBuf> {
    let name = file.file_name()?.to_str()?;
    let Some(numbered) = [".base.rdb", ".base.aof", ".incr.aof"].iter().find_map(|end| name.strip_suffix(end)) else {
        // An AOF from before Redis 7 keeps its name as the first of the files.
        return Some(file.with_file_name(format!("{name}.manifest"))).filter(|manifest| manifest.is_file());
    };
    let (aof, _) = numbered.rsplit_once('.')?;
    Some(file.with_file_name(format!("{aof}.manifest")))
}
