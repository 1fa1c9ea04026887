//! Conditions of a run, needed to judge its figures: code, machine and server.

use std::fmt::Write as _;
use std::fs;
use std::process::Command;

use anyhow::{Context, Result};
use awa::tokio_postgres::Client;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Conditions {
    /// The commit that is checked out, and whether files differ from it. `None`: unknown.
    pub commit: Option<String>,
    /// The processor's model. `None`: the kernel names none, as on ARM.
    pub processor: Option<String>,
    /// Cores that the operating system offers.
    pub cores: usize,
    pub memory_bytes: u64,
    /// Answer to `select version()`.
    pub server: String,
    /// The version of PgBouncer. `None`: it is not installed.
    pub pgbouncer: Option<String>,
    /// Settings that differ from PostgreSQL's own defaults.
    pub settings: Vec<(String, String)>,
}

impl Conditions {
    pub async fn read(sql: &Client) -> Result<Self> {
        let server = sql.query_one("select version()", &[]).await?.get(0);
        let changed = "select name, current_setting(name) from pg_settings
                        where source in ('configuration file', 'command line')
                          and name not like '%directories' and name not like '%directory'
                          and name not like 'log_%' and name not like 'lc_%'
                          and name not in ('config_file', 'hba_file', 'ident_file', 'external_pid_file')
                        order by name";
        let rows = sql.query(changed, &[]).await?;
        let memory = said("/proc/meminfo", "MemTotal")?.context("the kernel tells its memory")?;
        let kib: u64 = memory.trim_end_matches(" kB").parse().context("MemTotal, in kB")?;
        Ok(Self {
            commit: commit(),
            processor: said("/proc/cpuinfo", "model name")?,
            cores: std::thread::available_parallelism().map_or(1, usize::from),
            memory_bytes: kib * 1024,
            server,
            pgbouncer: awa_devpg::PgBouncer::installed_version(),
            settings: rows.iter().map(|row| (row.get(0), row.get(1))).collect(),
        })
    }

    /// The conditions as text for people.
    pub fn text(&self) -> String {
        let mut text = format!(
            "commit {}; {}, {} cores, {:.1} GiB\n{};",
            self.commit.as_deref().unwrap_or("unknown"),
            self.processor.as_deref().unwrap_or("a processor without a name"),
            self.cores,
            self.memory_bytes as f64 / f64::from(1 << 30),
            self.server
        );
        for (name, value) in &self.settings {
            let _ = write!(text, " {name}={value}");
        }
        if let Some(version) = &self.pgbouncer {
            let _ = write!(text, "; PgBouncer {version}");
        }
        text
    }
}

/// The checked-out commit. `cargo run` builds what is checked out, so that this is what was built.
fn commit() -> Option<String> {
    let asked = ["describe", "--always", "--dirty", "--abbrev=12", "--exclude=*"];
    let git = Command::new("git").args(asked).current_dir(env!("CARGO_MANIFEST_DIR")).output();
    let said = String::from_utf8(git.ok().filter(|git| git.status.success())?.stdout).ok()?;
    Some(said.trim().to_owned())
}

/// The peak resident memory of a process, in MiB.
pub fn peak_memory(pid: u32) -> Result<f64> {
    let peak = said(&format!("/proc/{pid}/status"), "VmHWM")?.context("the process has ended")?;
    Ok(peak.trim_end_matches(" kB").parse::<f64>().context("VmHWM, in kB")? / 1024.0)
}

/// The value of the first line with this name, in a file of `name: value` lines.
fn said(path: &str, name: &str) -> Result<Option<String>> {
    let text = fs::read_to_string(path).with_context(|| format!("reading {path}"))?;
    let mut pairs = text.lines().filter_map(|line| line.split_once(':'));
    let found = pairs.find(|(key, _)| key.trim() == name);
    Ok(found.map(|(_, value)| value.trim().to_owned()))
}
