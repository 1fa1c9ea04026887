//! Verifies a server's certificate as OpenSSL does for libpq. Also accepts the simple certificates
//! of PostgreSQL's manual, which rustls refuses for their form (version 1, a root used by the
//! server itself, a name in the subject alone).

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
    verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use x509_cert::Certificate;
use x509_cert::der::{Decode as _, Encode as _};
use x509_cert::ext::pkix::{BasicConstraints, SubjectAltName};
use x509_cert::spki::SubjectPublicKeyInfoOwned;

/// Trusted certificates: the server's must be one of them or be signed by one.
#[derive(Debug)]
pub(super) struct Trust {
    pub(super) roots: RootCertStore,
    /// The same certificates, undecoded.
    pub(super) certificates: Vec<CertificateDer<'static>>,
}

#[derive(Debug)]
pub(super) struct Verifier {
    pub(super) algorithms: WebPkiSupportedAlgorithms,
    /// `None`: every certificate is accepted.
    pub(super) trust: Option<Trust>,
    pub(super) is_name_checked: bool,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Some(trust) = &self.trust {
            let all = self.algorithms.all;
            let is_led_to = ParsedCertificate::try_from(end_entity).and_then(|parsed| {
                let roots = &trust.roots;
                verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, all)
            });
            if let Err(error) = is_led_to
                && !self.is_simple_and_trusted(end_entity, trust, now)
            {
                return Err(error);
            }
        }
        if self.is_name_checked {
            check_name(end_entity, server_name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if ParsedCertificate::try_from(cert).is_ok() {
            return verify_tls12_signature(message, cert, signed, &self.algorithms);
        }
        let key = parsed(cert)?.tbs_certificate.subject_public_key_info;
        let schemes = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let mut algorithms = schemes.flat_map(|(_, algorithms)| *algorithms);
        if algorithms.any(|algorithm| is_signed(&key, *algorithm, message, signed.signature())) {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if ParsedCertificate::try_from(cert).is_ok() {
            return verify_tls13_signature(message, cert, signed, &self.algorithms);
        }
        let key = parsed(cert)?.tbs_certificate.subject_public_key_info;
        let key = SubjectPublicKeyInfoDer::from(key.to_der().map_err(|_| malformed())?);
        verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn malformed() -> Error {
    CertificateError::BadEncoding.into()
}

fn parsed(certificate: &CertificateDer<'_>) -> Result<Certificate, Error> {
    Certificate::from_der(certificate).map_err(|_| malformed())
}

/// An algorithm's identifier without the tag and length of its sequence, as rustls has it.
fn identifier(encoded: &impl x509_cert::der::Encode) -> Vec<u8> {
    encoded.to_der().map(|der| der.get(2..).unwrap_or_default().to_vec()).unwrap_or_default()
}

fn is_signed(
    key: &SubjectPublicKeyInfoOwned,
    algorithm: &dyn rustls::pki_types::SignatureVerificationAlgorithm,
    message: &[u8],
    signature: &[u8],
) -> bool {
    identifier(&key.algorithm) == algorithm.public_key_alg_id().as_ref()
        && algorithm
            .verify_signature(key.subject_public_key.raw_bytes(), message, signature)
            .is_ok()
}

/// Whether the certificate may sign others: it is an authority's, or of version 1, which has no field for that.
fn is_authority(certificate: &Certificate) -> bool {
    let tbs = &certificate.tbs_certificate;
    match tbs.get::<BasicConstraints>() {
        Ok(Some((_, constraints))) => constraints.ca,
        Ok(None) => tbs.extensions.is_none(),
        Err(_) => false,
    }
}

fn is_valid(certificate: &Certificate, now: UnixTime) -> bool {
    let validity = &certificate.tbs_certificate.validity;
    let now = std::time::Duration::from_secs(now.as_secs());
    validity.not_before.to_unix_duration() <= now && now <= validity.not_after.to_unix_duration()
}

impl Verifier {
    /// Whether a certificate that rustls refuses for its form is trusted itself, or signed by one that is.
    fn is_simple_and_trusted(
        &self,
        certificate: &CertificateDer<'_>,
        trust: &Trust,
        now: UnixTime,
    ) -> bool {
        let Ok(server) = Certificate::from_der(certificate) else { return false };
        if !is_authority(&server) || !is_valid(&server, now) {
            return false;
        }
        trust.certificates.iter().any(|trusted| {
            trusted.as_ref() == certificate.as_ref()
                || Certificate::from_der(trusted).is_ok_and(|issuer| {
                    is_authority(&issuer)
                        && is_valid(&issuer, now)
                        && self.is_issued(&server, &issuer)
                })
        })
    }

    fn is_issued(&self, certificate: &Certificate, issuer: &Certificate) -> bool {
        let tbs = &certificate.tbs_certificate;
        let (Ok(message), Some(signature)) = (tbs.to_der(), certificate.signature.as_bytes())
        else {
            return false;
        };
        let key = &issuer.tbs_certificate.subject_public_key_info;
        let signed_by = identifier(&certificate.signature_algorithm);
        tbs.issuer == issuer.tbs_certificate.subject
            && self.algorithms.all.iter().any(|algorithm| {
                algorithm.signature_alg_id().as_ref() == signed_by
                    && is_signed(key, *algorithm, &message, signature)
            })
    }
}

/// Checks the name by the certificate's alternative names, or by its subject if it has none.
fn check_name(certificate: &CertificateDer<'_>, name: &ServerName<'_>) -> Result<(), Error> {
    let server = parsed(certificate)?;
    let tbs = &server.tbs_certificate;
    if tbs.get::<SubjectAltName>().map_err(|_| malformed())?.is_some() {
        return verify_server_name(&ParsedCertificate::try_from(certificate)?, name);
    }
    let common_name = tbs.subject.0.iter().flat_map(|part| part.0.iter()).find_map(|part| {
        let is_common_name = part.oid == x509_cert::der::oid::db::rfc4519::CN;
        is_common_name.then(|| String::from_utf8_lossy(part.value.value()).into_owned())
    });
    if common_name.as_ref().is_some_and(|common_name| is_named(common_name, &name.to_str())) {
        return Ok(());
    }
    let presented = common_name.into_iter().collect();
    Err(CertificateError::NotValidForNameContext { expected: name.to_owned(), presented }.into())
}

/// Whether `name` matches `pattern`, in which `*.` stands for one label.
fn is_named(pattern: &str, name: &str) -> bool {
    let name = name.trim_end_matches('.');
    match pattern.strip_prefix("*.") {
        Some(domain) => name
            .split_once('.')
            .is_some_and(|(label, rest)| !label.is_empty() && rest.eq_ignore_ascii_case(domain)),
        None => pattern.eq_ignore_ascii_case(name),
    }
}

#[cfg(test)]
mod tests {
    use super::is_named;

    #[test]
    fn a_wildcard_is_one_label() {
        assert!(is_named("db.example.org", "DB.example.org."));
        assert!(is_named("*.example.org", "db.example.org"));
        for other in ["a.db.example.org", "example.org", ".example.org", "db.example.com"] {
            assert!(!is_named("*.example.org", other), "{other}");
        }
    }
}
