//! An outcome is reported as unknown only if something may have been stored.

use awa::{Connector, Kind};
use awa_core::ask::EnqueueReady;
use awa_core::{NewJob, SchemaName};
use awa_devpg::proxy::Direction::{ToClient, ToServer};
use awa_devpg::proxy::Flow::Cut;
use awa_driver::{Session, Sql, Statements};

use crate::common::faults::{Faulty, lost, soon, until};
use crate::common::{Bench, job};

#[tokio::test(flavor = "multi_thread")]
async fn a_read_has_no_unknown_outcome() {
    let faulty = Faulty::new().await;
    let client = faulty.client().await;
    client.counts("q").await.unwrap();
    faulty.proxy.on(ToClient, |m| m.completes("COMMIT"), Cut);
    let error = lost(soon("an error", client.counts("q")).await);
    assert!(error.is_connection_lost() && !error.is_outcome_unknown(), "{error:#}");
}

/// A new connection prepares the statement in a round trip of its own.
#[tokio::test(flavor = "multi_thread")]
async fn an_enqueue_that_was_only_being_prepared_is_known_to_have_failed() {
    let faulty = Faulty::new().await;
    let client = faulty.client().await;
    let parses = |m: &awa_devpg::proxy::Message<'_>| {
        m.tag() == 'P' && m.sql().contains("into \"tested_schema\".ready_entries")
    };
    faulty.proxy.on(ToServer, parses, Cut);
    let error = lost(soon("an error", client.enqueue(job(1))).await);
    assert!(!error.is_outcome_unknown(), "{error:#}");
    assert_eq!(faulty.bench.rows("ready_entries").await, 0);
}

#[tokio::test]
async fn an_enqueue_on_a_closed_connection_is_known_to_have_failed() {
    let bench = Bench::new().await;
    let link = Connector::from_text(&bench.url).unwrap().connect().await.unwrap();
    let pid = link.query_one("select pg_backend_pid()", &[]).await.unwrap().get(0);
    let sql = Sql::new(SchemaName::new(&bench.schema).unwrap());
    let mut session = Session::new(link, sql, Statements::Unnamed);
    bench.kill(pid).await;
    until("the client notices", async || session.client().is_closed()).await;
    let job = NewJob::new(bench.lane().await, Kind::new("k").unwrap(), "1".to_owned(), 25, None);
    let error = lost(session.run(EnqueueReady { jobs: vec![job.unwrap()] }).await);
    assert!(!error.is_outcome_unknown(), "{error:#}");
}
