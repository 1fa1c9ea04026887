//! A command ends only when workers were notified of its jobs.

use awa_driver::listen::{Listener, Listening, Notified};
use awa_driver::{Connector, Sql};

use crate::common::{Bench, WAIT_MAX};

/// Listeners are notified by each command that put jobs into a lane.
#[tokio::test]
#[ignore = "slow tier"]
async fn workers_are_told_of_what_a_command_enqueued_or_retried() {
    let bench = Bench::new();
    let failed = bench.enqueue("{\"kind\":\"k\"}\n{\"kind\":\"k\"}")[0].to_string();
    bench.run(&["work", "q", "--drain", "--exec", "exit 198"]).done();
    let sql = Sql::new(awa::SchemaName::new(&bench.schema).unwrap());
    let connector = Connector::from_text(&bench.url).unwrap();
    let started = Listener::start(&connector, &sql, WAIT_MAX).await.unwrap();
    let Listening::Started(mut listener) = started else { panic!("no pooler is there") };
    for command in [&["enqueue"][..], &["retry", &failed], &["retry-failed", "--queue", "q"]] {
        if command == ["enqueue"] {
            bench.enqueue("{\"kind\":\"k\"}");
        } else {
            bench.run(command).done();
        }
        let told = tokio::time::timeout(WAIT_MAX, listener.next()).await.expect("workers are told");
        let told = told.unwrap();
        assert!(
            matches!(&told, Notified::Lanes(lanes) if lanes.len() == 1),
            "{command:?}: {told:?}"
        );
    }
}
