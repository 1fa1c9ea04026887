//! Writes that let handlers start reach the disk before they are confirmed.

use awa::WorkerId;
use awa_core::WorkerProcess;
use awa_core::ask::Beat;

use crate::common::stepwise::Stepwise;
use crate::common::{Bench, connect_to};

/// A heartbeat registers a worker or extends its lease. It waits for the disk but never for a standby.
#[tokio::test]
async fn a_heartbeat_commits_to_the_local_disk() {
    let bench = Bench::new().await;
    let (host, version) = ("host".to_owned(), "1".to_owned());
    let (queues, kinds) = (Vec::new(), Vec::new());
    let process = WorkerProcess { worker: WorkerId(7), host, process: 1, version, queues, kinds };
    for setting in ["off", "on", "remote_apply"] {
        let sql = connect_to(&bench).await;
        sql.batch_execute(&format!("set synchronous_commit = {setting}")).await.unwrap();
        let mut beat = Stepwise::on(sql.into(), &bench, Beat { process: process.clone() }).await;
        beat.step().await.unwrap();
        let held = beat.sql.query_one("show synchronous_commit", &[]).await.unwrap();
        assert_eq!(held.get::<_, &str>(0), "local", "with {setting}");
        beat.finish().await.unwrap().unwrap();
    }
}
