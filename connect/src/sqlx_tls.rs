//! Reports where a sqlx pool protects its connections less than `psql` would with the same settings.
//!
//! sqlx opens those connections, so Awa can't apply its own rules to them. sqlx itself warns of the parameters that it ignores in a
//! URL, but not of environment variables and default files.

use std::net::IpAddr;

use crate::environment::{Environment, Process, user_file};
use crate::warning::warn;

/// Variables that sqlx ignores, each with the value that makes `psql` stricter. `None` stands for any value.
const IGNORED: [(&str, Option<&str>); 8] = [
    ("PGCHANNELBINDING", Some("require")),
    ("PGGSSENCMODE", Some("require")),
    ("PGREQUIREAUTH", None),
    ("PGREQUIRESSL", Some("1")),
    ("PGSERVICE", None),
    ("PGSSLCRL", None),
    ("PGSSLCRLDIR", None),
    ("PGSSLMINPROTOCOLVERSION", Some("TLSv1.3")),
];

/// The TLS settings of a sqlx pool that connects over TCP. Intended for `awa-sqlx`.
#[derive(Clone, Copy, Debug)]
pub struct SqlxTls<'a> {
    host: &'a str,
    sslmode: &'a str,
    sslrootcert: Option<&'a str>,
    has_tls: bool,
}

impl<'a> SqlxTls<'a> {
    /// `has_tls` is whether sqlx was built with one of its TLS features.
    #[must_use]
    pub const fn new(
        host: &'a str,
        sslmode: &'a str,
        sslrootcert: Option<&'a str>,
        has_tls: bool,
    ) -> Self {
        Self { host, sslmode, sslrootcert, has_tls }
    }

    /// Logs each difference from `psql`.
    pub fn report(self) {
        for weakness in self.weaknesses(&Process) {
            warn(&format!("the sqlx pool for {:?} {weakness}", self.host));
        }
        // This is sqlx's strictest mode, so no setting could silence a warning.
        if self.sslmode == "verify-full" && self.has_roots(&Process) {
            tracing::info!(
                host = self.host,
                "unlike psql, the sqlx pool also trusts public certificate authorities"
            );
        }
    }

    fn weaknesses(self, environment: &dyn Environment) -> Vec<String> {
        let has_roots = self.has_roots(environment);
        let of_mode = match self.sslmode {
            "prefer" if !self.has_tls && !self.is_loopback() => Some(
                "connects without TLS, because sqlx was built without a TLS feature; enable one, or set \
                 `sslmode=disable` to accept this",
            ),
            "require" if has_roots => Some(
                "does not verify the server's certificate, although psql would use your root certificates; set \
                 `sslmode=verify-full` and `sslrootcert`",
            ),
            "verify-ca" => Some(
                "may accept a certificate for any host from any public authority; set `sslmode=verify-full`",
            ),
            _ => None,
        };
        let mut found = Vec::from_iter(of_mode.map(str::to_owned));
        let mut ignores = |what: &str| {
            found
                .push(format!("ignores {what}, so its connections may be less secure than psql's"));
        };
        if has_roots && self.sslmode != "disable" && has_default_file(environment, "root.crl") {
            ignores("the revocation list root.crl");
        }
        // sqlx falls back to `prefer` if the variable is misspelt.
        let wanted = environment.variable("PGSSLMODE").unwrap_or_default().to_lowercase();
        if self.sslmode == "prefer" && !["", "disable", "allow", "prefer"].contains(&&*wanted) {
            ignores("PGSSLMODE");
        }
        for (name, strict) in IGNORED {
            let value = environment.variable(name).unwrap_or_default();
            if strict.map_or(!value.is_empty(), |strict| value.eq_ignore_ascii_case(strict)) {
                ignores(name);
            }
        }
        found
    }

    fn has_roots(self, environment: &dyn Environment) -> bool {
        self.sslrootcert.is_some() || has_default_file(environment, "root.crt")
    }

    fn is_loopback(self) -> bool {
        let address = self.host.trim_matches(['[', ']']).parse::<IpAddr>();
        self.host == "localhost" || address.is_ok_and(|address| address.is_loopback())
    }
}

fn has_default_file(environment: &dyn Environment, name: &str) -> bool {
    let path = user_file(environment, &format!(".postgresql/{name}"), name);
    path.is_some_and(|path| environment.exists(&path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::tests::{Made, files, variables};

    #[test]
    fn each_weakness_is_reported_and_sound_settings_are_not() {
        let none = Made::default;
        let file = |path| files([(path, (0o600, ""))]);
        let pool = |sslmode, roots| SqlxTls::new("db", sslmode, roots, true);
        let plain = |host, sslmode| SqlxTls::new(host, sslmode, None, false);
        let strictest = pool("verify-full", Some("ca.crt"));
        for (pool, environment, expected) in [
            (plain("db", "prefer"), none(), Some("without TLS")),
            (plain("db", "disable"), none(), None),
            (plain("localhost", "prefer"), none(), None),
            (plain("[::1]", "prefer"), none(), None),
            (pool("prefer", None), none(), None),
            (pool("require", None), none(), None),
            (pool("require", Some("ca.crt")), none(), Some("does not verify")),
            (
                pool("require", None),
                file("/home/ada/.postgresql/root.crt"),
                Some("does not verify"),
            ),
            (pool("verify-ca", Some("ca.crt")), none(), Some("any public authority")),
            (pool("prefer", None), variables([("PGSSLMODE", "verify_full")]), Some("PGSSLMODE")),
            (strictest, none(), None),
            (strictest, file("/home/ada/.postgresql/root.crl"), Some("root.crl")),
            (strictest, variables([("PGSSLCRL", "all.crl")]), Some("PGSSLCRL")),
            (strictest, variables([("PGSSLCRL", "")]), None),
            (strictest, variables([("PGCHANNELBINDING", "require")]), Some("PGCHANNELBINDING")),
            (strictest, variables([("PGCHANNELBINDING", "prefer")]), None),
        ] {
            match (&pool.weaknesses(&environment)[..], expected) {
                ([], None) => {}
                ([found], Some(words)) if found.contains(words) => {}
                (found, _) => panic!("{pool:?}: expected {expected:?}, found {found:?}"),
            }
        }
    }
}
