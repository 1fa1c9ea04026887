//! The built command against a private server, with an installation of its own for each test.

pub mod commands;

use std::io::Write as _;
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use awa_devpg::{PgBouncer, Server};
use serde_json::Value;

/// Time limit of one wait: generous, since a machine may have a slow day.
pub const WAIT_MAX: Duration = Duration::from_secs(180);

/// One installation with the queue `q`, made by the command itself.
pub struct Bench {
    pub url: String,
    pub schema: String,
    /// Flags for each command.
    pub flags: &'static [&'static str],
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
    command.args(args).env_remove("DATABASE_URL").env_remove("AWA_LOG");
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Runs the command without a server to its end.
pub fn run(args: &[&str]) -> Ended {
    awa(args).output().unwrap().into()
}

/// Polls until `is_so` returns true.
pub fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    let begun = Instant::now();
    while !is_so() {
        assert!(begun.elapsed() < WAIT_MAX, "in vain: {what}");
        std::thread::yield_now();
    }
}

/// Sends a signal by its name.
pub fn signal(child: &Child, name: &str) {
    let sent = Command::new("kill").args([&format!("-{name}"), &child.id().to_string()]).status();
    assert!(sent.unwrap().success());
}

impl Bench {
    /// `$AWA_TEST_PGBOUNCER` puts PgBouncer between the commands and the server: `told` says so to each command,
    /// `noticed` leaves it to them.
    pub fn new() -> Self {
        match std::env::var("AWA_TEST_PGBOUNCER").as_deref() {
            Ok("told") => Self::pooled(&["--behind-pooler"]),
            Ok("noticed") => Self::pooled(&[]),
            Ok(other) => panic!("AWA_TEST_PGBOUNCER={other}: told or noticed"),
            Err(_) => {
                let server = Server::shared().unwrap_or_else(|e| panic!("{e}"));
                Self::at(server.url().to_owned(), &[])
            }
        }
    }

    /// Like [`Bench::new`], behind PgBouncer.
    pub fn pooled(flags: &'static [&'static str]) -> Self {
        let pooler = PgBouncer::shared().unwrap_or_else(|e| panic!("{e}"));
        Self::at(pooler.url(), flags)
    }

    /// Like [`Bench::new`], on any server.
    pub fn at(url: String, flags: &'static [&'static str]) -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let schema = format!("c{}_{number}", std::process::id());
        let bench = Self { url, schema, flags };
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
