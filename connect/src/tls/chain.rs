//! Finds certificate chains and applies OpenSSL's rules to them.
//!
//! rustls takes only a name, a key and name constraints from a trusted certificate. OpenSSL also
//! checks its dates and purposes, and continues to a self-signed root.

use std::time::Duration;

use rustls::Error;
use x509_cert::Version;
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::der::oid::db::rfc5280 as oid;
use x509_cert::ext::pkix::{ExtendedKeyUsage, KeyUsage, KeyUsages};

use super::certificate::{Algorithms, Certificate, NETSCAPE_TYPE, NetscapeType};
use super::names::{self, Role};

/// Bounds the search, since the server chooses the certificates.
const SIGNATURES_MAX: usize = 100;

/// Extensions that may be critical. libpq requires no policy, so policies restrict nothing.
const KNOWN_EXTENSIONS: &[ObjectIdentifier] = &[
    oid::ID_CE_BASIC_CONSTRAINTS,
    oid::ID_CE_CERTIFICATE_POLICIES,
    oid::ID_CE_CRL_DISTRIBUTION_POINTS,
    oid::ID_CE_EXT_KEY_USAGE,
    oid::ID_CE_INHIBIT_ANY_POLICY,
    oid::ID_CE_KEY_USAGE,
    oid::ID_CE_NAME_CONSTRAINTS,
    oid::ID_CE_POLICY_CONSTRAINTS,
    oid::ID_CE_POLICY_MAPPINGS,
    oid::ID_CE_SUBJECT_ALT_NAME,
    NETSCAPE_TYPE,
];

/// Each certificate is signed by the next, and the last is trusted.
pub(super) type Chain<'a> = Vec<&'a Certificate>;

/// Finds the chains of `leaf`. A chain ends before a self-signed root only if it can't be continued.
pub(super) fn find<'a>(
    leaf: &'a Certificate,
    sent: &'a [Certificate],
    trusted: &'a [Certificate],
    algorithms: Algorithms,
) -> Result<Vec<Chain<'a>>, Error> {
    let mut issuers: Vec<_> = trusted.iter().chain(sent).collect();
    issuers.sort_by_key(|issuer| issuer.der.as_ref());
    issuers.dedup_by(|a, b| a.der == b.der);
    let mut found: Vec<Chain<'a>> = Vec::new();
    let mut open = vec![(Vec::new(), leaf)];
    let mut signatures = 0;
    while let Some((mut chain, last)) = open.pop() {
        chain.push(last);
        if trusted.iter().any(|known| known.der == last.der) {
            let is_continued = |old: &Chain<'_>| {
                old.len() < chain.len() && old.iter().zip(&chain).all(|(a, b)| a.der == b.der)
            };
            found.retain(|old| !is_continued(old));
            found.push(chain.clone());
            if last.is_self_issued() {
                continue;
            }
        }
        for issuer in
            issuers.iter().filter(|issuer| issuer.fields.subject() == last.fields.issuer())
        {
            if chain.iter().any(|used| used.der == issuer.der) {
                continue;
            }
            signatures += 1;
            if signatures > SIGNATURES_MAX {
                return leaf.reject("has too many possible issuers");
            }
            if last.signed.is_by(issuer, algorithms) {
                open.push((chain.clone(), issuer));
            }
        }
    }
    Ok(found)
}

/// Whether `now`, the time since the Unix epoch, is within the certificate's dates.
pub(super) fn is_current(certificate: &Certificate, now: Duration) -> bool {
    let validity = certificate.fields.validity();
    validity.not_before.to_unix_duration() <= now && now <= validity.not_after.to_unix_duration()
}

/// Checks that `chain` can identify a server.
pub(super) fn check(chain: &[&Certificate], now: Duration) -> Result<(), Error> {
    use KeyUsages::{DigitalSignature, KeyAgreement, KeyEncipherment};

    for (depth, certificate) in chain.iter().enumerate() {
        if !is_current(certificate, now) {
            let dates = certificate.fields.validity();
            let dates = format!("from {} to {}", dates.not_before, dates.not_after);
            return certificate.reject(&format!("is valid only {dates}"));
        }
        for extension in certificate.fields.extensions().into_iter().flatten() {
            let id = extension.extn_id;
            if extension.critical && !KNOWN_EXTENSIONS.contains(&id) {
                return certificate.reject(&format!("has the unknown critical extension {id}"));
            }
        }
        let purposes = certificate.extension::<ExtendedKeyUsage>()?;
        if purposes.is_some_and(|purposes| !purposes.0.contains(&oid::ID_KP_SERVER_AUTH)) {
            return certificate.reject("has an extended key usage that excludes servers");
        }
        if depth > 0 {
            let is_root = depth + 1 == chain.len() && certificate.is_self_issued();
            check_issuer(certificate, &chain[1..depth], is_root)?;
            names::check_constraints(chain[0], certificate, Role::Server)?;
            for authority in chain[1..depth].iter().filter(|it| !it.is_self_issued()) {
                names::check_constraints(authority, certificate, Role::Authority)?;
            }
        } else if !certificate.allows(&[DigitalSignature, KeyEncipherment, KeyAgreement])? {
            return certificate.reject("has a key usage that excludes servers");
        } else if certificate.has_netscape_type(NetscapeType::Server)? == Some(false) {
            return certificate.reject("has a Netscape certificate type that excludes servers");
        }
    }
    Ok(())
}

/// Whether a trusted certificate may issue others at this time.
pub(super) fn can_issue(trusted: &Certificate, now: Duration) -> bool {
    is_current(trusted, now) && check_issuer(trusted, &[], trusted.is_self_issued()).is_ok()
}

/// `below` has the authorities between `issuer` and the server's certificate.
fn check_issuer(issuer: &Certificate, below: &[&Certificate], is_root: bool) -> Result<(), Error> {
    let constraints = issuer.basic_constraints()?;
    let is_authority = match constraints {
        Some((is_authority, _)) => is_authority,
        None if is_root => {
            issuer.fields.version() == Version::V1
                || issuer.extension::<KeyUsage>()?.is_some()
                || issuer.has_netscape_type(NetscapeType::ServerAuthority)? == Some(true)
        }
        None => false,
    };
    if !is_authority || !issuer.allows(&[KeyUsages::KeyCertSign])? {
        return issuer.reject("may not sign certificates");
    }
    let length = below.iter().filter(|authority| !authority.is_self_issued()).count();
    let limit = constraints.and_then(|(_, limit)| limit);
    if limit.is_some_and(|limit| length as u64 > limit) {
        return issuer.reject("has more authorities below it than its path length allows");
    }
    Ok(())
}
