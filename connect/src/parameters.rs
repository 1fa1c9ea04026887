//! Lists libpq's parameters, the environment variable of each, and whether Awa uses it.

use crate::secrecy::Secrecy;
use crate::text::{Parameters, Unusable, unusable};

/// How Awa treats a parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Treatment {
    Used,
    /// Has no effect on Awa: ignored with a warning.
    Ignored,
    /// Demands more of a connection than Awa can do: an error, unless the value demands nothing.
    Refused,
}
use Treatment::{Ignored, Refused, Used};

/// Name, environment variable or an empty text, treatment.
const PARAMETERS: &[(&str, &str, Treatment)] = &[
    ("service", "PGSERVICE", Used),
    ("servicefile", "PGSERVICEFILE", Used),
    ("host", "PGHOST", Used),
    ("hostaddr", "PGHOSTADDR", Used),
    ("port", "PGPORT", Used),
    ("dbname", "PGDATABASE", Used),
    ("user", "PGUSER", Used),
    ("password", "PGPASSWORD", Used),
    ("passfile", "PGPASSFILE", Used),
    ("channel_binding", "PGCHANNELBINDING", Used),
    ("connect_timeout", "PGCONNECT_TIMEOUT", Used),
    ("options", "PGOPTIONS", Used),
    ("application_name", "PGAPPNAME", Used),
    ("fallback_application_name", "", Used),
    ("keepalives", "", Used),
    ("keepalives_idle", "", Used),
    ("keepalives_interval", "", Used),
    ("keepalives_count", "", Used),
    ("tcp_user_timeout", "", Used),
    ("sslmode", "PGSSLMODE", Used),
    ("requiressl", "PGREQUIRESSL", Used),
    ("sslnegotiation", "PGSSLNEGOTIATION", Used),
    ("sslcert", "PGSSLCERT", Used),
    ("sslkey", "PGSSLKEY", Used),
    ("sslrootcert", "PGSSLROOTCERT", Used),
    ("sslcrl", "PGSSLCRL", Used),
    ("sslcrldir", "PGSSLCRLDIR", Used),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION", Used),
    ("target_session_attrs", "PGTARGETSESSIONATTRS", Used),
    ("load_balance_hosts", "PGLOADBALANCEHOSTS", Used),
    ("pgbouncer", "", Used),
    ("prepared_statements", "", Used),
    ("client_encoding", "PGCLIENTENCODING", Ignored),
    ("gssdelegation", "PGGSSDELEGATION", Ignored),
    ("gsslib", "PGGSSLIB", Ignored),
    ("krbsrvname", "PGKRBSRVNAME", Ignored),
    ("max_protocol_version", "PGMAXPROTOCOLVERSION", Ignored),
    ("min_protocol_version", "PGMINPROTOCOLVERSION", Ignored),
    ("replication", "", Ignored),
    ("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION", Ignored),
    ("sslcompression", "PGSSLCOMPRESSION", Ignored),
    ("sslkeylogfile", "", Ignored),
    ("sslpassword", "", Ignored),
    ("sslsni", "PGSSLSNI", Ignored),
    ("gssencmode", "PGGSSENCMODE", Refused),
    ("require_auth", "PGREQUIREAUTH", Refused),
    ("requirepeer", "PGREQUIREPEER", Refused),
    ("sslcertmode", "PGSSLCERTMODE", Refused),
];

/// Values without any effect: a parameter that is otherwise ignored or refused is accepted with them.
const ASKS_FOR_NOTHING: &[(&str, &str)] = &[
    ("client_encoding", "utf8"),
    ("client_encoding", "utf-8"),
    ("client_encoding", "auto"),
    ("gssencmode", "disable"),
    ("gssencmode", "prefer"),
    ("replication", "false"),
    ("sslcertmode", "allow"),
    ("sslcompression", "0"),
    ("sslsni", "1"),
];

/// Parameters of other clients that also occur in texts of the form `key=value`.
const OTHER_CLIENTS: &[&str] = &[
    "binary_parameters",
    "connection_limit",
    "default_query_exec_mode",
    "description_cache_capacity",
    "pool_max_conn_idle_time",
    "pool_max_conn_lifetime",
    "pool_max_conns",
    "pool_min_conns",
    "pool_timeout",
    "schema",
    "search_path",
    "socket_timeout",
    "statement_cache_capacity",
    "statement_cache_size",
];

/// Prisma's default: `sslmode` alone decides here whether a certificate is checked.
const ACCEPTS_ANYONE: (&str, &str) = ("sslaccept", "accept_invalid_certs");

/// Whether libpq or another common client has this parameter.
pub(crate) fn is_known(name: &str) -> bool {
    PARAMETERS.iter().any(|(known, _, _)| *known == name)
        || OTHER_CLIENTS.contains(&name)
        || name == ACCEPTS_ANYONE.0
}

/// Values of parameters that Awa uses. The first value that is set for a parameter stays, except within one
/// text, where the last counts.
#[derive(Default)]
pub(crate) struct Values {
    values: Vec<(&'static str, String)>,
    /// Names of parameters that were ignored.
    pub(crate) ignored: Vec<String>,
    /// Whether `requiressl=1` has precedence over `sslmode`: libpq takes them for one parameter.
    pub(crate) requires_tls: bool,
}

impl Values {
    /// The value of a parameter, unless it is empty.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.of(name).filter(|value| !value.is_empty())
    }

    /// The value of a parameter, even if it is empty.
    pub(crate) fn of(&self, name: &str) -> Option<&str> {
        self.values.iter().find(|(known, _)| *known == name).map(|(_, value)| value.as_str())
    }

    /// Adds the parameters of `given` that are not set yet.
    pub(crate) fn add(&mut self, given: Parameters) -> Result<(), Unusable> {
        let mut added = Self::default();
        let mut follows_password = false;
        for (name, value) in given.pairs {
            let (name, value) = translated(name, value);
            let secrecy = Secrecy::of(&name, follows_password || given.has_late_at);
            follows_password = name.ends_with("password") || secrecy == Secrecy::FollowsPassword;
            let shown = secrecy.shown(&name).to_owned();
            added.requires_tls = match name.as_str() {
                "requiressl" => value.starts_with('1') && self.of("sslmode").is_none(),
                "sslmode" => false,
                _ => added.requires_tls,
            };
            let known = PARAMETERS.iter().find(|(known, _, _)| *known == name);
            match known {
                Some((known, _, treatment)) => added.treat(known, value, *treatment)?,
                None if ACCEPTS_ANYONE == (&*name, &*value) => added.ignored.push(shown),
                None if name.to_lowercase().starts_with("ssl") => return refused(&shown),
                None if given.is_url || OTHER_CLIENTS.contains(&&*name) => {
                    added.ignored.push(shown)
                }
                None => return secrecy.unknown(&name),
            }
        }
        self.merge(added);
        Ok(())
    }

    /// Adds the parameters of the environment that are not set yet.
    pub(crate) fn add_variables(
        &mut self,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<(), Unusable> {
        let mut added = Self::default();
        for (name, variable_name, treatment) in PARAMETERS {
            if !variable_name.is_empty()
                && self.of(name).is_none()
                && let Some(value) = variable(variable_name)
            {
                added.treat(name, value, *treatment)?;
            }
        }
        self.merge(added);
        Ok(())
    }

    fn treat(
        &mut self,
        name: &'static str,
        value: String,
        treatment: Treatment,
    ) -> Result<(), Unusable> {
        let asks_for_nothing =
            value.is_empty() || ASKS_FOR_NOTHING.contains(&(name, value.to_lowercase().as_str()));
        match treatment {
            Used => {
                self.values.retain(|(known, _)| *known != name);
                self.values.push((name, value));
            }
            Ignored | Refused if asks_for_nothing => {}
            Ignored => self.ignored.push(name.to_owned()),
            Refused => return refused(name),
        }
        Ok(())
    }

    fn merge(&mut self, added: Self) {
        for (name, value) in added.values {
            if self.of(name).is_none() {
                self.values.push((name, value));
            }
        }
        self.ignored.extend(added.ignored);
        self.requires_tls |= added.requires_tls;
    }
}

fn refused<T>(name: &str) -> Result<T, Unusable> {
    unusable(format!(
        "`{name}` is not supported, and a connection without it could be less safe than was asked for"
    ))
}

/// Translates parameters of other clients that equal one of libpq's.
fn translated(name: String, value: String) -> (String, String) {
    let translation = match (name.as_str(), value.as_str()) {
        ("ssl", "true" | "1" | "require") => ("sslmode", "require"),
        ("ssl", "false" | "0") => ("sslmode", "disable"),
        // asyncpg's.
        ("ssl", mode @ ("disable" | "allow" | "prefer" | "verify-ca" | "verify-full")) => {
            ("sslmode", mode)
        }
        // Heroku's and node-postgres's: encrypted, without checking the certificate.
        ("sslmode" | "ssl", "no-verify") => ("sslmode", "require"),
        (_, _) => return (name, value),
    };
    (translation.0.to_owned(), translation.1.to_owned())
}
