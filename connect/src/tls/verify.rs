//! Verifies a server's certificate as OpenSSL does for libpq. Also accepts the simple certificates
//! of PostgreSQL's manual, which rustls refuses for their form (version 1, a root used by the
//! server itself, a name in the subject alone).

use std::time::Duration;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
    verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::der::oid::db::rfc5912 as oid;

use super::certificate::Certificate;
use super::{chain, names, revocation};
use crate::warning::warn;

/// The certificate signatures for which `tokio-postgres-rustls` provides channel binding.
const BINDABLE: &[ObjectIdentifier] = &[
    oid::ECDSA_WITH_SHA_256,
    oid::ECDSA_WITH_SHA_384,
    oid::SHA_1_WITH_RSA_ENCRYPTION,
    oid::SHA_256_WITH_RSA_ENCRYPTION,
    oid::SHA_384_WITH_RSA_ENCRYPTION,
    oid::SHA_512_WITH_RSA_ENCRYPTION,
];

/// Trusted certificates: the server's must be one of them or be signed by one.
#[derive(Debug)]
pub(super) struct Trust {
    pub(super) roots: RootCertStore,
    /// The same certificates, with the fields that rustls discards.
    pub(super) certificates: Vec<Certificate>,
    /// `None`: revocation is not checked.
    pub(super) revocations: Option<Vec<revocation::List>>,
}

impl Trust {
    /// The roots, without those that are known to be expired or no authorities.
    fn fit_roots(&self, now: Duration) -> RootCertStore {
        let [fit, unfit] = [true, false].map(|wanted| {
            let chosen = self.certificates.iter().filter(|it| chain::can_issue(it, now) == wanted);
            let mut store = RootCertStore::empty();
            store.add_parsable_certificates(chosen.map(|it| it.der.clone()));
            store.roots
        });
        // To rustls, a renewed root equals its expired predecessor.
        let all = self.roots.roots.iter();
        all.filter(|root| fit.contains(root) || !unfit.contains(root)).cloned().collect()
    }
}

#[derive(Debug)]
pub(super) struct Verifier {
    pub(super) algorithms: WebPkiSupportedAlgorithms,
    /// `None`: every certificate is accepted.
    pub(super) trust: Option<Trust>,
    pub(super) is_name_checked: bool,
    pub(super) wants_channel_binding: bool,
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
            self.check_trust(end_entity, intermediates, trust, now)?;
        }
        let server = Certificate::decode(end_entity);
        let is_bindable = server.as_ref().is_ok_and(|s| BINDABLE.contains(&s.signed.algorithm.oid));
        if self.is_name_checked {
            names::check_host(&server?, server_name)?;
        }
        if self.wants_channel_binding && !is_bindable {
            warn(&format!(
                "channel binding is not available with the certificate of {}: have it signed with \
                 SHA-256 and ECDSA or RSA PKCS #1, or set `channel_binding=disable`",
                server_name.to_str()
            ));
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
        let server = Certificate::decode(cert)?;
        let schemes = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let mut algorithms = schemes.flat_map(|(_, algorithms)| *algorithms);
        if algorithms.any(|algorithm| server.has_signed(*algorithm, message, signed.signature())) {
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
        let key = SubjectPublicKeyInfoDer::from(Certificate::decode(cert)?.public_key()?);
        verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl Verifier {
    /// Requires a chain that passes OpenSSL's rules. rustls must accept the certificate too, unless
    /// it is a simple certificate.
    fn check_trust(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        trust: &Trust,
        now: UnixTime,
    ) -> Result<(), Error> {
        let all = self.algorithms.all;
        let ask_rustls = |roots: &RootCertStore| {
            let parsed = ParsedCertificate::try_from(end_entity)?;
            verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, all)
        };
        let by_rustls = ask_rustls(&trust.roots);
        let server = Certificate::decode(end_entity);
        if by_rustls.is_err() && !server.as_ref().is_ok_and(is_simple) {
            return by_rustls;
        }
        let sent = Certificate::decode_issuers(intermediates);
        let chains = match &server {
            Ok(server) => chain::find(server, &sent, &trust.certificates, all)?,
            Err(_) => Vec::new(),
        };
        // rustls reads some certificates that `x509-cert` rejects, such as for a long serial number.
        if chains.is_empty() && by_rustls.is_ok() {
            if trust.revocations.is_some() {
                return Err(CertificateError::BadEncoding.into());
            }
            // The server chooses its intermediates, so it must not gain an expired root this way.
            ask_rustls(&trust.fit_roots(Duration::from_secs(now.as_secs())))?;
            warn(
                "the server's chain has a malformed certificate, so the dates and constraints of \
                 its root are not fully checked",
            );
            return Ok(());
        }
        let mut result = Err(CertificateError::UnknownIssuer.into());
        for chain in &chains {
            result = result.or_else(|_| self.check_chain(chain, trust, now));
        }
        result
    }

    fn check_chain(
        &self,
        chain: &[&Certificate],
        trust: &Trust,
        now: UnixTime,
    ) -> Result<(), Error> {
        let now = Duration::from_secs(now.as_secs());
        chain::check(chain, now)?;
        if let Some(lists) = &trust.revocations {
            revocation::check(chain, lists, self.algorithms.all, now)?;
        }
        if let Some(last) = chain.last().filter(|last| !last.is_self_issued()) {
            warn(&format!(
                "{last} is trusted without its root, which psql would require: add the root to \
                 `sslrootcert`"
            ));
        }
        Ok(())
    }
}

/// Whether the certificate has no extensions, or is an authority's.
fn is_simple(certificate: &Certificate) -> bool {
    certificate.fields.extensions().is_none() || matches!(certificate.is_authority(), Ok(true))
}
