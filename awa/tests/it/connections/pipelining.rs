//! Where a pooler may be in between, no request is sent before the previous transaction has been answered. A pooler may
//! take its server connection back when a transaction ends, and drop the responses that follow.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use awa::{Connector, SchemaName};
use awa_devpg::proxy::{Connections, Direction, Flow, Message, Proxy};
use awa_driver::{Begin as _, Begun as _};
use awa_sqlx::Sqlx;

use super::settings::life;
use crate::common::faults::{Faulty, soon};
use crate::common::{SCHEMA, drivers, job};

/// Counts the requests whose responses such a pooler would drop.
fn count_early_requests(proxy: &Proxy) -> impl Fn() -> u64 + use<> {
    let count = Arc::new(AtomicU64::new(0));
    let counter = Arc::clone(&count);
    proxy.observe(Direction::ToClient, move |message| {
        if message.ends_transaction() && message.has_later_request() {
            counter.fetch_add(1, Ordering::SeqCst);
        }
    });
    move || count.load(Ordering::SeqCst)
}

#[tokio::test]
#[ignore = "large"]
async fn producers_workers_and_operators_send_one_transaction_at_a_time() {
    for driver in ["own-unprepared", "sqlx-0.8-unprepared", "sqlx-0.9"] {
        let Faulty { mut bench, proxy, url } = Faulty::new().await;
        let early_requests = count_early_requests(&proxy);
        bench.client = drivers::client_on(driver, &url, SCHEMA).await;
        life(&bench).await;
        assert_eq!(early_requests(), 0, "{driver}");
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_server_that_hides_its_timeline_is_still_set_up() {
    let faulty = Faulty::new().await;
    let role = format!("{}_limited", faulty.bench.database());
    let hide = "revoke execute on function pg_control_system from public";
    faulty.bench.execute(&format!("create role {role} login; {hide}")).await;
    let early_requests = count_early_requests(&faulty.proxy);

    let connector = Connector::from_text(&format!("{} user={role}", faulty.url)).unwrap();
    let link = connector.connect().await.unwrap();
    assert!(link.backend().is_direct);
    assert_eq!(early_requests(), 0);
    if cfg!(target_os = "linux") {
        let row = link.query_one("show client_connection_check_interval", &[]).await.unwrap();
        assert_eq!(row.get::<_, &str>(0), "1s");
    }
}

/// PostgreSQL sends an error at once, and reports the end of the transaction separately.
#[tokio::test]
#[ignore = "slow tier"]
async fn nothing_is_sent_between_an_error_and_the_end_of_its_transaction() {
    let Faulty { bench, proxy, url } = Faulty::new().await;
    let client = drivers::client_on("own-unprepared", &url, SCHEMA).await;
    client.enqueue(job(1)).await.unwrap();
    client.flush_notifications().await;
    bench.execute("alter table S.ready_entries add check (false) not valid").await;

    let ends_enqueue = |m: &Message<'_>| m.ends_transaction() && m.transaction_ran("enqueue");
    let withheld = proxy.on(Direction::ToClient, ends_enqueue, Flow::Stall);
    let rollbacks = proxy.on_each(Direction::ToServer, |m| m.sql() == "rollback", Flow::Pass);
    let release = async {
        soon("the enqueue fails", withheld.fired()).await;
        // Gives the client time to react to the error.
        bench.execute("select pg_sleep(0.2)").await;
        let early_rollbacks = rollbacks.times();
        proxy.set(Connections::Open, Direction::ToClient, Flow::Pass);
        early_rollbacks
    };
    let (enqueued, early_rollbacks) = tokio::join!(client.enqueue(job(2)).into_future(), release);
    assert_eq!(enqueued.unwrap_err().sqlstate().map(|state| state.code()), Some("23514"));
    assert_eq!(early_rollbacks, 0);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_migration_ends_its_transaction_before_it_returns() {
    let faulty = Faulty::new().await;
    faulty.bench.execute("create schema taken; create table taken.queues ()").await;
    let early_requests = count_early_requests(&faulty.proxy);
    let mut link = Connector::from_text(&faulty.url).unwrap().connect().await.unwrap();
    for (schema, succeeds) in [(SCHEMA, true), ("taken", false)] {
        let migrated = awa_driver::migrate(&mut link, &SchemaName::new(schema).unwrap()).await;
        assert_eq!(migrated.is_ok(), succeeds, "{migrated:?}");
        link.batch_execute("select").await.unwrap();
        assert_eq!(early_requests(), 0, "{schema}");
    }
}

macro_rules! begins_after_the_previous_transaction {
    ($name:ident, $core:ident, $postgres:ident) => {
        /// sqlx only queues the rollback of a dropped transaction.
        #[tokio::test]
        #[ignore = "slow tier"]
        async fn $name() {
            use $core::connection::Connection as _;

            let faulty = Faulty::new().await;
            let early_requests = count_early_requests(&faulty.proxy);
            let url = drivers::sqlx_url(&faulty.url);
            let mut connection = $postgres::PgConnection::connect(&url).await.unwrap();
            drop(Sqlx(&mut connection).begin().await.unwrap());
            Sqlx(&mut connection).begin().await.unwrap().commit().await.unwrap();
            assert_eq!(early_requests(), 0);
        }
    };
}

begins_after_the_previous_transaction!(sqlx_0_8_begins_in_turn, sqlx_core_0_8, sqlx_postgres_0_8);
begins_after_the_previous_transaction!(sqlx_0_9_begins_in_turn, sqlx_core_0_9, sqlx_postgres_0_9);
