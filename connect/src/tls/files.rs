//! Reads libpq's files for TLS: root certificates, revocation lists and the client's identity.

use std::path::{Path, PathBuf};
use std::time::Duration;

use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer, UnixTime};
use rustls::sign::CertifiedKey;

use super::certificate::Certificate;
use super::revocation::List;
use super::verify::Trust;
use super::{KEY_TYPES, chain};
use crate::environment::{Environment, File, optional, user_file};
use crate::settings::{Encryption, SslMode};
use crate::text::{Unusable, excerpt, unusable};
use crate::warning::warn;

/// libpq's directory for certificates and keys, as error messages name it.
pub(super) const DIRECTORY: &str =
    if cfg!(windows) { r"%APPDATA%\postgresql\" } else { "~/.postgresql/" };

/// A file that libpq looks for in [`DIRECTORY`].
fn default(environment: &dyn Environment, name: &str) -> Option<PathBuf> {
    user_file(environment, &format!(".postgresql/{name}"), name)
}

fn unreadable(path: &Path, error: impl std::fmt::Display) -> Unusable {
    Unusable(format!("{} can't be read: {error}", excerpt(path.display())))
}

fn read(environment: &dyn Environment, path: &Path) -> Result<File, Unusable> {
    environment.file(path).map_err(|error| unreadable(path, error))
}

/// The file's PEM sections of one type. Like OpenSSL, this skips a byte order mark, also where
/// files were concatenated.
fn sections<T: PemObject>(file: &File, path: &Path) -> Result<Vec<T>, Unusable> {
    let text = String::from_utf8_lossy(&file.content).replace('\u{feff}', "");
    let found: Result<_, _> = T::pem_slice_iter(text.as_bytes()).collect();
    found.map_err(|error| unreadable(path, error))
}

fn certificates(file: &File, path: &Path) -> Result<Vec<CertificateDer<'static>>, Unusable> {
    let found = sections(file, path)?;
    if found.is_empty() {
        return unusable(format!("{} holds no certificate in PEM form", path.display()));
    }
    Ok(found)
}

/// Reads the trusted root certificates. As in libpq, they are used whenever they exist, and
/// required only for `verify-ca` and `verify-full`.
pub(super) fn trust(
    encryption: &Encryption,
    environment: &dyn Environment,
) -> Result<Option<Trust>, Unusable> {
    let named = encryption.root_certificates.as_deref();
    let (certificates, revocations) = if named == Some("system") {
        let found = rustls_native_certs::load_native_certs();
        if found.certs.is_empty() {
            return unusable("this system has no root certificates for `sslrootcert=system`");
        }
        (found.certs, named_revocations(encryption, environment)?)
    } else {
        // Skipping a default file that can't be read would turn verification off.
        let found = match default(environment, "root.crt") {
            Some(path) if named.is_none() && environment.exists(&path) => {
                let file = read(environment, &path)?;
                Some((path, file))
            }
            Some(_) | None => optional(environment, named, None)?,
        };
        match found {
            Some((path, file)) => {
                let mut revocations = match named_revocations(encryption, environment)? {
                    Some(lists) => Some(lists),
                    None => default_revocations(environment)?,
                };
                // Lists among the root certificates count, but don't turn the check on.
                if let Some(revocations) = &mut revocations {
                    revocations.extend(lists(&file, &path)?);
                }
                (certificates(&file, &path)?, revocations)
            }
            None if encryption.mode >= SslMode::VerifyCa || encryption.names_revocations() => {
                return unusable(format!(
                    "the root certificate file {} does not exist: name a file with `sslrootcert`, or set \
                     `sslrootcert=system`",
                    named.map_or_else(|| format!("{DIRECTORY}root.crt"), excerpt)
                ));
            }
            None => return Ok(None),
        }
    };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates.iter().cloned());
    let certificates = Certificate::decode_issuers(&certificates);
    Ok(Some(Trust { roots, certificates, revocations }))
}

fn lists(file: &File, path: &Path) -> Result<Vec<List>, Unusable> {
    let found: Vec<CertificateRevocationListDer<'_>> = sections(file, path)?;
    found.iter().map(|der| List::decode(der).map_err(|error| unreadable(path, error))).collect()
}

/// Reads `sslcrl` and `sslcrldir`. A missing or empty file is an error, although libpq skips the
/// check then.
fn named_revocations(
    encryption: &Encryption,
    environment: &dyn Environment,
) -> Result<Option<Vec<List>>, Unusable> {
    if !encryption.names_revocations() {
        return Ok(None);
    }
    let mut paths = Vec::from_iter(encryption.revocation_file.as_ref().map(PathBuf::from));
    for directory in encryption.revocation_directory.iter().flat_map(std::env::split_paths) {
        let entries = environment.directory(&directory).map_err(|e| unreadable(&directory, e))?;
        paths.extend(entries.into_iter().filter(|path| is_hashed_list(path)));
    }
    if paths.is_empty() {
        return unusable("`sslcrldir` has no hashed revocation list: run `openssl rehash` on it");
    }
    let mut all = Vec::new();
    for path in paths {
        let found = lists(&read(environment, &path)?, &path)?;
        if found.is_empty() {
            return unusable(format!("{} holds no revocation list in PEM form", path.display()));
        }
        all.extend(found);
    }
    Ok(Some(all))
}

/// Whether the name ends like those that `openssl rehash` gives to lists: `.r0`, `.r1` and so on.
fn is_hashed_list(path: &Path) -> bool {
    let number = path.extension().and_then(|extension| extension.to_str()?.strip_prefix('r'));
    number.is_some_and(|number| number.parse::<u32>().is_ok())
}

/// Reads `root.crl`. libpq ignores an unreadable or empty file, so that is only a warning.
fn default_revocations(environment: &dyn Environment) -> Result<Option<Vec<List>>, Unusable> {
    let path = default(environment, "root.crl").filter(|path| environment.exists(path));
    let Some(path) = path else { return Ok(None) };
    let problem = match read(environment, &path) {
        Ok(file) => match lists(&file, &path)? {
            found if found.is_empty() => format!("{} holds no list in PEM form", path.display()),
            found => return Ok(Some(found)),
        },
        Err(Unusable(problem)) => problem,
    };
    warn(&format!("certificate revocation is not checked: {problem}"));
    Ok(None)
}

/// The client's certificates and key, if it has them.
pub(super) fn identity(
    encryption: &Encryption,
    environment: &dyn Environment,
    trusted: &[Certificate],
    provider: &CryptoProvider,
) -> Result<Option<CertifiedKey>, Unusable> {
    let chain = default(environment, "postgresql.crt");
    let Some((path, chain)) = optional(environment, encryption.certificate.as_deref(), chain)?
    else {
        return Ok(None);
    };
    let chain = certificates(&chain, &path)?;
    let key = private_key(encryption, environment)?;
    let problem = |error: &dyn std::fmt::Display| {
        Unusable(format!("the client certificate can't be used: {error}"))
    };
    let key = provider.key_provider.load_private_key(key);
    let key = key.map_err(|_| problem(&format!("its key must be of type {KEY_TYPES}")))?;
    let mut identity = CertifiedKey::new(chain, key);
    // rustls can't compare the keys of a version 1 certificate, so it is only the second choice.
    let Ok(own) = Certificate::decode(&identity.cert[0]) else {
        identity.keys_match().map_err(|error| problem(&error))?;
        return Ok(Some(identity));
    };
    let certified = own.public_key().map_err(|error| problem(&error))?;
    if identity.key.public_key().is_some_and(|key| key.as_ref() != certified) {
        return Err(problem(&"it does not match its key"));
    }
    // OpenSSL completes a lone certificate with intermediates from among the root certificates.
    if identity.cert.len() == 1 {
        let now = Duration::from_secs(UnixTime::now().as_secs());
        let algorithms = provider.signature_verification_algorithms.all;
        let chains =
            chain::find(&own, &[], trusted, algorithms).map_err(|error| problem(&error))?;
        if let Some(found) = chains.iter().find(|c| c.iter().all(|c| chain::is_current(c, now))) {
            let intermediates = found[1..].iter().filter(|issuer| !issuer.is_self_issued());
            identity.cert.extend(intermediates.map(|issuer| issuer.der.clone()));
        }
    }
    Ok(Some(identity))
}

/// Reads the client's key, in PEM or DER form.
fn private_key(
    encryption: &Encryption,
    environment: &dyn Environment,
) -> Result<PrivateKeyDer<'static>, Unusable> {
    let named = encryption.key.as_deref();
    let key = optional(environment, named, default(environment, "postgresql.key"))?;
    let Some((path, key)) = key else {
        let path = named.map_or_else(|| format!("{DIRECTORY}postgresql.key"), excerpt);
        return unusable(format!("the client certificate has no key: {path} does not exist"));
    };
    // A key that root owns may be readable for a group.
    let forbidden = if key.is_owned_by_root { 0o037 } else { 0o077 };
    if key.mode & forbidden != 0 {
        return unusable(format!(
            "other users have access to the key {}: chmod 0600 it",
            path.display()
        ));
    }
    let pem = sections(&key, &path).ok().and_then(|keys| keys.into_iter().next());
    pem.or_else(|| PrivateKeyDer::try_from(key.content).ok()).ok_or_else(|| {
        Unusable(format!(
            "{} holds no unencrypted key in PEM or DER form: `sslpassword` is not supported, so \
             decrypt an encrypted key with `openssl pkey`",
            path.display()
        ))
    })
}
