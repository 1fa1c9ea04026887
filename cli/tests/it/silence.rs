//! Workers that are frozen, and a server that falls silent: others take over, and the log says why.

use std::io::{BufRead as _, BufReader};
use std::process::Child;
use std::sync::mpsc::{Receiver, channel};
use std::time::Instant;

use awa_devpg::proxy::{Connections, Direction, Flow, Proxy};
use awa_devpg::{Options, Server};

use crate::common::{Bench, WAIT_MAX, signal, until};

/// A worker whose log can be waited for.
struct Logged {
    child: Child,
    lines: Receiver<String>,
}

impl Logged {
    fn start(bench: &Bench) -> Self {
        let mut command = bench.command(&["work", "q", "--exec", "true"]);
        let mut child = command.env("AWA_LOG", "info").spawn().unwrap();
        let (sender, lines) = channel();
        let log = BufReader::new(child.stderr.take().unwrap());
        std::thread::spawn(move || log.lines().try_for_each(|line| sender.send(line.unwrap())));
        Self { child, lines }
    }

    /// Waits until the log says this.
    fn says(&self, text: &str) {
        let (begun, mut said) = (Instant::now(), Vec::new());
        while let Ok(line) = self.lines.recv_timeout(WAIT_MAX.saturating_sub(begun.elapsed())) {
            if line.contains(text) {
                return;
            }
            said.push(line);
        }
        panic!("{text:?} is not in the log:\n{}", said.join("\n"));
    }

    fn stop(mut self) {
        signal(&self.child, "TERM");
        assert!(self.child.wait().unwrap().success());
    }
}

/// H66: the worker that leads is frozen. Another one takes over, and promotes what is due. The
/// first finds out when it is thawed.
#[test]
#[ignore = "slow tier"]
fn another_worker_leads_when_the_leader_is_frozen() {
    let bench = Bench::new();
    let first = Logged::start(&bench);
    first.says("this process is now the maintenance leader");
    let second = Logged::start(&bench);
    signal(&first.child, "STOP");
    bench.enqueue("{\"kind\":\"k\",\"in_s\":1}");
    second.says("this process is now the maintenance leader");
    until("a scheduled job is completed", || bench.count("completed") == 1);
    signal(&first.child, "CONT");
    first.says("this process is no longer the maintenance leader");
    first.stop();
    second.stop();
}

/// H63: nothing comes from the server any more, on any connection. The log says so, and work goes on when it is back.
#[test]
#[ignore = "waits"]
fn the_log_says_that_the_server_does_not_answer() {
    let options = Options { ignore_database_url: true, ..Options::default() };
    let server = Server::acquire(&options).unwrap();
    let proxy = Proxy::to(&server).unwrap();
    let direct = Bench::at(server.url().to_owned(), &[]);
    let behind =
        Bench { url: proxy.url(), schema: direct.schema.clone(), flags: &[], _pooler: None };
    let worker = Logged::start(&behind);
    worker.says("this process is now the maintenance leader");
    proxy.set(Connections::All, Direction::ToClient, Flow::Swallow);
    worker.says("PostgreSQL can't be reached");
    proxy.set(Connections::New, Direction::ToClient, Flow::Pass);
    worker.says("PostgreSQL is reachable again");
    direct.enqueue("{\"kind\":\"k\"}");
    until("a job is completed", || direct.count("completed") == 1);
    worker.stop();
}
