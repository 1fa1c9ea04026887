//! Workers in processes of their own, which tests kill or freeze. Each runs an ignored test of this binary.

use std::io::{Read as _, Write as _};
use std::process::{Child, Command, Stdio};

use awa::Client;

use super::Bench;

/// A worker process. Dropping it kills the process.
pub struct Process(Child);

impl Process {
    /// Runs the ignored `test` on the bench's installation. It reads `settings` with [`setting`].
    pub fn start(bench: &Bench, test: &str, settings: &[(&str, &str)], stderr: Stdio) -> Self {
        let installation = [("URL", &*bench.granted_url), ("SCHEMA", &*bench.schema)];
        let settings = installation.iter().chain(settings);
        let child = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", test, "--ignored", "--nocapture"])
            .envs(settings.map(|(name, value)| (variable(name), value)))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(stderr)
            .spawn();
        Self(child.unwrap())
    }

    pub fn id(&self) -> u32 {
        self.0.id()
    }

    pub fn signal(&self, name: &str) {
        let args = [format!("-{name}"), self.id().to_string()];
        assert!(Command::new("kill").args(args).status().unwrap().success());
    }

    /// Ends the process's wait in [`released`], and returns its standard output.
    pub fn finish(mut self) -> String {
        writeln!(self.0.stdin.take().unwrap()).unwrap();
        let mut output = String::new();
        self.0.stdout.take().unwrap().read_to_string(&mut output).unwrap();
        output
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

fn variable(name: &str) -> String {
    format!("AWA_TEST_{name}")
}

/// In a worker process: a setting that was passed to [`Process::start`].
pub fn setting(name: &str) -> String {
    std::env::var(variable(name)).unwrap()
}

/// In a worker process: a client of the bench's installation. `None` if the test runner itself has started the ignored test.
pub async fn client() -> Option<Client> {
    let url = std::env::var(variable("URL")).ok()?;
    Some(super::drivers::client(&url, &setting("SCHEMA")).await)
}

/// In a worker process: waits for [`Process::finish`], or until the test that started it is gone.
pub async fn released() {
    let line = tokio::task::spawn_blocking(|| std::io::stdin().read_line(&mut String::new()));
    line.await.unwrap().unwrap();
}
