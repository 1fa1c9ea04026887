//! Reads connection settings from a connection string, a service, the environment and defaults, in
//! this order, like libpq.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use tokio_postgres::Config;
use tokio_postgres::config::{ChannelBinding, SslNegotiation};

use crate::environment::{Environment, service};
use crate::parameters::Values;
use crate::passwords::{Login, Passwords};
use crate::text::{Parameters, Unusable, excerpt, parameters, unusable};

pub(crate) const DEFAULT_PORT: u16 = 5432;

/// Settings for connecting to a database. Not `Debug`, like all types here that hold passwords.
pub(crate) struct Settings {
    /// All that is the same for each server.
    pub(crate) common: Config,
    pub(crate) servers: Vec<Server>,
    pub(crate) wanted: Wanted,
    /// Whether the servers are tried in random order.
    pub(crate) is_balanced: bool,
    pub(crate) encryption: Encryption,
    pub(crate) behind_pooler: bool,
    pub(crate) prepared_statements: bool,
    /// Names of parameters that have no effect here.
    pub(crate) ignored: Vec<String>,
}

/// A server that may be connected to.
#[derive(Hash)]
pub(crate) struct Server {
    pub(crate) endpoint: Endpoint,
    pub(crate) port: u16,
    /// The passwords to try on this server, from the password file.
    pub(crate) passwords: Vec<Vec<u8>>,
}

#[derive(Hash)]
pub(crate) enum Endpoint {
    /// A Unix socket in one of the usual directories; if there is none, localhost.
    Default,
    /// A directory that holds a Unix socket.
    Socket(PathBuf),
    /// A host name or address, and the address if it need not be looked up.
    Tcp { name: String, address: Option<IpAddr> },
}

/// The kind of server wanted (`target_session_attrs`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wanted {
    Any,
    ReadWrite,
    ReadOnly,
    Primary,
    Standby,
    PreferStandby,
}

/// `sslmode`, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SslMode {
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

/// Encryption of connections over TCP. File names are as given.
#[derive(Clone, Debug)]
#[cfg_attr(not(feature = "tls"), expect(dead_code, reason = "only TLS reads all of it"))]
pub(crate) struct Encryption {
    pub(crate) mode: SslMode,
    pub(crate) is_direct: bool,
    /// Whether TLS 1.2 is refused.
    pub(crate) only_tls13: bool,
    pub(crate) root_certificates: Option<String>,
    pub(crate) certificate: Option<String>,
    pub(crate) key: Option<String>,
    pub(crate) revocation_file: Option<String>,
    pub(crate) revocation_directory: Option<String>,
    pub(crate) wants_channel_binding: bool,
}

impl Encryption {
    /// Whether `sslcrl` or `sslcrldir` is set.
    pub(crate) fn names_revocations(&self) -> bool {
        self.revocation_file.is_some() || self.revocation_directory.is_some()
    }

    /// Whether to connect without TLS if it can't be set up.
    pub(crate) fn is_optional(&self) -> bool {
        self.mode == SslMode::Disable || (self.mode < SslMode::Require && !self.names_revocations())
    }
}

impl Settings {
    /// Reads `text`, and parameters that it doesn't set from the environment.
    pub(crate) fn read(text: &str, environment: &dyn Environment) -> Result<Self, Unusable> {
        let mut values = Values::default();
        values.add(parameters(text)?)?;
        let variable = |name: &str| environment.variable(name);
        let service_name = values.get("service").map(str::to_owned);
        if let Some(name) = service_name.or_else(|| variable("PGSERVICE").filter(|n| !n.is_empty()))
        {
            let file = values.get("servicefile").map(str::to_owned);
            let file = file.or_else(|| variable("PGSERVICEFILE").filter(|f| !f.is_empty()));
            let pairs = service(environment, &name, file.as_deref())?;
            values.add(Parameters::of_keywords(pairs))?;
        }
        values.add_variables(variable)?;
        let mut servers = servers(&values, environment)?;
        let common = common(&values, environment)?;
        if common.get_password().is_none() {
            find_passwords(&mut servers, &common, &values, environment);
        }
        Ok(Self {
            wanted: wanted(&values, servers.len())?,
            is_balanced: one_of(
                &values,
                "load_balance_hosts",
                false,
                &[("disable", false), ("random", true)],
            )?,
            encryption: encryption(&values)?,
            behind_pooler: one_of(&values, "pgbouncer", false, BOOLEANS)?,
            prepared_statements: one_of(&values, "prepared_statements", false, BOOLEANS)?,
            ignored: std::mem::take(&mut values.ignored),
            common,
            servers,
        })
    }

    /// The parameters that have no effect, for a warning.
    pub(crate) fn ignored_names(&self) -> String {
        excerpt(self.ignored.join(", "))
    }
}

const BOOLEANS: &[(&str, bool)] = &[("true", true), ("1", true), ("false", false), ("0", false)];

/// The value of a parameter that allows only a few values.
fn one_of<T: Copy>(
    values: &Values,
    name: &str,
    default: T,
    choices: &[(&str, T)],
) -> Result<T, Unusable> {
    let Some(given) = values.get(name) else { return Ok(default) };
    match choices.iter().find(|(choice, _)| *choice == given) {
        Some((_, value)) => Ok(*value),
        None => {
            let choices: Vec<_> = choices.iter().map(|(choice, _)| *choice).collect();
            unusable(format!("`{name}` must be one of {}", choices.join(", ")))
        }
    }
}

/// The value of a parameter that is a number. 0 and less mean the default, as in libpq.
fn number<T: FromStr>(values: &Values, name: &str) -> Result<Option<T>, Unusable> {
    let Some(given) = values.get(name) else { return Ok(None) };
    let given = given.trim();
    if given.parse::<i64>().is_ok_and(|number| number <= 0) {
        return Ok(None);
    }
    given
        .parse()
        .map(Some)
        .or_else(|_| unusable(format!("`{name}` must be a whole number, at most 4294967295")))
}

fn seconds(values: &Values, name: &str) -> Result<Option<Duration>, Unusable> {
    Ok(number::<u32>(values, name)?.map(|seconds| Duration::from_secs(seconds.into())))
}

/// Everything but the servers.
fn common(values: &Values, environment: &dyn Environment) -> Result<Config, Unusable> {
    let mut config = Config::new();
    let Some(user) = values.get("user").map(str::to_owned).or_else(|| environment.user()) else {
        return unusable("there is no `user`, and this process's account has no name");
    };
    config.dbname(values.get("dbname").unwrap_or(&user)).user(user);
    if let Some(password) = values.get("password") {
        config.password(password);
    }
    if let Some(options) = values.get("options") {
        config.options(options);
    }
    let name = values.get("application_name").or_else(|| values.get("fallback_application_name"));
    config.application_name(name.unwrap_or("awa"));
    config.channel_binding(one_of(
        values,
        "channel_binding",
        ChannelBinding::Prefer,
        &[
            ("disable", ChannelBinding::Disable),
            ("prefer", ChannelBinding::Prefer),
            ("require", ChannelBinding::Require),
        ],
    )?);
    if let Some(limit) = seconds(values, "connect_timeout")? {
        config.connect_timeout(limit);
    }
    config.keepalives(one_of(values, "keepalives", true, &[("1", true), ("0", false)])?);
    if let Some(idle) = seconds(values, "keepalives_idle")? {
        config.keepalives_idle(idle);
    }
    if let Some(interval) = seconds(values, "keepalives_interval")? {
        config.keepalives_interval(interval);
    }
    if let Some(count) = number(values, "keepalives_count")? {
        config.keepalives_retries(count);
    }
    match number::<u32>(values, "tcp_user_timeout")? {
        Some(ms) => config.tcp_user_timeout(Duration::from_millis(ms.into())),
        // Set explicitly to the system's default.
        None if values.get("tcp_user_timeout").is_some() => config.tcp_user_timeout(Duration::ZERO),
        None => &mut config,
    };
    Ok(config)
}

fn servers(values: &Values, environment: &dyn Environment) -> Result<Vec<Server>, Unusable> {
    let list = |name| values.get(name).map_or(Vec::new(), |text| text.split(',').collect());
    let (hosts, addresses, ports) = (list("host"), list("hostaddr"), list("port"));
    let count = hosts.len().max(addresses.len()).max(1);
    if !hosts.is_empty() && !addresses.is_empty() && hosts.len() != addresses.len() {
        return unusable(format!(
            "{} `host` and {} `hostaddr` values: set one address per host",
            hosts.len(),
            addresses.len()
        ));
    }
    if ports.len() > 1 && ports.len() != count {
        return unusable(format!(
            "{} `port` for {count} `host` values: set one port, or one per host",
            ports.len()
        ));
    }
    let ports: Vec<_> = ports.into_iter().map(port).collect::<Result<_, _>>()?;
    let server = |at: usize| {
        let port = ports.get(at).or(ports.first()).copied().unwrap_or(DEFAULT_PORT);
        let host = hosts.get(at).copied().unwrap_or("");
        let endpoint = match addresses.get(at).copied().unwrap_or("") {
            "" if host.is_empty() => Endpoint::Default,
            "" if Path::new(host).has_root() => {
                if environment.is_windows() {
                    return unusable(
                        "a `host` is the directory of a Unix socket, which Awa does not support on \
                         Windows: use a host name or an IP address",
                    );
                }
                Endpoint::Socket(host.into())
            }
            "" => Endpoint::Tcp { name: host.to_owned(), address: host.parse().ok() },
            given => match given.parse() {
                Ok(address) => {
                    let name = if host.is_empty() { given } else { host };
                    Endpoint::Tcp { name: name.to_owned(), address: Some(address) }
                }
                Err(_) => return unusable("each `hostaddr` must be an IP address"),
            },
        };
        Ok(Server { endpoint, port, passwords: Vec::new() })
    };
    (0..count).map(server).collect()
}

fn port(text: &str) -> Result<u16, Unusable> {
    let port = match text.trim() {
        "" => Some(DEFAULT_PORT),
        port => port.parse().ok().filter(|port| *port > 0),
    };
    port.ok_or_else(|| "each `port` must be a number from 1 to 65535".into())
}

/// Looks the servers up in the password file.
fn find_passwords(
    servers: &mut [Server],
    common: &Config,
    values: &Values,
    environment: &dyn Environment,
) {
    let passwords = Passwords::read(environment, values.get("passfile"));
    let dbname = common.get_dbname().unwrap_or_default();
    let user = common.get_user().unwrap_or_default();
    for server in servers {
        let hosts = match &server.endpoint {
            Endpoint::Default => vec!["localhost"],
            Endpoint::Socket(directory) => {
                let mut hosts = Vec::from_iter(directory.to_str());
                // Each build of libpq calls one of these directories `localhost`.
                if SOCKET_DIRECTORIES.iter().any(|known| directory == Path::new(known)) {
                    hosts.push("localhost");
                }
                hosts
            }
            Endpoint::Tcp { name, .. } => vec![name.as_str()],
        };
        server.passwords =
            passwords.find(&Login { hosts: &hosts, port: server.port, dbname, user });
    }
}

/// Directories in which packages put a server's socket.
pub(crate) const SOCKET_DIRECTORIES: &[&str] =
    if cfg!(unix) { &["/var/run/postgresql", "/run/postgresql", "/tmp"] } else { &[] };

/// With several servers, one that takes writes is wanted by default: a queue writes.
fn wanted(values: &Values, servers: usize) -> Result<Wanted, Unusable> {
    let default = if servers > 1 { Wanted::ReadWrite } else { Wanted::Any };
    let choices = [
        ("any", Wanted::Any),
        ("read-write", Wanted::ReadWrite),
        ("read-only", Wanted::ReadOnly),
        ("primary", Wanted::Primary),
        ("standby", Wanted::Standby),
        ("prefer-standby", Wanted::PreferStandby),
    ];
    one_of(values, "target_session_attrs", default, &choices)
}

fn encryption(values: &Values) -> Result<Encryption, Unusable> {
    let trusts_system = values.get("sslrootcert") == Some("system");
    let default = if trusts_system {
        SslMode::VerifyFull
    } else if values.get("requiressl").is_some_and(|value| value.starts_with('1')) {
        SslMode::Require
    } else {
        SslMode::Prefer
    };
    let modes = [
        ("disable", SslMode::Disable),
        ("allow", SslMode::Allow),
        ("prefer", SslMode::Prefer),
        ("require", SslMode::Require),
        ("verify-ca", SslMode::VerifyCa),
        ("verify-full", SslMode::VerifyFull),
    ];
    let mut mode = one_of(values, "sslmode", default, &modes)?;
    if values.requires_tls {
        mode = mode.max(SslMode::Require);
    }
    // An empty value often comes from an unset variable in a template, and the default may be less safe. libpq rejects it too.
    for name in ["sslmode", "channel_binding"] {
        if values.of(name) == Some("") {
            return unusable(format!("`{name}` is empty: set a value, or remove the parameter"));
        }
    }
    if trusts_system && mode != SslMode::VerifyFull {
        return unusable("`sslrootcert=system` needs `sslmode=verify-full`");
    }
    let negotiations = [("postgres", SslNegotiation::Postgres), ("direct", SslNegotiation::Direct)];
    let negotiation = one_of(values, "sslnegotiation", SslNegotiation::Postgres, &negotiations)?;
    let is_direct = negotiation == SslNegotiation::Direct;
    if is_direct && mode < SslMode::Require {
        return unusable("`sslnegotiation=direct` needs `sslmode=require` or a stronger one");
    }
    let versions = [("TLSv1", false), ("TLSv1.1", false), ("TLSv1.2", false), ("TLSv1.3", true)];
    let file = |name| values.get(name).map(str::to_owned);
    Ok(Encryption {
        mode,
        is_direct,
        only_tls13: one_of(values, "ssl_min_protocol_version", false, &versions)?,
        root_certificates: file("sslrootcert"),
        certificate: file("sslcert"),
        key: file("sslkey"),
        revocation_file: file("sslcrl"),
        revocation_directory: file("sslcrldir"),
        wants_channel_binding: values.get("channel_binding") != Some("disable"),
    })
}

#[cfg(test)]
pub(crate) mod tests;
