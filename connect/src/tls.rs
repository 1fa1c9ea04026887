//! TLS by rustls, with libpq's certificates and rules.

mod verify;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::environment::{Environment, File, optional, user_file};
use crate::settings::{Encryption, SslMode};
use crate::text::{Unusable, unusable};
use verify::{Trust, Verifier};

/// Builds a TLS connector for `encryption`.
pub(crate) fn connector(
    encryption: &Encryption,
    environment: &dyn Environment,
) -> Result<MakeRustlsConnect, Unusable> {
    #[allow(deprecated, reason = "the other provider is larger and needs more than a C compiler")]
    let provider = rustls::crypto::ring::default_provider();
    let verifier = Verifier {
        algorithms: provider.signature_verification_algorithms,
        trust: trust(encryption, environment)?,
        is_name_checked: encryption.mode == SslMode::VerifyFull,
    };
    let versions =
        if encryption.only_tls13 { &[&rustls::version::TLS13][..] } else { rustls::ALL_VERSIONS };
    let config = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(versions)
        .or_else(|error| unusable(format!("TLS can't be set up: {error}")))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match identity(encryption, environment)? {
        Some((chain, key)) => config
            .with_client_auth_cert(chain, key)
            .or_else(|error| unusable(format!("the client certificate can't be used: {error}")))?,
        None => config.with_no_client_auth(),
    };
    if encryption.is_direct {
        config.alpn_protocols = vec![b"postgresql".to_vec()];
    }
    Ok(MakeRustlsConnect::new(config))
}

/// libpq's directory for certificates and keys, as error messages name it.
const DIRECTORY: &str = if cfg!(windows) { r"%APPDATA%\postgresql\" } else { "~/.postgresql/" };

/// A file that libpq looks for in [`DIRECTORY`].
fn default(environment: &dyn Environment, name: &str) -> Option<PathBuf> {
    user_file(environment, &format!(".postgresql/{name}"), name)
}

fn certificates(file: &File, path: &Path) -> Result<Vec<CertificateDer<'static>>, Unusable> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&file.content).collect();
    match found {
        Ok(found) if !found.is_empty() => Ok(found),
        Ok(_) => unusable(format!("{} holds no certificate in PEM form", path.display())),
        Err(error) => unusable(format!("{} can't be read: {error}", path.display())),
    }
}

/// Reads the trusted root certificates. As in libpq, they are used whenever they exist, and
/// required only for `verify-ca` and `verify-full`.
fn trust(
    encryption: &Encryption,
    environment: &dyn Environment,
) -> Result<Option<Trust>, Unusable> {
    let named = encryption.root_certificates.as_deref();
    let certificates = if named == Some("system") {
        let found = rustls_native_certs::load_native_certs();
        if found.certs.is_empty() {
            return unusable("this system has no root certificates for `sslrootcert=system`");
        }
        found.certs
    } else {
        match optional(environment, named, default(environment, "root.crt"))? {
            Some((path, file)) => certificates(&file, &path)?,
            None if encryption.mode >= SslMode::VerifyCa => {
                return unusable(format!(
                    "the root certificates {} are not there: name a file with `sslrootcert`, or say \
                     `sslrootcert=system`",
                    named.unwrap_or(&format!("{DIRECTORY}root.crt"))
                ));
            }
            None => return Ok(None),
        }
    };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates.iter().cloned());
    Ok(Some(Trust { roots, certificates }))
}

type Identity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

/// The client's certificates and key, if it has them.
fn identity(
    encryption: &Encryption,
    environment: &dyn Environment,
) -> Result<Option<Identity>, Unusable> {
    let chain = default(environment, "postgresql.crt");
    let Some((path, chain)) = optional(environment, encryption.certificate.as_deref(), chain)?
    else {
        return Ok(None);
    };
    let chain = certificates(&chain, &path)?;
    let named = encryption.key.as_deref();
    let key = optional(environment, named, default(environment, "postgresql.key"))?;
    let Some((path, key)) = key else {
        let path = named.map_or_else(|| format!("{DIRECTORY}postgresql.key"), str::to_owned);
        return unusable(format!("the client certificate has no key: {path} is not there"));
    };
    // A key that root owns may be readable for a group.
    let forbidden = if key.is_owned_by_root { 0o037 } else { 0o077 };
    if key.mode & forbidden != 0 {
        return unusable(format!(
            "others have access to the key {}: chmod 0600 it",
            path.display()
        ));
    }
    match PrivateKeyDer::from_pem_slice(&key.content) {
        Ok(key) => Ok(Some((chain, key))),
        Err(error) => unusable(format!(
            "{} holds no key in PEM form without a password: {error}",
            path.display()
        )),
    }
}
