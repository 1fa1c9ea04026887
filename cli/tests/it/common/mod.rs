//! The built command against a private server, with an installation of its own for each test.

#[path = "../../../../devpg/tests/it/common/calendar.rs"]
pub mod calendar;
pub mod commands;
pub mod dashboard;
mod shell;
#[path = "../../../../awa/tests/it/common/standby.rs"]
pub mod standby;
#[path = "../../../../devpg/tests/it/common/wait.rs"]
pub mod wait;

use std::io::Write as _;
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use awa_devpg::{PgBouncer, Server};
use serde_json::Value;

pub use wait::{WAIT_MAX, until_blocking as until};

/// The schema of [`Bench::new`]. It isn't `awa`, so that a hard-coded name fails.
const SCHEMA: &str = "tested_schema";

/// One installation with the queue `q`.
pub struct Bench {
    pub url: String,
    pub schema: String,
    /// Flags for each command.
    pub flags: &'static [&'static str],
    /// Stopped with the installation.
    pub _pooler: Option<PgBouncer>,
}

/// The result of a command.
#[derive(Debug)]
pub struct Ended {
    pub code: Option<i32>,
    pub out: String,
    pub err: String,
}

impl Ended {
    /// The JSON answer, which must be all of standard output.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.out).unwrap_or_else(|e| panic!("{e}: {self:?}"))
    }

    pub fn done(self) -> Self {
        assert_eq!(self.code, Some(0), "{self:?}");
        self
    }

    /// Checks that the command failed with this code, wrote nothing to standard output, and wrote
    /// each of `parts` to standard error.
    pub fn fails(&self, code: i32, parts: &[&str]) {
        assert_eq!((self.code, self.out.as_str()), (Some(code), ""), "{self:?}");
        for part in parts {
            assert!(self.err.contains(part), "{part:?} is not in {self:?}");
        }
    }
}

impl From<Output> for Ended {
    fn from(output: Output) -> Self {
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
        Self { code: output.status.code(), out: text(output.stdout), err: text(output.stderr) }
    }
}

/// The command, with no server named.
pub fn awa(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_awa"));
    command.args(args).env_remove("DATABASE_URL").env_remove("AWA_LOG").env_remove("AWA_SCHEMA");
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Runs the command without a server to its end.
pub fn run(args: &[&str]) -> Ended {
    awa(args).output().unwrap().into()
}

/// A name for a schema or a file that no other test uses.
pub fn unique_name() -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    format!("c{}_{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed))
}

/// Sends a signal by its name.
pub fn signal(child: &Child, name: &str) {
    let sent = Command::new("kill").args([&format!("-{name}"), &child.id().to_string()]).status();
    assert!(sent.unwrap().success());
}

impl Bench {
    /// An installation in a new database, on a server that no other test is using. `$AWA_TEST_PGBOUNCER` puts
    /// PgBouncer in front of it: `told` declares the pooler to each command, `noticed` leaves them to detect it.
    pub fn new() -> Self {
        let flags = match std::env::var("AWA_TEST_PGBOUNCER").as_deref() {
            Ok("told") => Some(&["--behind-pooler"][..]),
            Ok("noticed") => Some(&[][..]),
            Ok(other) => panic!("AWA_TEST_PGBOUNCER={other}: told or noticed"),
            Err(_) => None,
        };
        let server = Server::exclusive().unwrap_or_else(|e| panic!("{e}"));
        let pooler = flags.map(|_| PgBouncer::start(server, 4).unwrap_or_else(|e| panic!("{e}")));
        Self::create(server, pooler, flags.unwrap_or_default())
    }

    /// Like [`Bench::new`], directly on any private server.
    pub fn on(server: &Server) -> Self {
        Self::create(server, None, &[])
    }

    fn create(server: &Server, pooler: Option<PgBouncer>, flags: &'static [&'static str]) -> Self {
        let script = awa::migration_script(&awa::SchemaName::new(SCHEMA).unwrap());
        let database = server.create_database(&script).unwrap_or_else(|e| panic!("{e}"));
        let address = pooler.as_ref().map_or_else(|| server.url().to_owned(), PgBouncer::url);
        let bench = Self {
            url: format!("{address} dbname={database}"),
            schema: SCHEMA.to_owned(),
            flags,
            _pooler: pooler,
        };
        bench.run(&["declare-queue", "q"]).done();
        bench
    }

    /// An installation that the command itself migrates, in any database.
    pub fn at(url: String, flags: &'static [&'static str]) -> Self {
        let bench = Self { url, schema: unique_name(), flags, _pooler: None };
        bench.run(&["migrate"]).done();
        bench.run(&["declare-queue", "q"]).done();
        bench
    }

    /// The command on this installation.
    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = awa(args);
        command.args(["--schema", &self.schema]).args(self.flags).env("DATABASE_URL", &self.url);
        command
    }

    /// Runs the command to its end.
    pub fn run(&self, args: &[&str]) -> Ended {
        self.command(args).output().unwrap().into()
    }

    /// Runs the command with this on its standard input.
    pub fn feed(&self, args: &[&str], text: &str) -> Ended {
        let mut command = self.command(args);
        let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
        child.wait_with_output().unwrap().into()
    }

    /// Starts the command and leaves it running.
    pub fn start(&self, args: &[&str]) -> Child {
        self.command(args).spawn().unwrap()
    }

    /// Enqueues lines on `q` and gives their ids.
    pub fn enqueue(&self, lines: &str) -> Vec<i64> {
        let done = self.feed(&["enqueue", "--queue", "q", "--json"], lines).done().json();
        done["jobs"].as_array().unwrap().iter().map(|id| id.as_i64().unwrap()).collect()
    }

    /// One of the exact counts of `q`.
    pub fn count(&self, state: &str) -> i64 {
        self.run(&["counts", "q", "--json"]).done().json()["q"][state].as_i64().unwrap()
    }
}
