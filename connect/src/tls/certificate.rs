//! Decodes certificates of any version, and checks signatures with their keys.

use std::fmt;

use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm};
use rustls::{CertificateError, Error, OtherError};
use x509_cert::TbsCertificate;
use x509_cert::der::asn1::BitString;
use x509_cert::der::oid::{AssociatedOid, ObjectIdentifier};
use x509_cert::der::{self, AnyRef, Decode, Encode as _, Reader as _};
use x509_cert::ext::pkix::{BasicConstraints, KeyUsage, KeyUsages};
use x509_cert::spki::AlgorithmIdentifierOwned;

pub(super) type Algorithms = &'static [&'static dyn SignatureVerificationAlgorithm];

/// Netscape's certificate type, which older tools write and OpenSSL still enforces.
pub(super) const NETSCAPE_TYPE: ObjectIdentifier =
    ObjectIdentifier::new_unwrap("2.16.840.1.113730.1.1");

/// A bit of [`NETSCAPE_TYPE`].
#[derive(Clone, Copy)]
pub(super) enum NetscapeType {
    Server = 0x40,
    ServerAuthority = 0x04,
}

/// The envelope of a certificate or a revocation list.
#[derive(Debug)]
pub(super) struct Signed {
    /// The signed bytes as they were received: encoding the fields again could change them.
    pub(super) content: Vec<u8>,
    pub(super) algorithm: AlgorithmIdentifierOwned,
    signature: BitString,
}

impl Signed {
    pub(super) fn decode(der: &[u8]) -> der::Result<Self> {
        AnyRef::from_der(der)?.sequence(|reader| {
            let content = reader.tlv_bytes()?.to_vec();
            Ok(Self { content, algorithm: reader.decode()?, signature: reader.decode()? })
        })
    }

    pub(super) fn is_by(&self, issuer: &Certificate, algorithms: Algorithms) -> bool {
        let Some(signature) = self.signature.as_bytes() else { return false };
        let used = identifier(&self.algorithm);
        algorithms.iter().any(|algorithm| {
            algorithm.signature_alg_id().as_ref() == used
                && issuer.has_signed(*algorithm, &self.content, signature)
        })
    }
}

#[derive(Debug)]
pub(super) struct Certificate {
    pub(super) der: CertificateDer<'static>,
    pub(super) signed: Signed,
    pub(super) fields: TbsCertificate,
}

impl Certificate {
    pub(super) fn decode(der: &CertificateDer<'_>) -> Result<Self, Error> {
        let signed = Signed::decode(der).map_err(malformed)?;
        let fields = TbsCertificate::from_der(&signed.content).map_err(malformed)?;
        Ok(Self { der: der.clone().into_owned(), signed, fields })
    }

    /// Decodes possible issuers. A malformed certificate can't be part of a chain.
    pub(super) fn decode_issuers(all: &[CertificateDer<'_>]) -> Vec<Self> {
        all.iter().filter_map(|der| Self::decode(der).ok()).collect()
    }

    pub(super) fn extension<'a, T: Decode<'a, Error = der::Error> + AssociatedOid>(
        &'a self,
    ) -> Result<Option<T>, Error> {
        Ok(self.fields.get_extension().map_err(malformed)?.map(|(_, extension)| extension))
    }

    /// Whether it belongs to an authority, and its path length, which `x509-cert` would limit to 255.
    pub(super) fn basic_constraints(&self) -> Result<Option<(bool, Option<u64>)>, Error> {
        let mut extensions = self.fields.extensions().into_iter().flatten();
        let Some(extension) = extensions.find(|it| it.extn_id == BasicConstraints::OID) else {
            return Ok(None);
        };
        let value = AnyRef::from_der(extension.extn_value.as_bytes()).map_err(malformed)?;
        let read = value.sequence(|reader| {
            Ok((reader.decode::<Option<bool>>()? == Some(true), reader.decode()?))
        });
        read.map(Some).map_err(malformed)
    }

    /// Whether it has this type, or `None` if it states no type.
    pub(super) fn has_netscape_type(&self, wanted: NetscapeType) -> Result<Option<bool>, Error> {
        let mut extensions = self.fields.extensions().into_iter().flatten();
        let Some(extension) = extensions.find(|it| it.extn_id == NETSCAPE_TYPE) else {
            return Ok(None);
        };
        let types = BitString::from_der(extension.extn_value.as_bytes()).map_err(malformed)?;
        Ok(Some(types.raw_bytes().first().is_some_and(|bits| bits & wanted as u8 != 0)))
    }

    pub(super) fn is_authority(&self) -> Result<bool, Error> {
        Ok(self.basic_constraints()?.is_some_and(|(is_authority, _)| is_authority))
    }

    /// Whether the key may be used for any of `usages`.
    pub(super) fn allows(&self, usages: &[KeyUsages]) -> Result<bool, Error> {
        let allowed = self.extension::<KeyUsage>()?;
        Ok(allowed.is_none_or(|allowed| usages.iter().any(|usage| allowed.0.contains(*usage))))
    }

    pub(super) fn is_self_issued(&self) -> bool {
        self.fields.issuer() == self.fields.subject()
    }

    pub(super) fn public_key(&self) -> Result<Vec<u8>, Error> {
        self.fields.subject_public_key_info().to_der().map_err(malformed)
    }

    pub(super) fn has_signed(
        &self,
        algorithm: &dyn SignatureVerificationAlgorithm,
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        let key = self.fields.subject_public_key_info();
        identifier(&key.algorithm) == algorithm.public_key_alg_id().as_ref()
            && algorithm
                .verify_signature(key.subject_public_key.raw_bytes(), message, signature)
                .is_ok()
    }

    /// Fails with an error that names this certificate. `problem` continues the sentence.
    pub(super) fn reject<T>(&self, problem: &str) -> Result<T, Error> {
        let problem: crate::failure::Problem = format!("{self} {problem}").into();
        Err(Error::Other(OtherError(problem.into())))
    }
}

impl fmt::Display for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the certificate \"{}\"", self.fields.subject())
    }
}

fn malformed(_: der::Error) -> Error {
    CertificateError::BadEncoding.into()
}

/// An algorithm's identifier without the tag and length of its sequence, as rustls has it.
fn identifier(algorithm: &AlgorithmIdentifierOwned) -> Vec<u8> {
    algorithm.to_der().map(|der| der.get(2..).unwrap_or_default().to_vec()).unwrap_or_default()
}
