//! Tests steps inside a caller's transaction: which of them its isolation level allows.

use awa_core::ask::{DeclareQueue, FindLanes};
use awa_core::ops::{Cancel, CountQueue, EnqueueAll, Prune, PruneOutcome, Rotate};
use awa_core::rules::Floor;
use awa_core::{BatchId, Kind, NewJob, QueueName, Ring, SchemaName, Step};
use awa_devpg::Server;
use awa_driver::tokio_postgres::{Client, IsolationLevel, Row};
use awa_driver::{Connector, Embedded, Session, Sql, Statements, migrate};
use awa_model_tests::samples::one_of_each;

/// A migrated schema with the queue `mail`, whose lanes were created first.
async fn installation(schema: &str) -> (Client, Session, Sql) {
    let server = Server::shared().unwrap();
    let connector = Connector::from_text(server.url()).unwrap();
    let mut client = connector.connect().await.unwrap().into_client();
    // As in the engine's own transactions: compiling a statement over the rings takes seconds.
    client.batch_execute("set jit = off").await.unwrap();
    let schema = SchemaName::new(schema).unwrap();
    migrate(&mut client, &schema).await.unwrap();
    let sql = Sql::new(schema);
    let own = connector.connect().await.unwrap().into_client();
    let mut session = Session::new(own, sql.clone(), Statements::Named);
    let declare = DeclareQueue::new(QueueName::new("mail").unwrap(), 1).unwrap();
    session.run(declare).await.unwrap().unwrap();
    (client, session, sql)
}

/// H88: a rescue computes the same key for a claim's fence as ends of attempts do, however many
/// claims there were.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_rescue_and_ends_agree_on_the_fence_of_a_claim() {
    let (client, _session, sql) = installation("embedded_fences").await;
    let find = sql.render(&Step::FindOverdue { limit: 1, except: vec![] }).sql;
    let (_, key) = find.split_once("pg_try_advisory_xact_lock(").unwrap();
    let key = key.split_once(") as fenced").unwrap().0.split_once(',').unwrap().1;
    let turn = 4096 * i64::from(u32::MAX);
    let near = [4096, 8192, turn / 2, turn / 2 + 4096, turn - 4096, turn, turn + 4096, 7 * turn];
    for claim in near {
        let ask = format!("select {key} from (select {claim}::bigint as batch_id) as found");
        let taken: i32 = client.query_one(&ask, &[]).await.unwrap().get(0);
        assert_eq!(taken.cast_unsigned(), Sql::fence_number(BatchId(claim)), "claim {claim}");
    }
}

/// Law 3, law 16: in a transaction with a single snapshot every step but enqueuing is refused, by
/// an error that names the level, before anything is done; the transaction goes on and commits. At
/// READ COMMITTED, and READ UNCOMMITTED, which PostgreSQL treats alike, none is refused.
#[tokio::test]
#[ignore = "large"]
async fn an_old_snapshot_takes_nothing_but_enqueues() {
    let (mut client, _session, sql) = installation("embedded_levels").await;
    let embedded = Embedded::new(sql);
    let steps = one_of_each().unwrap();
    let allowed: Vec<&str> =
        steps.iter().filter(|s| s.fits_any_snapshot()).map(Step::name).collect();
    assert_eq!(
        allowed,
        [
            "FindLanes",
            "EnqueueReady",
            "EnqueueReady",
            "ReadCursor",
            "CopyReady",
            "EnqueueDeferred",
            "EnqueueScheduled",
            "EnqueueScheduled",
            "Wake",
            "WakeCommitted",
            "ReadOwnXid",
            "AppendRequests",
            "TrackJobs",
            "TrackJobs",
            "TrackJobs",
            "SendSignal",
            "SignalAddress",
            "SendMessage",
            "SendMessage",
            "FindOpenLanes"
        ]
    );
    for (level, words) in [
        (IsolationLevel::RepeatableRead, "repeatable read"),
        (IsolationLevel::Serializable, "serializable"),
    ] {
        let transaction = client.build_transaction().isolation_level(level).start().await.unwrap();
        for step in &steps {
            let ran = embedded.run(&transaction, std::slice::from_ref(step)).await;
            if step.fits_any_snapshot() {
                ran.unwrap_or_else(|e| panic!("{step}: {e}"));
            } else {
                let refused = ran.unwrap_err();
                assert_eq!(refused.as_isolation(), Some(words), "{step}: {refused}");
                assert!(!refused.is_connection() && refused.sqlstate().is_none());
            }
        }
        transaction.commit().await.unwrap();
    }
    for level in [IsolationLevel::ReadCommitted, IsolationLevel::ReadUncommitted] {
        for step in &steps {
            let started = client.build_transaction().isolation_level(level).start().await;
            let transaction = started.unwrap();
            // As before the end of a handler's own transaction: FenceAttempt ends any other session.
            transaction.batch_execute("set local awa.ending = 'on'").await.unwrap();
            let ran = embedded.run(&transaction, std::slice::from_ref(step)).await;
            // Some samples name missing rows and fail; none is refused for the level.
            assert!(ran.err().is_none_or(|e| e.as_isolation().is_none()), "{step}");
            transaction.rollback().await.unwrap();
        }
    }
}

/// Law 16: refused steps would have given wrong answers: a snapshot older than a TRUNCATE shows a
/// moved job neither in its old place nor in its new one. The allowed enqueue is as good as any.
#[tokio::test]
async fn a_count_in_an_old_snapshot_is_refused_and_an_enqueue_is_not() {
    let (mut client, mut session, sql) = installation("embedded_counts").await;
    let embedded = Embedded::new(sql.clone());
    let mail = || QueueName::new("mail").unwrap();
    let lanes = session.run(FindLanes { queue: mail() }).await.unwrap().unwrap();
    let new = || NewJob::new(lanes[0].lane, Kind::new("k").unwrap(), "1".to_owned(), 1, None);
    let one = || EnqueueAll::new(vec![new().unwrap()], vec![]).unwrap();
    let job = session.run(one()).await.unwrap().unwrap().ready.jobs[0];

    let repeatable = client.build_transaction().isolation_level(IsolationLevel::RepeatableRead);
    let old = repeatable.start().await.unwrap();
    let read = sql.render(&Step::ReadCounts { queue: mail() }).sql;
    let seen = |row: &Row| row.get::<_, i64>("available") + row.get::<_, i64>("pruned_other");
    let before = old.query_one("select 1", &[]).await.unwrap();
    assert_eq!(before.get::<_, i32>(0), 1, "it has its snapshot");
    session.run(Cancel::new(job)).await.unwrap().unwrap();
    session.run(Rotate::ring(Ring::Queue)).await.unwrap().unwrap();
    let pruned = session.run(Prune::oldest(Ring::Queue, Floor::DEFAULT)).await.unwrap().unwrap();
    assert!(matches!(pruned, PruneOutcome::Pruned { folded_other: 1, .. }), "{pruned}");
    let count = CountQueue { queue: mail() };
    let exact = session.run(count.clone()).await.unwrap().unwrap().unwrap();
    assert_eq!(exact.total(), 1);
    let row = old.query_one(&*read, &[&"mail"]).await.unwrap();
    assert_eq!(seen(&row), 0, "what the old snapshot would make of it");

    let refused = embedded.drive(&old, count.clone()).await.unwrap_err();
    assert_eq!(refused.as_isolation(), Some("repeatable read"));
    assert!(
        refused
            .to_string()
            .ends_with("needs a read committed transaction, and this one is repeatable read"),
        "{refused}"
    );
    assert_eq!(embedded.drive(&old, one()).await.unwrap().ready.jobs.len(), 1);
    old.commit().await.unwrap();
    assert_eq!(session.run(count).await.unwrap().unwrap().unwrap().total(), 2);
}

/// H85: a step that needs an empty search path gets one on the caller's transaction too, and
/// restores the caller's, also before its statement's types are known.
#[tokio::test]
async fn a_callers_search_path_is_there_afterwards() {
    let (mut client, _session, sql) = installation("embedded_path").await;
    let embedded = Embedded::new(sql);
    let fits_better =
        "create or replace function public.unnest(bigint[]) returns setof bigint language plpgsql
                       as $$ begin raise exception 'foreign code ran'; end $$;
                       set search_path = \"$user\", public, \"a b\"";
    client.batch_execute(fits_better).await.unwrap();
    let transaction = client.transaction().await.unwrap();
    for _ in 0..2 {
        let count = CountQueue { queue: QueueName::new("mail").unwrap() };
        embedded.drive(&transaction, count).await.unwrap().unwrap();
        let path = transaction.query_one("show search_path", &[]).await.unwrap();
        assert_eq!(path.get::<_, &str>(0), "\"$user\", public, \"a b\"");
    }
    transaction.rollback().await.unwrap();
    client.batch_execute("drop function public.unnest(bigint[])").await.unwrap();
}
