//! A PostgreSQL server for the caller, private or not.

use std::env;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use crate::account::Account;
use crate::find::{Installation, Version, installed};
use crate::launch::{self, Launch, Launched};
use crate::supervisor::Supervisor;
use crate::{DevPgError, NEWEST_MAJOR, OLDEST_MAJOR, Options, fetch};

/// A PostgreSQL server: a private one that ends with this value, or the one that
/// `$DATABASE_URL` names.
///
/// A private server has `shared_buffers = 64MB`, `max_connections = 200`, time zone UTC, encoding
/// UTF8, locale C, autovacuum on, and PostgreSQL's own defaults otherwise: a test that needs
/// another setting sets it itself, since it would fail on the server that `$DATABASE_URL` names.
/// Unless [`Options::durable`] is set, `fsync` and `full_page_writes` are off. It trusts every user
/// who can reach its socket, and the socket's directory is closed to all but its owner: this user,
/// or for root `nobody` (and root). With [`Options::tcp`] it also trusts every user of this
/// machine, unless a `pg_hba.conf` in [`Options::files`] says otherwise.
#[derive(Debug)]
pub struct Server {
    pub(crate) url: String,
    pub(crate) private: Option<Private>,
}

#[derive(Debug)]
pub(crate) struct Private {
    pub(crate) supervisor: Supervisor,
    data_dir: PathBuf,
    uri: String,
    /// The Unix socket that it listens on.
    pub(crate) socket: PathBuf,
    pub(crate) installation: Installation,
    /// The port of 127.0.0.1 that it listens on.
    tcp_port: Option<u16>,
}

impl Server {
    /// Finds, fetches or starts a server, as described in the crate's documentation. A private
    /// server accepts connections when this returns.
    ///
    /// # Errors
    ///
    /// Any but [`DevPgError::Stop`]. No files or processes remain after an error, unless [`Options::keep`] is set.
    pub fn acquire(options: &Options) -> Result<Self, DevPgError> {
        check(options)?;
        let any_will_do = options.version.is_none() && !options.tcp && options.files.is_empty();
        if !options.ignore_database_url && any_will_do {
            match env::var("DATABASE_URL") {
                Ok(url) if !url.trim().is_empty() => return Ok(Self { url, private: None }),
                Ok(_) | Err(env::VarError::NotPresent) => {}
                Err(env::VarError::NotUnicode(_)) => return Err(DevPgError::DatabaseUrl),
            }
        }
        let version = options.version.map_or_else(version_from_env, |wanted| Ok(Some(wanted)))?;
        let options = &Options { version, ..options.clone() };
        let account = Account::of_this_process()?;
        let installation = installation(options, &account)?;
        Self::start(options, &account, installation, None)
    }

    /// Starts a private server; if `primary` is given, as its standby.
    pub(crate) fn start(
        options: &Options,
        account: &Account,
        installation: Installation,
        primary: Option<&str>,
    ) -> Result<Self, DevPgError> {
        let launch = Launch { options, account, bin: &installation.bin, primary };
        let Launched { supervisor, directory, port } = launch.start()?;
        let private = Private {
            supervisor,
            data_dir: directory.join("data"),
            uri: uri(&directory.to_string_lossy(), port),
            socket: directory.join(format!(".s.PGSQL.{port}")),
            installation,
            tcp_port: options.tcp.then_some(port),
        };
        Ok(Self { url: url(&directory.to_string_lossy(), port), private: Some(private) })
    }

    /// Returns one server for the whole process, for the tests of one binary, each of which creates
    /// its own database. Started by the first caller, with default [`Options`]; a private server is
    /// stopped and removed right after the process has ended.
    ///
    /// # Errors
    ///
    /// Those of [`Server::acquire`], the same for each caller.
    pub fn shared() -> Result<&'static Self, &'static DevPgError> {
        static SHARED: OnceLock<Result<Server, DevPgError>> = OnceLock::new();
        SHARED.get_or_init(|| Self::acquire(&Options::default())).as_ref()
    }

    /// Connection string for `tokio-postgres` and `libpq`. For a private server, as its superuser:
    /// `host=/tmp/awa-pg-... port=5432 user=postgres dbname=postgres`.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.url
    }

    /// The same as a URL, for clients that take nothing else, such as `sqlx`:
    /// `postgresql:///postgres?host=/tmp/awa-pg-...&port=5432&user=postgres`. The text of `$DATABASE_URL` is returned as it is.
    #[must_use]
    pub fn uri(&self) -> String {
        self.private.as_ref().map_or_else(|| self.url.clone(), |private| private.uri.clone())
    }

    /// The port of 127.0.0.1 that a private server listens on, if [`Options::tcp`] was set.
    #[must_use]
    pub fn port(&self) -> Option<u16> {
        self.private.as_ref().and_then(|private| private.tcp_port)
    }

    /// Connection string for TCP, if [`Options::tcp`] was set:
    /// `host=127.0.0.1 port=... user=postgres dbname=postgres`.
    #[must_use]
    pub fn tcp_url(&self) -> Option<String> {
        self.port().map(|port| url(&Ipv4Addr::LOCALHOST.to_string(), port))
    }

    /// Whether this is a private server, which the caller may treat as it likes.
    #[must_use]
    pub fn is_private(&self) -> bool {
        self.private.is_some()
    }

    /// Process id of a private server's postmaster.
    #[must_use]
    pub fn pid(&self) -> Option<u32> {
        self.private.as_ref().and_then(|private| private.supervisor.server_pid())
    }

    /// Data directory of a private server. Its log is the file `log` beside it.
    #[must_use]
    pub fn data_dir(&self) -> Option<&Path> {
        self.private.as_ref().map(|private| private.data_dir.as_path())
    }

    /// Version of a private server.
    #[must_use]
    pub fn version(&self) -> Option<Version> {
        self.private.as_ref().map(|private| private.installation.version)
    }

    /// Stops a private server and removes its directory (with [`Options::keep`], prints its path on
    /// standard error instead). Sessions are ended: fast shutdown, after 5 s immediate shutdown.
    /// Does nothing to a server that isn't private. Dropping does the same, and prints the error.
    ///
    /// # Errors
    ///
    /// [`DevPgError::Stop`] when the server or its directory may still be there.
    pub fn stop(mut self) -> Result<(), DevPgError> {
        self.private.take().map_or(Ok(()), |private| private.supervisor.stop())
    }

    /// Leaves a private server running after this process has ended. To stop it, send SIGINT to
    /// [`Server::pid`] and remove the directory that holds [`Server::data_dir`].
    ///
    /// # Errors
    ///
    /// [`DevPgError::Stop`] if its supervisor could not be reached: the server then ends with this process.
    pub fn leave_running(mut self) -> Result<(), DevPgError> {
        self.private.take().map_or(Ok(()), |private| private.supervisor.leave())
    }
}

fn check(options: &Options) -> Result<(), DevPgError> {
    if let Some(wanted) = options.version.filter(|v| !(OLDEST_MAJOR..=NEWEST_MAJOR).contains(v)) {
        return Err(DevPgError::UnsupportedVersion { wanted });
    }
    launch::check(options)
}

fn version_from_env() -> Result<Option<u32>, DevPgError> {
    let Some(text) = env::var_os("AWA_DEVPG_VERSION").filter(|text| !text.is_empty()) else {
        return Ok(None);
    };
    let text = text.to_string_lossy().into_owned();
    match text.parse() {
        Ok(major @ OLDEST_MAJOR..=NEWEST_MAJOR) => Ok(Some(major)),
        Ok(_) | Err(_) => Err(DevPgError::VersionVariable { text }),
    }
}

/// Finds or fetches the programs of a server.
pub(crate) fn installation(
    options: &Options,
    account: &Account,
) -> Result<Installation, DevPgError> {
    let mut tried = Vec::new();
    if options.ignore_installed {
        tried.push("installed servers: not looked for, as asked".to_owned());
    } else if let Some(found) = installed(options.version, account, &mut tried) {
        return Ok(found);
    }
    if let Some(found) = fetch::cached(options, account, &mut tried) {
        return Ok(found);
    }
    if options.offline {
        tried.push("download: not tried, as asked".to_owned());
    } else if let Some(found) = fetch::fetched(options, account, &mut tried) {
        return Ok(found);
    }
    Err(DevPgError::NothingFound { wanted: options.version, tried })
}

/// Connection string for a private server.
pub(crate) fn url(host: &str, port: u16) -> String {
    format!("host={} port={port} user=postgres dbname=postgres", quote(host))
}

/// URL for a private server, whose socket is in `directory`.
fn uri(directory: &str, port: u16) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/._-~".contains(&byte);
    let escaped = directory.bytes().map(|byte| {
        if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") }
    });
    let host: String = escaped.collect();
    format!("postgresql:///postgres?host={host}&port={port}&user=postgres")
}

/// A value in a connection string of keywords and values.
fn quote(value: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._-+@%:".contains(c);
    if !value.is_empty() && value.chars().all(is_plain) {
        return value.to_owned();
    }
    format!("'{}'", value.replace('\\', "\\\\").replace('\'', "\\'"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_that_need_it_are_quoted() {
        assert_eq!(quote("/tmp/awa-pg-0"), "/tmp/awa-pg-0");
        assert_eq!(quote("/tmp/my dir"), "'/tmp/my dir'");
        assert_eq!(quote(r"/tmp/it's\x"), r"'/tmp/it\'s\\x'");
        assert_eq!(quote(""), "''");
    }

    #[test]
    fn a_url_escapes_what_would_end_its_host() {
        let expected = "postgresql:///postgres?host=/tmp/my%20dir%26co&port=5432&user=postgres";
        assert_eq!(uri("/tmp/my dir&co", 5432), expected);
    }
}
