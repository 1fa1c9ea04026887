//! TLS by rustls, with libpq's certificates and rules.

mod certificate;
mod chain;
mod files;
mod names;
mod revocation;
mod verify;

use std::error::Error as _;
use std::io;
use std::sync::Arc;

use rustls::sign::SingleCertAndKey;
use rustls::{AlertDescription, CertificateError, ClientConfig, Error};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::environment::Environment;
use crate::failure::Reason;
use crate::settings::{Encryption, SslMode};
use crate::text::{Unusable, unusable};
use crate::warning::warn;
use verify::Verifier;

/// The keys that `ring` can both sign and verify with.
const KEY_TYPES: &str = "RSA (2048 to 4096 bits), P-256, P-384 or Ed25519";

/// Builds a TLS connector for `encryption`.
pub(crate) fn connector(
    encryption: &Encryption,
    environment: &dyn Environment,
) -> Result<MakeRustlsConnect, Unusable> {
    #[allow(deprecated, reason = "the other provider is larger and needs more than a C compiler")]
    let provider = rustls::crypto::ring::default_provider();
    let trust = files::trust(encryption, environment)?;
    let trusted = trust.as_ref().map_or(&[][..], |trust| &trust.certificates);
    let identity = files::identity(encryption, environment, trusted, &provider)?;
    let verifier = Verifier {
        algorithms: provider.signature_verification_algorithms,
        trust,
        is_name_checked: encryption.mode == SslMode::VerifyFull,
        wants_channel_binding: encryption.wants_channel_binding,
    };
    let versions =
        if encryption.only_tls13 { &[&rustls::version::TLS13][..] } else { rustls::ALL_VERSIONS };
    let config = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(versions)
        .or_else(|error| unusable(format!("TLS can't be set up: {error}")))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match identity {
        Some(identity) => {
            config.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity)))
        }
        None => config.with_no_client_auth(),
    };
    if encryption.is_direct {
        config.alpn_protocols = vec![b"postgresql".to_vec()];
    }
    Ok(MakeRustlsConnect::new(config))
}

/// Logs the likely cause if the server ended the handshake with an alert that gives no details.
pub(crate) fn explain_failure(server: &str, reason: &Reason) {
    if let Some(Error::AlertReceived(AlertDescription::HandshakeFailure)) = tls_error(reason) {
        warn(&format!(
            "{server} may use a TLS algorithm that Awa lacks: Awa needs a key of type {KEY_TYPES}, \
             key exchange on X25519, P-256 or P-384, and AES-GCM or ChaCha20"
        ));
    }
}

/// The remedy if no trusted root certificate has signed the server's certificate.
pub(crate) fn remedy(reason: &Reason) -> Option<String> {
    let Error::InvalidCertificate(CertificateError::UnknownIssuer) = tls_error(reason)? else {
        return None;
    };
    Some(format!(
        "set `sslrootcert` or PGSSLROOTCERT to a file with the server's CA certificate; the \
         default is {}root.crt",
        files::DIRECTORY
    ))
}

fn tls_error(reason: &Reason) -> Option<&Error> {
    reason.source()?.downcast_ref::<io::Error>()?.get_ref()?.downcast_ref()
}
