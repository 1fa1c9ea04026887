//! Runs etcd and two Patroni nodes in synchronous mode, on loopback.

use std::fs::{self, File};
use std::net::TcpListener;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, geteuid, kill_process};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::lab::connect;

/// PostgreSQL refuses to run as root.
const NOBODY: u32 = 65_534;
const SETTLED_WITHIN: Duration = Duration::from_secs(300);

struct Node {
    name: &'static str,
    port: u16,
    patroni: Option<Child>,
}

/// Dropping it ends all its processes and deletes its directory.
pub(super) struct Cluster {
    directory: PathBuf,
    etcd: Option<Child>,
    nodes: Vec<Node>,
}

fn free_ports<const N: usize>() -> Result<[u16; N]> {
    let listeners = [(); N].map(|()| TcpListener::bind("127.0.0.1:0"));
    let mut ports = [0; N];
    for (port, listener) in ports.iter_mut().zip(listeners) {
        *port = listener?.local_addr()?.port();
    }
    Ok(ports)
}

fn signal(pid: i32, signal: Signal) -> Result<()> {
    match kill_process(Pid::from_raw(pid).context("a process without an id")?, signal) {
        Ok(()) | Err(rustix::io::Errno::SRCH) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

impl Cluster {
    /// Returns once the first node is the primary and the second its synchronous standby.
    pub(super) async fn start(postgres_bin: &str) -> Result<Self> {
        let directory = std::env::temp_dir().join(format!("awa-patroni-{}", std::process::id()));
        fs::create_dir(&directory)?;
        let mut cluster = Self { directory, etcd: None, nodes: Vec::new() };
        if geteuid().is_root() {
            std::os::unix::fs::chown(&cluster.directory, Some(NOBODY), Some(NOBODY))?;
        }
        let [clients, peers, ports @ ..] = free_ports::<6>()?;
        let [client_url, peer_url] =
            [clients, peers].map(|port| format!("http://127.0.0.1:{port}"));
        let mut etcd = cluster.command("etcd");
        etcd.args([
            "--name",
            "e",
            "--data-dir",
            "etcd",
            "--initial-cluster",
            &format!("e={peer_url}"),
        ])
        .args(["--listen-client-urls", &client_url, "--advertise-client-urls", &client_url])
        .args([
            "--listen-peer-urls",
            &peer_url,
            "--initial-advertise-peer-urls",
            &peer_url,
        ]);
        cluster.etcd = Some(cluster.spawn(etcd, "etcd")?);
        for (node, name) in ["n1", "n2"].into_iter().enumerate() {
            let (port, api) = (ports[2 * node], ports[2 * node + 1]);
            let settings = cluster.settings(name, postgres_bin, [clients, port, api]);
            fs::write(cluster.directory.join(format!("{name}.yml")), settings.to_string())?;
            cluster.nodes.push(Node { name, port, patroni: None });
            cluster.start_node(node)?;
            cluster.wait_for(node, ["Leader", "Sync Standby"][node]).await?;
        }
        Ok(cluster)
    }

    /// Patroni's default timers, with what the audit's replication slot needs to outlast a change of roles.
    fn settings(&self, name: &str, postgres_bin: &str, ports: [u16; 3]) -> Value {
        let [etcd, postgres, api] = ports.map(|port| format!("127.0.0.1:{port}"));
        let parameters = json!({
            "wal_level": "logical", "max_connections": 200, "hot_standby_feedback": "on",
            "vacuum_defer_cleanup_age": 1_000_000, "log_min_messages": "fatal",
        });
        json!({
            "scope": "awa",
            "name": name,
            "restapi": { "listen": api, "connect_address": api },
            "etcd3": { "host": etcd },
            "watchdog": { "mode": "off" },
            "bootstrap": {
                "dcs": {
                    "synchronous_mode": true,
                    "ignore_slots": [{ "name": "soak" }],
                    "postgresql": { "use_pg_rewind": true, "parameters": parameters },
                },
                "initdb": [{ "encoding": "UTF8" }, "data-checksums"],
            },
            "postgresql": {
                "listen": postgres,
                "connect_address": postgres,
                "data_dir": self.directory.join(name),
                "bin_dir": postgres_bin,
                "pgpass": self.directory.join(format!("{name}.pgpass")),
                "authentication": { "superuser": { "username": "postgres" }, "replication": { "username": "replicator" } },
                "parameters": { "unix_socket_directories": self.directory },
                "basebackup": [{ "checkpoint": "fast" }],
                "pg_hba": ["local all all trust", "host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"],
            },
        })
    }

    /// A program with a clean environment, so that no variable points it at another cluster or a proxy.
    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        command.env("HOME", &self.directory).env("LANG", "C.UTF-8");
        command.current_dir(&self.directory).stdin(Stdio::null());
        if geteuid().is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }

    fn spawn(&self, mut command: Command, name: &str) -> Result<Child> {
        let log = File::options().create(true).append(true).open(self.log(name))?;
        let spawned = command.stdout(log.try_clone()?).stderr(log).spawn();
        spawned.with_context(|| {
            format!("starting {:?}; see docs/internals/testing.md", command.get_program())
        })
    }

    fn log(&self, name: &str) -> PathBuf {
        self.directory.join(format!("{name}.log"))
    }

    pub(super) fn start_node(&mut self, node: usize) -> Result<()> {
        let (name, mut patroni) = (self.nodes[node].name, self.command("patroni"));
        patroni.arg(format!("{name}.yml"));
        self.nodes[node].patroni = Some(self.spawn(patroni, name)?);
        Ok(())
    }

    /// A connection string for one node.
    pub(super) fn url_of(&self, node: usize) -> String {
        format!("host=127.0.0.1 port={} user=postgres dbname=postgres", self.nodes[node].port)
    }

    /// A connection string for whichever node is the primary. Only the soak's plain connections need the last setting.
    pub(super) fn url(&self) -> String {
        let [first, second] = [0, 1].map(|node| self.nodes[node].port);
        let rest = "user=postgres dbname=postgres target_session_attrs=read-write";
        format!("host=127.0.0.1,127.0.0.1 port={first},{second} {rest}")
    }

    async fn control(&self, args: &[&str]) -> Result<String> {
        let mut command = tokio::process::Command::from(self.command("patronictl"));
        let output = command.kill_on_drop(true).args(["-c", "n1.yml"]).args(args).output().await?;
        ensure!(output.status.success(), "patronictl: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Waits until Patroni reports the node in this role.
    pub(super) async fn wait_for(&self, node: usize, role: &str) -> Result<()> {
        let (name, began) = (self.nodes[node].name, Instant::now());
        loop {
            let listed = self.control(&["list", "--format", "json"]).await;
            let members =
                listed.ok().and_then(|text| serde_json::from_str::<Vec<Value>>(&text).ok());
            let has_role = |member: &Value| {
                let is_up = member["State"] == "running" || member["State"] == "streaming";
                member["Member"] == name && member["Role"] == role && is_up
            };
            if members.iter().flatten().any(has_role) {
                return Ok(());
            }
            ensure!(
                began.elapsed() < SETTLED_WITHIN,
                "node {name} did not become {role}. Its log:\n{}",
                fs::read_to_string(self.log(name))?
            );
            sleep(Duration::from_secs(2)).await;
        }
    }

    pub(super) async fn switch_over_to(&self, node: usize) -> Result<()> {
        self.control(&["switchover", "--force", "--candidate", self.nodes[node].name]).await?;
        self.wait_for(node, "Leader").await
    }

    /// Kills a node's Patroni and all its PostgreSQL processes.
    pub(super) async fn kill(&mut self, node: usize) -> Result<()> {
        let sql = connect(&self.url_of(node)).await?;
        let backends = sql.query("select pid from pg_stat_activity", &[]).await?;
        self.end_node(node, Signal::KILL)?;
        backends.iter().try_for_each(|row| signal(row.get(0), Signal::KILL))
    }

    fn end_node(&mut self, node: usize, postmaster: Signal) -> Result<()> {
        let Some(mut patroni) = self.nodes[node].patroni.take() else { return Ok(()) };
        patroni.kill()?;
        patroni.wait()?;
        let lock = self.directory.join(self.nodes[node].name).join("postmaster.pid");
        let pid = fs::read_to_string(lock).ok().and_then(|text| text.lines().next()?.parse().ok());
        pid.map_or(Ok(()), |pid| signal(pid, postmaster))
    }

    fn end(&mut self) -> Result<()> {
        for node in 0..self.nodes.len() {
            self.end_node(node, Signal::QUIT)?;
        }
        if let Some(mut etcd) = self.etcd.take() {
            etcd.kill()?;
            etcd.wait()?;
        }
        // The servers are not children of this process, and need a moment to exit.
        std::thread::sleep(Duration::from_secs(1));
        Ok(fs::remove_dir_all(&self.directory)?)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if let Err(error) = self.end() {
            eprintln!("cleaning up {} failed: {error:#}", self.directory.display());
        }
    }
}
