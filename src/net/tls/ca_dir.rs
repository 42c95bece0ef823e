//! The files in the directory of a CA, for `apexkv certs` and `--setup-dir`.

use crate::error::{Error, Result};
use crate::net::tls::ca::{CERTIFICATE_TIME, CertificateAuthority, Signed};
use crate::net::tls::{Mode, Tls};
use apexkv_client::backup_file::replace_file;
use apexkv_client::tls::files::CaBundle;
use apexkv_client::tls::provider;
use apexkv_client::user::new_secret;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// Automatic renewal begins this long before a certificate expires.
const RENEWAL_MARGIN: Duration = Duration::from_secs(90 * 24 * 3600);

/// Whether the files of the node `id` in `folder` are unusable, or expire soon.
pub(crate) fn needs_renewal(folder: &Path, id: &str) -> bool {
    let Ok(tls) = Tls::open(folder, id, Mode::Require, &Arc::default()) else { return true };
    let Ok(expires_at) = tls.valid_until() else { return true };
    expires_at < SystemTime::now() + RENEWAL_MARGIN
}

pub(crate) fn parse(signed: &Signed) -> CertificateDer<'static> {
    CertificateDer::from_pem_slice(signed.certificate.as_bytes()).expect("the CA writes PEM")
}

/// Reads the root secret, creating it on first use.
pub(crate) fn root_secret(path: &Path) -> Result<String> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            let secret = new_secret().map_err(Error::io("generate a secret"))? + "\n";
            write(path, &secret)?;
            Ok(secret)
        }
        read => read.map_err(Error::io(format!("read {}", path.display()))),
    }
}

/// Loads or creates the CA in `dir`. Returns it with its certificate, and whether it is new.
pub(crate) fn load_or_create_ca(dir: &Path) -> Result<(CertificateAuthority, String, bool)> {
    fs::create_dir_all(dir).map_err(Error::io(format!("create {}", dir.display())))?;
    let certificate_path = ca_certificate_path(dir);
    let key_path = dir.join("ca.key");
    // The key gets its name last. The staged key tells an interrupted creation from a CA whose key was taken away.
    let staged_key = dir.join("ca.key.next");
    let lacks_key = matches!(key_path.try_exists(), Ok(false));
    if lacks_key && !certificate_path.exists() {
        let (_, signed) = CertificateAuthority::create()?;
        write(&staged_key, &signed.key)?;
        write_ca_certificate(&certificate_path, &signed.certificate)?;
    }
    let is_new = lacks_key && staged_key.exists();
    if is_new {
        rename(&staged_key, &key_path)?;
    }
    let (ca, certificate) = load_ca(dir)?;
    Ok((ca, certificate, is_new))
}

/// Loads the CA in `dir`, and returns it with its certificate.
pub(crate) fn load_ca(dir: &Path) -> Result<(CertificateAuthority, String)> {
    let certificate_path = ca_certificate_path(dir);
    let key_path = dir.join("ca.key");
    let key = fs::read_to_string(&key_path).map_err(|error| {
        let remedy = "it signs the certificates: restore it, or use another directory for a new CA";
        Error::Config(format!("{}: {error}; {remedy}", key_path.display()))
    })?;
    let certificate =
        fs::read_to_string(&certificate_path).map_err(Error::io(format!("read {}", certificate_path.display())))?;
    let bundle = CaBundle::read(dir).map_err(Error::Config)?;
    let ca = CertificateAuthority::of_key_among(&key, bundle.certificates())
        .map_err(|error| Error::Config(format!("{}: {error}", key_path.display())))?;
    check_trusted(&ca, &bundle, dir)?;
    Ok((ca, certificate))
}

/// kubeadm calls it `ca.crt`.
pub(crate) fn ca_certificate_path(dir: &Path) -> PathBuf {
    let [own, kubeadm] = ["ca.pem", "ca.crt"].map(|name| dir.join(name));
    if !own.exists() && kubeadm.exists() { kubeadm } else { own }
}

/// Fails if `bundle` would not verify the certificates that `ca` signs.
fn check_trusted(ca: &CertificateAuthority, bundle: &CaBundle, dir: &Path) -> Result<()> {
    let roots = bundle.roots().map_err(Error::Config)?;
    let probe = parse(&ca.sign_user("probe", SystemTime::now() + CERTIFICATE_TIME)?);
    let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider()).build();
    if verifier.is_ok_and(|verifier| verifier.verify_client_cert(&probe, &[], UnixTime::now()).is_ok()) {
        return Ok(());
    }
    Err(Error::Config(format!(
        "{} would not accept what its key signs here; issue the certificates with the CA's own tools, or use another \
         --dir",
        ca_certificate_path(dir).display()
    )))
}

/// Writes the directory of a node or user. A full disk leaves a key and a certificate that match.
pub(crate) fn store(
    folder: &Path,
    ca_certificate: &str,
    signed: &Signed,
    key_file: &str,
    certificate_file: &str,
) -> Result<()> {
    fs::create_dir_all(folder).map_err(Error::io(format!("create {}", folder.display())))?;
    let staged_certificate = folder.join(format!("{certificate_file}.next"));
    write(&staged_certificate, &signed.certificate)?;
    write(&folder.join(key_file), &signed.key)?;
    rename(&staged_certificate, &folder.join(certificate_file))?;
    // This write syncs the directory, which also makes the rename durable.
    write_ca_certificate(&folder.join("ca.pem"), ca_certificate)
}

/// Everybody may read the CA's certificate: it is no secret, and the clients that need it often run as other users.
pub(crate) fn write_ca_certificate(path: &Path, text: &str) -> Result<()> {
    write(path, text)?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o644))
        .map_err(Error::io(format!("make {} readable", path.display())))
}

/// Writes a file that only its owner may read.
pub(crate) fn write(path: &Path, text: &str) -> Result<()> {
    replace_file(path, text).map_err(Error::io(format!("write {}", path.display())))
}

fn rename(from: &Path, to: &Path) -> Result<()> {
    fs::rename(from, to).map_err(Error::io(format!("write {}", to.display())))
}
