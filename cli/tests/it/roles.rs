//! Commands by roles that may do a part of what others may.

use std::io::{BufRead as _, BufReader, Read as _};

use awa_devpg::Server;

use crate::common;
use crate::common::{Bench, signal};

/// H56: a worker's role may not do maintenance, and works. Its log says so once, with what gives it the right.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_worker_without_rights_to_maintenance_says_so_once() {
    let url = Server::shared().unwrap().url().to_owned();
    let bench = Bench::at(url, &[]);
    let role = format!("{}_worker", bench.schema);
    let grants = bench.run(&["grants", "worker", "--to", &role]).done().out;
    let sql = awa::connect(bench.url.as_str()).await.unwrap();
    sql.batch_execute(&format!("create role {role}; {grants}")).await.unwrap();

    let options = format!("-c role={role}");
    let mut command = bench.command(&["work", "q", "--exec", "true"]);
    let mut worker = command.env("PGOPTIONS", options).spawn().unwrap();
    let mut log = BufReader::new(worker.stderr.take().unwrap());
    let mut told = String::new();
    while !told.contains(" grants maintainer`") {
        assert!(log.read_line(&mut told).unwrap() > 0, "{told}");
    }
    let jobs = bench.enqueue("{\"kind\":\"k\"}");
    common::until("the job is done", || {
        bench.run(&["show", &jobs[0].to_string(), "--json"]).json()["state"] == "completed"
    });
    signal(&worker, "TERM");
    log.read_to_string(&mut told).unwrap();
    assert!(worker.wait().unwrap().success(), "{told}");
    assert_eq!(told.matches("lacks the privileges for maintenance").count(), 1, "{told}");
    sql.batch_execute(&format!("drop owned by {role}; drop role {role}")).await.unwrap();
}
