//! Runs PgBouncer in front of a private server, for tests of a client behind a pooler.

use std::env;
use std::io::Read;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use crate::account::Account;
use crate::session::Session;
use crate::{DevPgError, Server, random_name};

const SCRIPT: &str = include_str!("pgbouncer.sh");
const SHELL: &str = "/bin/sh";
/// Searches the same directories as the script.
const VERSION: &str = "PATH=$PATH:/usr/sbin:/usr/local/sbin:/sbin; pgbouncer --version";
/// Lists state left on a server connection, as one text of lines. Leaves out what PgBouncer itself manages,
/// and the isolation level, which every transaction resets.
const LEFTOVERS: &str = "
    select string_agg(l.what, chr(10)) from (
        select 'statement ' || name || ': ' || statement from pg_prepared_statements
         where not starts_with(name, 'PGBOUNCER_')
        union all
        select 'setting ' || name || ' = ' || setting from pg_settings
         where source = 'session' and lower(name) not in ('client_encoding', 'datestyle', 'intervalstyle',
               'timezone', 'standard_conforming_strings', 'application_name', 'transaction_isolation')
        union all
        select 'lock ' || classid || ' ' || objid from pg_locks
         where locktype = 'advisory' and pid = pg_backend_pid()
        union all
        select 'channel ' || c from pg_listening_channels() c) l (what)";
/// Time limit for an answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(60);
/// Pause between two checks whether PgBouncer listens.
const PAUSE: Duration = Duration::from_millis(5);
/// Part of the socket's name: PgBouncer listens on no port.
const PORT: u16 = 6432;
/// Server connections of a shared pooler per database: few, so that clients really share them.
const SHARED_POOL_SIZE: u32 = 4;

/// A PgBouncer in transaction mode or session mode. It is stopped, and its directory
/// removed, when this value is dropped, and also when the program ends in any way. It must be installed.
#[derive(Debug)]
pub struct PgBouncer {
    shell: Child,
    /// Held open while the pooler is to run.
    lifeline: Option<ChildStdin>,
    directory: PathBuf,
    pool_size: u32,
    /// Two callers that each took some of the server connections would wait for each other.
    inspecting: Mutex<()>,
}

impl PgBouncer {
    /// Starts a PgBouncer in transaction mode in front of `server`, with `pool_size` server
    /// connections per database. It accepts connections when this returns.
    ///
    /// # Errors
    ///
    /// [`DevPgError::PgBouncer`]: it is not installed or does not start, or the server isn't private.
    /// [`DevPgError::Account`] and [`DevPgError::Spawn`].
    pub fn start(server: &Server, pool_size: u32) -> Result<Self, DevPgError> {
        Self::launch(server, pool_size, "transaction")
    }

    /// Like [`PgBouncer::start`], but each client keeps its server connection until it disconnects.
    /// Clients beyond `pool_size` wait at their first query.
    ///
    /// # Errors
    ///
    /// Those of [`PgBouncer::start`].
    pub fn start_in_session_mode(server: &Server, pool_size: u32) -> Result<Self, DevPgError> {
        Self::launch(server, pool_size, "session")
    }

    fn launch(server: &Server, pool_size: u32, mode: &str) -> Result<Self, DevPgError> {
        let failed = |detail: &str| DevPgError::PgBouncer { detail: detail.to_owned() };
        let socket = server.private.as_ref().map(|private| private.socket.as_path());
        let socket = socket
            .ok_or_else(|| failed("it is only put before a private server: unset DATABASE_URL"))?;
        let server_port = socket.extension().ok_or_else(|| failed("the server has no port"))?;
        let server_directory = socket.parent().ok_or_else(|| failed("the server has no socket"))?;
        let directory = env::temp_dir().join(format!("awa-pb-{}", random_name()));
        let mut command = Command::new(SHELL);
        command
            .args(["-c", SCRIPT, "awa-devpg"])
            .args([&directory, server_directory])
            .arg(server_port)
            .args([PORT.to_string(), pool_size.to_string()])
            .arg(mode)
            .current_dir("/")
            // Its own process group, because Ctrl-C in a terminal goes to the whole foreground group.
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        Account::of_this_process()?.apply(&mut command);
        let spawned = |source| DevPgError::Spawn { program: PathBuf::from(SHELL), source };
        let mut shell = command.spawn().map_err(spawned)?;
        let (lifeline, reports) = (shell.stdin.take(), shell.stdout.take());
        let pooler = Self { shell, lifeline, directory, pool_size, inspecting: Mutex::new(()) };
        let mut report = String::new();
        if let Some(mut reports) = reports {
            // The script closes its output after it has reported the result of the start.
            reports.read_to_string(&mut report).map_err(spawned)?;
        }
        if report.trim() != "ready" {
            return Err(failed(report.trim()));
        }
        // The socket exists a moment before PgBouncer listens on it.
        let deadline = Instant::now() + ANSWER_WITHIN;
        while let Err(error) = UnixStream::connect(pooler.socket()) {
            if Instant::now() >= deadline {
                return Err(failed(&format!("it does not listen: {error}")));
            }
            thread::sleep(PAUSE);
        }
        Ok(pooler)
    }

    /// The version of the PgBouncer that [`PgBouncer::start`] would run, such as `1.18.0`, or `None`
    /// if it is not installed.
    #[must_use]
    pub fn installed_version() -> Option<String> {
        let output = Command::new(SHELL).args(["-c", VERSION]).output().ok()?;
        let text = String::from_utf8(output.stdout).ok()?;
        Some(text.lines().next()?.strip_prefix("PgBouncer ")?.to_owned())
    }

    pub(crate) fn socket(&self) -> PathBuf {
        self.directory.join(format!(".s.PGSQL.{PORT}"))
    }

    /// A PgBouncer in front of [`Server::shared`] for the whole process, with 4 server connections per database.
    ///
    /// # Errors
    ///
    /// Those of [`PgBouncer::start`] and [`Server::shared`], the same for each caller.
    pub fn shared() -> Result<&'static Self, &'static DevPgError> {
        static SHARED: OnceLock<Result<PgBouncer, DevPgError>> = OnceLock::new();
        let server = Server::shared()?;
        SHARED.get_or_init(|| Self::start(server, SHARED_POOL_SIZE)).as_ref()
    }

    /// Connection string for the server through the pooler, as its superuser.
    #[must_use]
    pub fn url(&self) -> String {
        crate::server::url(&self.directory.to_string_lossy(), PORT)
    }

    /// Lists state that clients left on the server connections of the database `postgres`, where it
    /// affects others: names of prepared statements, changed settings, session locks, channels that
    /// are listened to. Waits for open transactions.
    ///
    /// # Errors
    ///
    /// [`DevPgError::PgBouncer`]: the server connections can't be looked at.
    pub fn leftovers(&self) -> Result<Vec<String>, DevPgError> {
        let failed = |error| DevPgError::PgBouncer {
            detail: format!("looking at its server connections: {error}"),
        };
        let socket = self.socket();
        let _turn = self.inspecting.lock().unwrap_or_else(PoisonError::into_inner);
        // Each transaction keeps one server connection, so that all of them are seen.
        let mut sessions = Vec::new();
        let mut found = Vec::new();
        for _ in 0..self.pool_size {
            let mut session = Session::connect(&socket, ANSWER_WITHIN).map_err(failed)?;
            session.ask("begin").map_err(failed)?;
            let left = session.ask(LEFTOVERS).map_err(failed)?;
            found.extend(left.lines().map(str::to_owned));
            sessions.push(session);
        }
        Ok(found)
    }
}

impl Drop for PgBouncer {
    fn drop(&mut self) {
        self.lifeline = None;
        if let Err(error) = self.shell.wait() {
            eprintln!("awa-devpg: waiting for the end of PgBouncer: {error}");
        }
    }
}
