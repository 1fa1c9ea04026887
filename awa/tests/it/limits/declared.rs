//! Limits that code declares at every start.

use tracing::level_filters::LevelFilter;

use super::*;
use crate::common::connect_to;
use crate::common::log::Log;

fn running(jobs: u32) -> Limits {
    Limits::new().running(jobs)
}

/// Declares limits as a starting service does, and returns the limits that apply.
async fn start(client: &Client, limits: Limits) -> Option<Limits> {
    client.declare_queue("q", 1).await.unwrap();
    client.declare_limits("q", limits).await.unwrap();
    client.limited_queues().await.unwrap().pop()?.limits
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_operators_change_lasts_until_that_setting_is_declared_differently() {
    on_both(async |client| {
        let (log, _guard) = Log::start(LevelFilter::WARN);
        // The database stores this period with less precision.
        let code = |jobs| running(jobs).rate(Rate::new(1, Duration::from_secs(1) / 3));
        let tuned = |jobs| running(jobs).rate(Rate::per_hour(1));
        start(client, code(10)).await.unwrap();
        start(client, code(10)).await.unwrap();
        assert_eq!(log.count("declaration"), 0);

        client.set_limits("q", tuned(2)).await.unwrap();
        assert_eq!(start(client, code(10)).await, Some(tuned(2)), "a restart");
        assert_eq!(log.count("differ from the declaration"), 1);
        assert_eq!(start(client, code(20)).await, Some(tuned(20)), "a deploy");
        assert_eq!(log.count("were set elsewhere"), 1);
        assert_eq!(start(client, code(10)).await, Some(tuned(10)), "a rollback");
        client.remove_queue("q").await.unwrap();
        assert_eq!(start(client, code(10)).await, Some(tuned(10)), "a queue that was removed");
        assert_eq!(start(client, running(10)).await, Some(running(10)), "a deleted setting");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn declarations_meet_existing_removed_and_incompatible_limits() {
    on_both(async |client| {
        client.set_limits("q", ordered().running(9)).await.unwrap();
        let first = start(client, grouped().running(1)).await;
        assert_eq!(first, Some(grouped().order_by_arg("key").running(1)));

        client.remove_limits("q").await.unwrap();
        assert_eq!(start(client, grouped().running(1)).await, None);
        claim(client, 1).await;
        assert!(client.limited_queues().await.unwrap().is_empty());
        assert_eq!(start(client, grouped().running(1)).await, None);
        assert_eq!(start(client, grouped().running(2)).await, Some(grouped().running(2)));

        client.set_limits("q", grouped().each_group(Limit::running(1))).await.unwrap();
        assert_eq!(start(client, ordered()).await, Some(ordered()));

        // A rejected declaration is not stored.
        enqueue(client, "a1 a2").await;
        claim(client, 1).await;
        for _ in 0..2 {
            let error = client.declare_limits("q", running(3)).await.unwrap_err();
            assert!(error.to_string().contains("ordered jobs"), "{error}");
        }
        client.declare_limits("q", Limits::new()).await.unwrap_err();
        client.declare_limits("typo", running(3)).await.unwrap_err();
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_declaration_merges_with_a_change_that_it_waited_for() {
    let bench = Bench::new().await;
    let other = connect_to(&bench).await;
    let first_declaration = "select from S.queues where queue = 'q' for no key update;
        insert into S.declared_limits (queue, rate, period_us, burst) values ('q', 1, 1000000, 1);
        select S.set_limits('q', rate => 1, group_by => 'tenant')";
    let by_operator = "select S.set_limits('q', order_by => 'key')";
    for (change, jobs, kept) in [(first_declaration, 1, grouped()), (by_operator, 2, ordered())] {
        other.batch_execute(&bench.spelled(&format!("begin; {change}"))).await.unwrap();
        let commit = async {
            bench.blocked(1).await;
            other.batch_execute("commit").await.unwrap();
        };
        let (limits, ()) = tokio::join!(start(&bench.client, running(jobs)), commit);
        assert_eq!(limits, Some(kept.running(jobs)));
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_role_from_before_the_upgrade_can_declare() {
    let bench = Bench::new().await;
    bench
        .execute("drop table S.declared_limits; delete from S.schema_migrations where version > 62")
        .await;
    awa::migrate(&bench.url, &bench.schema).await.unwrap();
    assert_eq!(start(&bench.client, running(1)).await, Some(running(1)));
}
