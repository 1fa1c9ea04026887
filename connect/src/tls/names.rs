//! Checks the names in a server's certificate against the host and its issuers' constraints.

use std::net::IpAddr;

use rustls::pki_types::ServerName;
use rustls::{CertificateError, Error};
use x509_cert::der::oid::db::rfc4519::CN;
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{NameConstraints, SubjectAltName};

use super::certificate::Certificate;

#[derive(Default)]
struct Names {
    domains: Vec<String>,
    addresses: Vec<IpAddr>,
    common: Option<String>,
}

impl Names {
    fn of(certificate: &Certificate) -> Result<Self, Error> {
        let mut names = Self::default();
        for name in certificate.extension::<SubjectAltName>()?.into_iter().flat_map(|all| all.0) {
            if let GeneralName::DnsName(domain) = &name {
                names.domains.push(domain.to_string());
            } else if let GeneralName::IpAddress(bytes) = &name {
                names
                    .addresses
                    .push(address(bytes.as_bytes()).ok_or(CertificateError::BadEncoding)?);
            }
        }
        let common = certificate.fields.subject().iter().find(|part| part.oid == CN);
        names.common = common.map(|part| String::from_utf8_lossy(part.value.value()).into_owned());
        Ok(names)
    }
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

/// Checks that the certificate names `host`. As in libpq, the common name counts unless there is
/// an alternative name of the host's type.
pub(super) fn check_host(certificate: &Certificate, host: &ServerName<'_>) -> Result<(), Error> {
    let Names { domains: mut presented, addresses, common } = Names::of(certificate)?;
    let name = host.to_str();
    let address = name.parse::<IpAddr>().ok();
    let uses_common = if address.is_some() { addresses.is_empty() } else { presented.is_empty() };
    if uses_common {
        presented.extend(common);
    }
    presented.extend(addresses.iter().map(IpAddr::to_string));
    let is_match = presented.iter().any(|pattern| match address {
        Some(address) => pattern.parse() == Ok(address),
        None => is_named(pattern, &name),
    });
    if is_match {
        return Ok(());
    }
    Err(CertificateError::NotValidForNameContext { expected: host.to_owned(), presented }.into())
}

/// Whether `name` matches `pattern`, in which `*.` stands for one label.
fn is_named(pattern: &str, name: &str) -> bool {
    let name = name.trim_end_matches('.');
    let pattern = pattern.trim_end_matches('.');
    match pattern.strip_prefix("*.") {
        Some(domain) => name
            .split_once('.')
            .is_some_and(|(label, rest)| !label.is_empty() && rest.eq_ignore_ascii_case(domain)),
        None => pattern.eq_ignore_ascii_case(name),
    }
}

/// A certificate's place in a chain. Only a server's common name can be a domain.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Server,
    Authority,
}

/// Checks that `issuer` may vouch for the certificate's subject, domains and addresses.
pub(super) fn check_constraints(
    certificate: &Certificate,
    issuer: &Certificate,
    role: Role,
) -> Result<(), Error> {
    let Some(constraints) = issuer.extension::<NameConstraints>()? else { return Ok(()) };
    let Names { mut domains, addresses, common } = Names::of(certificate)?;
    if domains.is_empty() && role == Role::Server {
        domains.extend(common.filter(|name| is_domain(name)));
    }
    let allows_domain = |domain: &String| {
        allows(&constraints, |base| {
            let GeneralName::DnsName(base) = base else { return None };
            Some(is_in_domain(domain, base.as_str()))
        })
    };
    let allows_address = |address: &IpAddr| {
        allows(&constraints, |base| {
            let GeneralName::IpAddress(base) = base else { return None };
            Some(is_in_network(*address, base.as_bytes()))
        })
    };
    let subject = certificate.fields.subject();
    let allows_subject = subject.is_empty()
        || allows(&constraints, |base| {
            let GeneralName::DirectoryName(base) = base else { return None };
            Some(base.iter_rdn().eq(subject.iter_rdn().take(base.len())))
        });
    if allows_subject && domains.iter().all(allows_domain) && addresses.iter().all(allows_address) {
        return Ok(());
    }
    certificate.reject(&format!("violates the name constraints of {issuer}"))
}

/// Whether a common name has the form of a domain, or of a wildcard for one.
fn is_domain(name: &str) -> bool {
    name.contains('.') && name.chars().all(|c| c.is_ascii_alphanumeric() || "_-.*".contains(c))
}

/// `contains` returns whether a subtree has the name, or `None` if it has names of another type.
fn allows(constraints: &NameConstraints, contains: impl Fn(&GeneralName) -> Option<bool>) -> bool {
    let [permitted, excluded]: [Vec<bool>; 2] =
        [&constraints.permitted_subtrees, &constraints.excluded_subtrees]
            .map(|trees| trees.iter().flatten().filter_map(|tree| contains(&tree.base)).collect());
    (permitted.is_empty() || permitted.contains(&true)) && !excluded.contains(&true)
}

fn is_in_domain(name: &str, domain: &str) -> bool {
    name.to_ascii_lowercase().strip_suffix(&domain.to_ascii_lowercase()).is_some_and(|rest| {
        rest.is_empty() || rest.ends_with('.') || domain.is_empty() || domain.starts_with('.')
    })
}

/// `network` is an address followed by a mask.
fn is_in_network(host: IpAddr, network: &[u8]) -> bool {
    use IpAddr::{V4, V6};

    let (base, mask) = network.split_at(network.len() / 2);
    match (host, address(base), address(mask)) {
        (V4(host), Some(V4(base)), Some(V4(mask))) => host & mask == base & mask,
        (V6(host), Some(V6(base)), Some(V6(mask))) => host & mask == base & mask,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::is_named;

    #[test]
    fn a_wildcard_is_one_label() {
        assert!(is_named("db.example.org", "DB.example.org."));
        assert!(is_named("db.example.org.", "db.example.org."));
        assert!(is_named("*.example.org", "db.example.org"));
        for other in ["a.db.example.org", "example.org", ".example.org", "db.example.com"] {
            assert!(!is_named("*.example.org", other), "{other}");
        }
    }
}
