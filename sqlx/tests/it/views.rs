//! sqlx can read Awa's views. `python/tests/test_views.py` covers every state and several time zones.

use awa::engine::limits::RUN_AT_MAX;
use awa::{Client, Job, SchemaName, Worker, testing};
use awa_devpg::Server;
use sqlx_core_0_8::column::Column as _;
use sqlx_core_0_8::connection::Connection as _;
use sqlx_core_0_8::query::query;
use sqlx_core_0_8::row::Row as _;
use sqlx_postgres_0_8::PgConnection;

use crate::common::url;

/// 9999-12-31 as PostgreSQL sends it. The `time` crate panics after that day, in whichever offset.
const LAST_DAY_US: i64 = 2_921_939 * 86_400_000_000;

#[tokio::test]
#[ignore = "slow tier"]
async fn blocked_and_cancelled_jobs_have_readable_times() {
    let server = Server::exclusive().unwrap();
    let script = awa::migration_script(&SchemaName::new("awa").unwrap());
    let database = format!("{} dbname={}", server.url(), server.create_database(&script).unwrap());
    let client = Client::connect(&database, "awa").await.unwrap();
    let mut connection = PgConnection::connect(&url(&database)).await.unwrap();
    query("select awa.set_limits('default', group_by => 'tenant'), awa.pause_group('default', '')")
        .execute(&mut connection)
        .await
        .unwrap();
    for is_cancelled in [false, true] {
        let job = || Job::new("k", &());
        let parked = client.track(job()).await.unwrap();
        let dependant = client.track(job().after([parked.handle()])).await.unwrap();
        let last = client.enqueue(job().run_at(awa::system_time(RUN_AT_MAX))).await.unwrap();
        let worker = Worker::new(client.clone()).queue("default", 1).fallback(|_| async { Ok(()) });
        assert!(testing::drain(worker).await.unwrap().is_empty());
        for job in [dependant.id(), parked.id(), last].into_iter().filter(|_| is_cancelled) {
            let outcome = client.cancel_waiting(job).await.unwrap();
            assert_eq!(outcome, awa::CancelOutcome::Cancelled);
        }
    }
    for view in ["live_jobs", "terminal_jobs"] {
        let rows =
            query(&format!("select * from awa.{view}")).fetch_all(&mut connection).await.unwrap();
        assert_eq!(rows.len(), 3, "{view}");
        let columns =
            rows[0].columns().iter().filter(|c| c.type_info().to_string() == "TIMESTAMPTZ");
        let times = columns
            .flat_map(|c| rows.iter().map(|row| row.get_unchecked::<Option<i64>, _>(c.ordinal())));
        assert_eq!(times.flatten().max(), Some(LAST_DAY_US), "{view}");
    }
}
