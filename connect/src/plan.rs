//! Plans a connection: the servers to try, and the configuration for each.

use std::fmt;
use std::future::Future;
use std::hash::{BuildHasher as _, Hash, RandomState};
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;
use tokio_postgres::config::{Host, SslMode, SslNegotiation, TargetSessionAttrs};
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::{Config, NoTls};

use crate::environment::Environment;
use crate::failure::{Problem, Reason, Tried};
use crate::link::Opened;
use crate::settings::{self, Endpoint, SOCKET_DIRECTORIES, Server, Settings, Wanted};
use crate::stream::Stream;
use crate::text::{Unusable, unusable};

/// Time limit of one attempt on one address, unless `connect_timeout` is set.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// TCP's limits, unless they are set: a vanished peer is noticed in about 10 s.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(5);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);
const KEEPALIVE_RETRIES: u32 = 3;
const TCP_USER_TIMEOUT: Duration = Duration::from_secs(10);
/// tokio-postgres's default, which can't be told from the same value set by a caller.
const LIBRARY_KEEPALIVE_IDLE: Duration = Duration::from_secs(2 * 60 * 60);

type Dialing = Pin<Box<dyn Future<Output = Result<Opened, Reason>> + Send>>;
/// Connects to the one server of a configuration; hides which TLS is used.
pub(crate) type Dial = Arc<dyn Fn(Config) -> Dialing + Send + Sync>;

/// Connects over `tls`.
pub(crate) fn dial<T>(tls: T) -> Dial
where
    T: MakeTlsConnect<Stream> + Clone + Send + Sync + 'static,
    T::Stream: Send + 'static,
    T::TlsConnect: Send,
    <T::TlsConnect as TlsConnect<Stream>>::Future: Send,
{
    Arc::new(move |config| {
        let mut tls = tls.clone();
        Box::pin(async move {
            let stream = Stream::open(&config).await.map_err(Reason::Socket)?;
            let traffic = stream.traffic();
            // The name that a certificate is checked for.
            let name = match config.get_hosts().first() {
                Some(Host::Tcp(name)) => name.as_str(),
                _ => "",
            };
            let session = tls.make_tls_connect(name).map_err(|e| Reason::Tls(e.into()))?;
            let connected = config.connect_raw(stream, session).await;
            let (client, connection) = connected.map_err(|e| Reason::Postgres(e.into()))?;
            Ok(Opened::start(client, connection, traffic))
        })
    })
}

/// Everything needed to make one connection.
pub(crate) struct Plan {
    /// All that is the same for each server.
    pub(crate) common: Config,
    pub(crate) servers: Vec<Server>,
    pub(crate) wanted: Wanted,
    /// Limit of one attempt on one address.
    pub(crate) limit: Duration,
    pub(crate) dial: Dial,
    /// Whether `sslmode` prefers TLS, which this build lacks.
    lacks_preferred_tls: bool,
    is_balanced: bool,
    /// TLS modes, tried in turn over TCP while the server refuses.
    modes: Vec<SslMode>,
}

/// One address of a server.
pub(crate) struct Target {
    pub(crate) name: String,
    pub(crate) config: Config,
    pub(crate) modes: Vec<SslMode>,
}

impl Plan {
    pub(crate) fn of_settings(
        settings: Settings,
        environment: &dyn Environment,
    ) -> Result<Self, Unusable> {
        let Settings { mut common, servers, wanted, is_balanced, encryption, .. } = settings;
        if encryption.is_direct {
            common.ssl_negotiation(SslNegotiation::Direct);
        }
        let is_local = servers.iter().all(|server| matches!(server.endpoint, Endpoint::Socket(_)));
        let (modes, dial) = if is_local {
            (vec![SslMode::Disable], dial(NoTls))
        } else {
            encrypted(&encryption, environment)?
        };
        let (common, limit) = without_servers(&common);
        let lacks_preferred_tls =
            cfg!(not(feature = "tls")) && encryption.mode == settings::SslMode::Prefer;
        Ok(Self { common, servers, wanted, limit, dial, lacks_preferred_tls, is_balanced, modes })
    }

    /// Uses a caller's own configuration and TLS.
    pub(crate) fn of_config(config: &Config, dial: Dial) -> Result<Self, Unusable> {
        let (hosts, addresses) = (config.get_hosts(), config.get_hostaddrs());
        let ports = config.get_ports();
        let count = hosts.len().max(addresses.len()).max(1);
        if !hosts.is_empty() && !addresses.is_empty() && hosts.len() != addresses.len() {
            return unusable(format!(
                "there are {} hosts and {} addresses: set one address per host",
                hosts.len(),
                addresses.len()
            ));
        }
        if ports.len() > 1 && ports.len() != count {
            return unusable(format!(
                "there are {} ports for {count} hosts: set one port, or one per host",
                ports.len()
            ));
        }
        let server = |at: usize| {
            let address = addresses.get(at).copied();
            let endpoint = match (hosts.get(at), address) {
                (Some(Host::Tcp(name)), _) => {
                    Endpoint::Tcp { name: name.clone(), address: address.or(name.parse().ok()) }
                }
                #[cfg(unix)]
                (Some(Host::Unix(directory)), None) => Endpoint::Socket(directory.clone()),
                (_, Some(address)) => {
                    Endpoint::Tcp { name: address.to_string(), address: Some(address) }
                }
                (None, None) => Endpoint::Default,
            };
            let port = ports.get(at).or(ports.first()).copied();
            Server { endpoint, port: port.unwrap_or(settings::DEFAULT_PORT), passwords: Vec::new() }
        };
        let servers: Vec<_> = (0..count).map(server).collect();
        let wanted = match config.get_target_session_attrs() {
            TargetSessionAttrs::ReadOnly => Wanted::ReadOnly,
            TargetSessionAttrs::ReadWrite => Wanted::ReadWrite,
            // Any, which is also the default.
            _ if count > 1 => Wanted::ReadWrite,
            _ => Wanted::Any,
        };
        let is_balanced =
            config.get_load_balance_hosts() == tokio_postgres::config::LoadBalanceHosts::Random;
        let (common, limit) = without_servers(config);
        let modes = vec![config.get_ssl_mode()];
        Ok(Self {
            common,
            servers,
            wanted,
            limit,
            dial,
            lacks_preferred_tls: false,
            is_balanced,
            modes,
        })
    }

    /// The error of a failed password callback.
    pub(crate) fn without_password(&self, problem: Problem) -> Tried {
        let servers: Vec<_> = self.servers.iter().map(ToString::to_string).collect();
        Tried(vec![(servers.join(", "), Reason::Password(problem))])
    }

    /// The servers in the order of attempts: random if load is balanced, else the one that answered last comes first.
    pub(crate) fn in_order(&self, last: Option<&str>) -> Vec<&Server> {
        let mut servers = self.ordered(self.servers.iter());
        if let Some(last) = last.filter(|_| !self.is_balanced) {
            servers.sort_by_key(|server| server.to_string() != last);
        }
        servers
    }

    fn ordered<T: Hash>(&self, items: impl Iterator<Item = T>) -> Vec<T> {
        let mut items: Vec<_> = items.collect();
        if self.is_balanced {
            // Keyed by random bits of the operating system.
            let random = RandomState::new();
            items.sort_by_cached_key(|item| random.hash_one(item));
        }
        items
    }

    /// Finds the addresses of a server.
    pub(crate) async fn targets(&self, server: &Server) -> Result<Vec<Target>, Reason> {
        let port = server.port;
        let mut config = self.common.clone();
        config.port(port);
        let (name, address) = match &server.endpoint {
            Endpoint::Socket(directory) => return Ok(vec![self.socket(config, directory, port)]),
            Endpoint::Default => {
                let directories = SOCKET_DIRECTORIES.iter().map(Path::new);
                match directories.into_iter().find(|dir| socket_path(dir, port).exists()) {
                    Some(directory) => return Ok(vec![self.socket(config, directory, port)]),
                    None => ("localhost", None),
                }
            }
            Endpoint::Tcp { name, address } => (name.as_str(), *address),
        };
        let target = |address: IpAddr| {
            let mut config = config.clone();
            config.host(name).hostaddr(address);
            let place = SocketAddr::from((address, port));
            let is_address = name.parse::<IpAddr>() == Ok(address);
            let name =
                if is_address { place.to_string() } else { format!("{name}:{port} ({address})") };
            // Many local servers offer TLS, but their traffic doesn't leave the machine.
            let is_exempt = self.lacks_preferred_tls && address.is_loopback();
            let modes = if is_exempt { vec![SslMode::Disable] } else { self.modes.clone() };
            Target { name, config, modes }
        };
        if let Some(address) = address {
            return Ok(vec![target(address)]);
        }
        let found = match timeout(self.limit, tokio::net::lookup_host((name, port))).await {
            Ok(Ok(found)) => self.ordered(found),
            Ok(Err(error)) => return Err(Reason::Name(error)),
            Err(_) => return Err(Reason::Silent(self.limit)),
        };
        if found.is_empty() {
            return Err(Reason::Name(std::io::ErrorKind::NotFound.into()));
        }
        Ok(found.into_iter().map(|found| target(found.ip())).collect())
    }

    /// PostgreSQL has no TLS on Unix sockets.
    #[cfg_attr(not(unix), expect(unused_mut, reason = "sockets are rejected with the settings"))]
    fn socket(&self, mut config: Config, directory: &Path, port: u16) -> Target {
        #[cfg(unix)]
        config.host_path(directory);
        let name = socket_path(directory, port).display().to_string();
        Target { name, config, modes: vec![SslMode::Disable] }
    }
}

pub(crate) fn socket_path(directory: &Path, port: u16) -> std::path::PathBuf {
    directory.join(format!(".s.PGSQL.{port}"))
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let port = self.port;
        match &self.endpoint {
            Endpoint::Default => write!(f, "localhost:{port}"),
            Endpoint::Socket(directory) => socket_path(directory, port).display().fmt(f),
            Endpoint::Tcp { name, .. } => write!(f, "{name}:{port}"),
        }
    }
}

/// The modes that `sslmode` allows, in order, and TLS.
#[cfg(feature = "tls")]
fn encrypted(
    encryption: &settings::Encryption,
    environment: &dyn Environment,
) -> Result<(Vec<SslMode>, Dial), Unusable> {
    let modes = match encryption.mode {
        settings::SslMode::Disable => return Ok((vec![SslMode::Disable], dial(NoTls))),
        settings::SslMode::Allow => vec![SslMode::Disable, SslMode::Require],
        settings::SslMode::Prefer => vec![SslMode::Prefer, SslMode::Disable],
        settings::SslMode::Require
        | settings::SslMode::VerifyCa
        | settings::SslMode::VerifyFull => vec![SslMode::Require],
    };
    match crate::tls::connector(encryption, environment) {
        Ok(tls) => Ok((modes, dial(tls))),
        Err(Unusable(problem)) if encryption.is_optional() => {
            tracing::warn!(problem, "connecting without TLS, which `sslmode` allows");
            Ok((vec![SslMode::Disable], dial(NoTls)))
        }
        Err(unusable) => Err(unusable),
    }
}

/// As above, for a build without TLS.
#[cfg(not(feature = "tls"))]
fn encrypted(
    encryption: &settings::Encryption,
    _environment: &dyn Environment,
) -> Result<(Vec<SslMode>, Dial), Unusable> {
    if encryption.is_optional() {
        let is_preferred = encryption.mode == settings::SslMode::Prefer;
        let mode = if is_preferred { SslMode::Prefer } else { SslMode::Disable };
        return Ok((vec![mode], dial(crate::no_tls::MissingTls)));
    }
    let setting = if encryption.names_revocations() { "a revocation list" } else { "`sslmode`" };
    unusable(format!(
        "{setting} asks for TLS, which this program was built without: build it with Awa's Cargo \
         feature `tls`"
    ))
}

/// Copies a configuration without hosts, addresses and ports, which can't be removed from a
/// [`Config`], and without settings that [`Plan`] handles itself. Limits at their defaults become
/// shorter. Also returns the limit of an attempt: tokio-postgres's own `connect_timeout` covers only
/// the TCP connection and gets the same value.
fn without_servers(config: &Config) -> (Config, Duration) {
    let limit = config.get_connect_timeout().copied().filter(|limit| !limit.is_zero());
    let limit = limit.unwrap_or(CONNECT_TIMEOUT);
    let idle = config.get_keepalives_idle();
    let mut copy = Config::new();
    copy.ssl_negotiation(config.get_ssl_negotiation())
        .channel_binding(config.get_channel_binding())
        .connect_timeout(limit)
        .keepalives(config.get_keepalives())
        .keepalives_idle(if idle == LIBRARY_KEEPALIVE_IDLE { KEEPALIVE_IDLE } else { idle })
        .keepalives_interval(config.get_keepalives_interval().unwrap_or(KEEPALIVE_INTERVAL))
        .keepalives_retries(config.get_keepalives_retries().unwrap_or(KEEPALIVE_RETRIES))
        .tcp_user_timeout(config.get_tcp_user_timeout().copied().unwrap_or(TCP_USER_TIMEOUT));
    if let Some(user) = config.get_user() {
        copy.user(user);
    }
    if let Some(password) = config.get_password() {
        copy.password(password);
    }
    if let Some(dbname) = config.get_dbname() {
        copy.dbname(dbname);
    }
    if let Some(options) = config.get_options() {
        copy.options(options);
    }
    if let Some(name) = config.get_application_name() {
        copy.application_name(name);
    }
    (copy, limit)
}
