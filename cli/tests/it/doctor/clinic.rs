//! Reads a finding from `awa doctor`, and runs its command as an operator would.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use awa::tokio_postgres::{self, SimpleQueryMessage};
use awa::{Client, Problem};
use serde_json::Value;

use crate::common::wait::until;
use crate::common::{Bench, Ended};

/// Stand-ins for the programs that reach other machines. The SQL for `psql` is printed, and then run on a connection.
const PROGRAMS: &str = r#"psql() { cat; }; ssh() { echo "on $2"; shift 2; "$@"; }"#;

/// An installation in which one problem is staged.
pub struct Clinic {
    pub problem: Problem,
    pub bench: Bench,
    pub client: Client,
    /// Flags of the doctor.
    pub flags: Vec<String>,
    /// The owner's session, in which suggested SQL runs.
    pub sql: tokio_postgres::Client,
}

#[derive(Debug)]
pub struct Found {
    pub sentence: String,
    pub severity: String,
    pub command: Option<String>,
}

/// Proof that a finding's command was checked, which each case must return.
pub struct Checked(());

impl Clinic {
    pub async fn new(problem: Problem, bench: Bench) -> Self {
        let client = Client::connect(&*bench.url, &bench.schema).await.unwrap();
        let sql = awa::connect(&*bench.url).await.unwrap();
        let flags = ["doctor", "--json", "--waiting-s=0", "--open-s=0"].map(str::to_owned).to_vec();
        Self { problem, bench, client, flags, sql }
    }

    /// Runs SQL, in which `S.` stands for the schema.
    pub async fn execute(&self, script: &str) {
        self.sql.batch_execute(&self.spelled(script)).await.unwrap();
    }

    fn spelled(&self, script: &str) -> String {
        script.replace("S.", &format!("{}.", self.bench.schema))
    }

    /// Another session, which has run `script`.
    pub async fn session(&self, script: &str) -> tokio_postgres::Client {
        let session = awa::connect(&*self.bench.url).await.unwrap();
        session.batch_execute(&self.spelled(script)).await.unwrap();
        session
    }

    /// Creates a role, with the grants of `access` if that is given. Returns its name and connection string.
    pub async fn role(&self, access: Option<&str>) -> (String, String) {
        let role = crate::common::unique_name();
        let grants =
            access.map(|access| self.bench.run(&["grants", access, "--to", &role]).done().out);
        let script = format!("create role {role} login; {}", grants.unwrap_or_default());
        self.sql.batch_execute(&script).await.unwrap();
        let url = format!("{} user={role}", self.bench.url);
        (role, url)
    }

    /// The finding of this problem whose sentence has these words.
    pub fn look(&self, words: &str) -> Option<Found> {
        let flags: Vec<_> = self.flags.iter().map(String::as_str).collect();
        let all = self.bench.run(&flags).json();
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let ours =
            all.as_array().unwrap().iter().filter(|it| it["problem"] == self.problem.as_str());
        let mut found = ours.map(|it| Found {
            sentence: text(&it["sentence"]).unwrap(),
            severity: text(&it["severity"]).unwrap(),
            command: text(&it["mend"]),
        });
        found.find(|found| found.sentence.contains(words))
    }

    /// Waits for the finding with these words.
    pub async fn finds(&self, severity: &str, words: &str) -> Found {
        let mut found = None;
        until(words, async || {
            found = self.look(words);
            found.is_some()
        })
        .await;
        let found = found.unwrap();
        assert_eq!(found.severity, severity, "{found:?}");
        found
    }

    /// Checks that the command of the finding with these words makes it go away.
    pub async fn fixes(&self, severity: &str, words: &str) -> Checked {
        self.run(&self.finds(severity, words).await).await;
        until("the finding is gone", async || self.look(words).is_none()).await;
        Checked(())
    }

    /// Checks that the command of the finding with these words prints each of `facts`, and leaves the fault as it is.
    pub async fn shows(&self, severity: &str, words: &str, facts: &[&str]) -> Checked {
        let found = self.finds(severity, words).await;
        let printed = self.run(&found).await;
        // Columns are padded.
        let printed = printed.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(facts.iter().all(|fact| printed.contains(fact)), "{facts:?}, {found:?}: {printed}");
        assert!(self.look(words).is_some(), "{found:?}");
        Checked(())
    }

    /// Checks that the finding leaves the remedy to its sentence.
    pub async fn has_no_command(&self, severity: &str, words: &str) -> Checked {
        assert_eq!(self.finds(severity, words).await.command, None);
        Checked(())
    }

    /// Runs a finding's command, and returns what it prints.
    pub async fn run(&self, found: &Found) -> String {
        let command = found.command.as_deref().unwrap_or_else(|| panic!("{found:?}"));
        if command.ends_with(';') {
            return self.query(command).await;
        }
        let programs = std::path::Path::new(env!("CARGO_BIN_EXE_awa")).parent().unwrap();
        let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
        let mut shell = Command::new("sh");
        shell.env("PATH", path).env("DATABASE_URL", &self.bench.url).env_remove("AWA_SCHEMA");
        if command.ends_with("--watch") {
            let watch = shell.args(["-c", &format!("exec {command}")]).stdout(Stdio::piped());
            let mut watch = watch.spawn().unwrap();
            let lines = BufReader::new(watch.stdout.take().unwrap()).lines();
            // The headings, and the queues `default` and `q`.
            let table: Vec<_> = lines.take(3).map(Result::unwrap).collect();
            watch.kill().unwrap();
            watch.wait().unwrap();
            return table.join("\n");
        }
        let ended =
            Ended::from(shell.args(["-c", &format!("{PROGRAMS}; {command}")]).output().unwrap());
        let printed = ended.done().out;
        if command.contains("| psql") { self.query(&printed).await } else { printed }
    }

    async fn query(&self, script: &str) -> String {
        let mut cells = Vec::new();
        // psql sends each statement separately, which matters to those that cannot run in a transaction.
        for part in script.split_inclusive(|c| c == ';' && script.starts_with("alter system")) {
            for message in self.sql.simple_query(part).await.unwrap() {
                if let SimpleQueryMessage::Row(row) = message {
                    cells.extend((0..row.len()).filter_map(|at| row.get(at)).map(str::to_owned));
                }
            }
        }
        cells.join(" ")
    }
}
