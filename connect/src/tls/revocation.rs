//! Checks a chain against certificate revocation lists, as libpq has OpenSSL do.
//!
//! rustls and `x509-cert` both reject lists of version 1, which `openssl ca` writes unless it
//! numbers them.

use std::time::Duration;

use rustls::Error;
use x509_cert::Version;
use x509_cert::crl::RevokedCert;
use x509_cert::der::oid::db::rfc5280 as oid;
use x509_cert::der::{self, AnyRef, Decode as _, Reader as _, TagMode, TagNumber};
use x509_cert::ext::Extensions;
use x509_cert::ext::pkix::name::DistributionPointName;
use x509_cert::ext::pkix::{CrlDistributionPoints, IssuingDistributionPoint, KeyUsages};
use x509_cert::name::Name;
use x509_cert::spki::AlgorithmIdentifierOwned;
use x509_cert::time::Time;

use super::certificate::{Algorithms, Certificate, Signed};

/// A certificate revocation list (RFC 5280, section 5.1).
#[derive(Debug)]
pub(super) struct List {
    signed: Signed,
    issuer: Name,
    issued: Duration,
    expires: Option<Duration>,
    revoked: Vec<RevokedCert>,
    scope: Option<IssuingDistributionPoint>,
    /// False for a delta list, and for a list with an unknown critical extension.
    is_usable: bool,
}

impl List {
    pub(super) fn decode(der: &[u8]) -> der::Result<Self> {
        let signed = Signed::decode(der)?;
        let content = signed.content.clone();
        AnyRef::from_der(&content)?.sequence(|reader| {
            reader.decode::<Option<Version>>()?;
            reader.decode::<AlgorithmIdentifierOwned>()?;
            let issuer = reader.decode()?;
            let issued = reader.decode::<Time>()?.to_unix_duration();
            let expires = reader.decode::<Option<Time>>()?.map(Time::to_unix_duration);
            let revoked = reader.decode::<Option<Vec<RevokedCert>>>()?.unwrap_or_default();
            let extensions: Option<Extensions> =
                reader.context_specific(TagNumber(0), TagMode::Explicit)?;
            let of_entries = revoked.iter().flat_map(|entry| &entry.crl_entry_extensions);
            let mut is_usable = of_entries.flatten().all(|extension| !extension.critical);
            let mut scope = None;
            for extension in extensions.iter().flatten() {
                if extension.extn_id == oid::ID_CE_ISSUING_DISTRIBUTION_POINT {
                    let value = extension.extn_value.as_bytes();
                    scope = Some(IssuingDistributionPoint::from_der(value)?);
                } else if extension.critical || extension.extn_id == oid::ID_CE_DELTA_CRL_INDICATOR
                {
                    is_usable = false;
                }
            }
            Ok(Self { signed, issuer, issued, expires, revoked, scope, is_usable })
        })
    }

    /// Whether this list would have `certificate`, whatever the reason for its revocation.
    fn covers(&self, certificate: &Certificate) -> Result<bool, Error> {
        if !self.is_usable || &self.issuer != certificate.fields.issuer() {
            return Ok(false);
        }
        let Some(scope) = &self.scope else { return Ok(true) };
        let is_authority = certificate.is_authority()?;
        let is_other_kind = if is_authority {
            scope.only_contains_user_certs
        } else {
            scope.only_contains_ca_certs
        };
        if is_other_kind
            || scope.only_contains_attribute_certs
            || scope.only_some_reasons.is_some()
            || scope.indirect_crl
        {
            return Ok(false);
        }
        let Some(own) = &scope.distribution_point else { return Ok(true) };
        let points = certificate.extension::<CrlDistributionPoints>()?.unwrap_or_default().0;
        let points = points.iter().filter(|p| p.reasons.is_none() && p.crl_issuer.is_none());
        Ok(points.flat_map(|point| &point.distribution_point).any(|point| match (point, own) {
            (DistributionPointName::FullName(names), DistributionPointName::FullName(own)) => {
                names.iter().any(|name| own.contains(name))
            }
            _ => point == own,
        }))
    }
}

/// Checks every certificate, including the root, against its issuer's newest current list.
pub(super) fn check(
    chain: &[&Certificate],
    lists: &[List],
    algorithms: Algorithms,
    now: Duration,
) -> Result<(), Error> {
    for (depth, certificate) in chain.iter().enumerate() {
        let issuer = match chain.get(depth + 1) {
            Some(issuer) => issuer,
            None if certificate.is_self_issued() => certificate,
            None => {
                return certificate
                    .reject("can't be checked for revocation: add its issuer to `sslrootcert`");
            }
        };
        if !issuer.allows(&[KeyUsages::CRLSign])? {
            return issuer.reject("may not sign revocation lists");
        }
        let mut own = Vec::new();
        for list in lists {
            if list.covers(certificate)? && list.signed.is_by(issuer, algorithms) {
                own.push(list);
            }
        }
        if own.is_empty() {
            return issuer.reject(&format!("has no revocation list that covers {certificate}"));
        }
        own.retain(|list| list.issued <= now && list.expires.is_none_or(|expires| now < expires));
        let Some(newest) = own.iter().map(|list| list.issued).max() else {
            return issuer.reject("has a revocation list that has expired or is not yet valid");
        };
        let mut revoked = own.iter().filter(|list| list.issued == newest).flat_map(|l| &l.revoked);
        if revoked.any(|entry| &entry.serial_number == certificate.fields.serial_number()) {
            return certificate.reject("is revoked");
        }
    }
    Ok(())
}
