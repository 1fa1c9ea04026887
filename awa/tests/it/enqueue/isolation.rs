//! Transactions that share no data neither block nor abort each other through Awa.

use awa::tokio_postgres::{Client, Error, error::SqlState};

use crate::common::{self, Bench, job};

/// What an application can call, where `#` is the transaction's own number. The first `OF_JOBS` handle single jobs and schedules.
const CALLS: [&str; 54] = [
    "enqueue('q', 'k')",
    "enqueue_job('q', 'k', run_at => now() + '1 h')",
    "track(JOB)",
    "track(JOB, array[TRACKED, BATCH])",
    "track(JOB, array[S.track(JOB)])",
    "batch(jsonb_build_array(JOB::jsonb), JOB)",
    "signal(TOKEN)",
    "signal('signal_#_' || md5('#'))",
    "signal_at(ADDRESS)",
    "send(MAILBOX)",
    "send_by_token(TOKEN)",
    "result(TRACKED)",
    "cancel(#)",
    "retry(#)",
    "notify_workers('q')",
    "set_schedule('new#', '@daily', JOB)",
    "set_schedule('old#', '@hourly', JOB)",
    "remove_schedule('old#')",
    "signal_at('early#')",
    "send('early#')",
    "send(ADDRESS)",
    "batch_progress(BATCH)",
    "request_outcome(#)",
    "list_schedules()",
    "load_job(#)",
    "restored_counts('q')",
    "notifications_enabled()",
    "declare_queue('new#')",
    "declare_queue('q')",
    "set_limits('plain#', running => 1)",
    "set_limits('limited#', running => 2, group_by => 'g')",
    "set_fairness('limited#', 'running')",
    "allow_unordered('limited#', false)",
    "halt_on_failure('limited#', false)",
    "set_group_limit('limited#', 'g', running => 1)",
    "pause_group('limited#', 'g')",
    "resume_group('limited#', 'g')",
    "remove_limits('limited#')",
    "pause_key('ordered#', 'a')",
    "resume_key('ordered#', 'a')",
    "enqueue_keyed('q', 'k', 'key#')",
    "enqueue_job('q', 'k', key => 'key#', until => 'started')",
    "enqueue_expiring('1 h', 'q', 'k', key => 'key#')",
    "enqueue_once('token#', 'q', 'k')",
    "cancel_batch(BATCH)",
    "counts('q')",
    "job_state(#)",
    "delete_finished(#)",
    "erase(jsonb_build_object('user', #))",
    "delete_message(#, 'votes', 1)",
    "remove_queue('plain#')",
    "set_rate('rate#', 1)",
    "take_rate('rate#')",
    "remove_rate('rate#')",
];
const OF_JOBS: usize = 18;
/// The calls from this one on need `READ COMMITTED`.
const OF_ANY_LEVEL: usize = 40;

const JOB: &str = r#"'{"queue": "q", "kind": "k"}'"#;

/// Two sessions, and new data for each of their transactions.
struct Pairs {
    bench: Bench,
    sessions: [Client; 2],
    number: u32,
}

impl Pairs {
    async fn new() -> Self {
        let bench = Bench::new().await;
        // Conflicts depend on query plans, so only the test may change the statistics.
        let frozen = "select format('alter table %s set (autovacuum_enabled = off)', oid::regclass) from pg_class
                       where relnamespace = 'tested_schema'::regnamespace and relkind = 'r'";
        bench.sql.batch_execute(&bench.texts(frozen).await.join(";")).await.unwrap();
        let sessions = [common::connect_to(&bench).await, common::connect_to(&bench).await];
        for session in &sessions {
            // The other transaction is not going to end, so any wait for it is a conflict.
            session.batch_execute("set statement_timeout = '30 s'").await.unwrap();
        }
        Self { bench, sessions, number: 0 }
    }

    /// With statistics that show small tables. The planner prefers to scan those, which locks them whole at `SERIALIZABLE`.
    async fn analyzed() -> Self {
        let mut pairs = Self::new().await;
        for call in &CALLS[..OF_ANY_LEVEL] {
            let statement = pairs.prepare(call).await;
            pairs.sessions[0].batch_execute(&statement).await.unwrap();
        }
        pairs.bench.execute("analyze").await;
        pairs
    }

    /// Creates what `call` refers to, and returns its statement.
    async fn prepare(&mut self, call: &str) -> String {
        self.number += 1;
        let number = self.number.to_string();
        let filled = |text: &str| text.replace("JOB", JOB).replace('#', &number);
        let mut statement = format!("select S.{call}");
        for (word, setup) in [
            ("TRACKED", "select S.track(JOB)"),
            ("BATCH", "select handle from S.batch(jsonb_build_array(JOB::jsonb))"),
            (
                "TOKEN",
                "insert into S.promises (job_id, name, kind, secret)
                 values (split_part(S.track(JOB), '_', 2)::bigint, 'paid', 'signal', gen_random_uuid())
                 returning 'signal_' || job_id || '_' || replace(secret::text, '-', '')",
            ),
            (
                "MAILBOX",
                "with job as materialized (select split_part(S.track(JOB), '_', 2)::bigint as id),
                 receive as (insert into S.promises (job_id, name, kind, deadline) select id, 'vote', 'signal', 'infinity' from job)
                 insert into S.promises (job_id, name, kind, address, last_sent, last_read, receiver)
                 select id, 'votes', 'signal', 'votes/#', 0, 0, 'vote' from job
                 returning address",
            ),
            (
                "ADDRESS",
                "insert into S.promises (job_id, name, kind, secret, address)
                 values (split_part(S.track(JOB), '_', 2)::bigint, 'paid', 'signal', gen_random_uuid(), 'order/#')
                 returning address",
            ),
            ("'old#'", "select 'old#', S.set_schedule('old#', '@daily', JOB)"),
            ("'ordered#'", "select 'ordered#', S.declare_queue('ordered#'), S.set_limits('ordered#', order_by => 'o')"),
            ("'rate#'", "select 'rate#', S.set_rate('rate#', 2)"),
            ("'plain#'", "select 'plain#', S.declare_queue('plain#')"),
            (
                "'limited#'",
                "select 'limited#', S.declare_queue('limited#'), S.set_limits('limited#', group_by => 'g'),
                        S.pause_group('limited#', 'g', '1 us')",
            ),
        ] {
            if call.contains(word) {
                let row = self.bench.sql.query_one(&self.bench.spelled(&filled(setup)), &[]).await;
                statement = statement.replace(word, &format!("'{}'", row.unwrap().get::<_, &str>(0)));
            }
        }
        self.bench.spelled(&filled(&statement))
    }

    /// Makes the calls in two overlapping transactions, in turn.
    async fn overlap(&mut self, level: &str, calls: &[&str]) -> Result<(), Error> {
        let mut statements = vec![format!("begin isolation level {level}; select"); 2];
        for call in calls {
            statements.push(self.prepare(call).await);
        }
        statements.extend(vec!["commit".to_owned(); 2]);
        for (session, statement) in self.sessions.iter().cycle().zip(statements) {
            if let Err(error) = session.batch_execute(&statement).await {
                for session in &self.sessions {
                    session.batch_execute("rollback").await.unwrap();
                }
                return Err(error);
            }
        }
        Ok(())
    }
}

/// Tries each ordered pair of `calls`. With `are_mixed`, each transaction then makes the other's call too.
async fn assert_no_conflicts(mut pairs: Pairs, level: &str, calls: &[&str], are_mixed: bool) {
    let mut conflicts = Vec::new();
    for &first in calls {
        for &second in calls {
            let calls = &[first, second, second, first][..if are_mixed { 4 } else { 2 }];
            if let Err(error) = pairs.overlap(level, calls).await {
                conflicts.push(format!(
                    "{first} and {second}: {:?}",
                    error.as_db_error().map(|e| e.message())
                ));
            }
        }
    }
    assert!(conflicts.is_empty(), "{conflicts:#?}");
}

#[tokio::test]
#[ignore = "large"]
async fn no_two_calls_conflict_at_serializable() {
    for pairs in [Pairs::new().await, Pairs::analyzed().await] {
        assert_no_conflicts(pairs, "serializable", &CALLS[..OF_ANY_LEVEL], false).await;
    }
}

#[tokio::test]
#[ignore = "large"]
async fn calls_for_jobs_can_be_mixed_at_serializable() {
    for pairs in [Pairs::new().await, Pairs::analyzed().await] {
        assert_no_conflicts(pairs, "serializable", &CALLS[..OF_JOBS], true).await;
    }
}

/// The functions for applications are those with a comment.
#[tokio::test]
#[ignore = "slow tier"]
async fn every_function_is_tried_at_each_level_that_it_accepts() {
    let mut pairs = Pairs::new().await;
    let public = "select proname::text from pg_proc
                   where pronamespace = 'tested_schema'::regnamespace and obj_description(oid, 'pg_proc') is not null order by 1";
    let mut untried = pairs.bench.texts(public).await;
    untried.retain(|name| !CALLS.iter().any(|call| call.starts_with(&format!("{name}("))));
    // Two read nothing, and all callers of the third change the same setting.
    assert_eq!(untried, ["arg_path", "functions_version", "set_notifications"]);
    for call in &CALLS[OF_ANY_LEVEL..] {
        for level in ["repeatable read", "serializable"] {
            let error = pairs.overlap(level, &[call]).await.unwrap_err();
            assert_eq!(error.code(), Some(&SqlState::ACTIVE_SQL_TRANSACTION), "{call}");
        }
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_library_builds_workflows_in_overlapping_serializable_transactions() {
    let Pairs { bench, sessions, .. } = Pairs::new().await;
    for session in &sessions {
        session.batch_execute("begin isolation level serializable").await.unwrap();
        let parent = bench.client.track(job(1)).tx(session).await.unwrap();
        bench.client.track(job(2).after([parent.handle()])).tx(session).await.unwrap();
        bench.client.batch([job(3)]).tx(session).await.unwrap();
        bench.client.enqueue(job(4)).tx(session).await.unwrap();
    }
    for session in &sessions {
        session.batch_execute("commit").await.unwrap();
    }
    assert_eq!(bench.rows("live_jobs").await, 8);
}

/// Several functions take another path at `SERIALIZABLE`.
#[tokio::test]
#[ignore = "slow tier"]
async fn results_do_not_depend_on_the_isolation_level() {
    let mut pairs = Pairs::new().await;
    let unknown = format!("signal('signal_1_{}')", "0".repeat(32));
    for level in ["read committed", "serializable"] {
        for (call, expected) in [
            ("signal(TOKEN) || ' ' || S.signal(TOKEN)", "accepted duplicate"),
            ("signal(replace(TOKEN, 'signal_', 'signal_9'))", "unknown_token"),
            ("signal(TRACKED)", "unknown_token"),
            (&unknown, "unknown_token"),
            ("result(TRACKED)::text", "(pending,,)"),
            ("remove_schedule('old#') || ' ' || S.remove_schedule('old#')", "true false"),
            ("declare_queue('new#', 2) || ' ' || S.declare_queue('new#')", "2 2"),
            ("set_limits('plain#', running => 3)::text || S.remove_limits('plain#')", "true"),
        ] {
            let (statement, session) = (pairs.prepare(call).await, &pairs.sessions[0]);
            session.batch_execute(&format!("begin isolation level {level}")).await.unwrap();
            let row = session.query_one(&statement, &[]).await.unwrap();
            assert_eq!(row.get::<_, &str>(0), expected, "{call} at {level}");
            session.batch_execute("commit").await.unwrap();
        }
    }
    assert_eq!(pairs.bench.rows("schedules").await, 0);
    assert_eq!(pairs.bench.rows("promises where secret is null or job_id < 0").await, 0);
    assert_eq!(pairs.bench.rows("queue_limits where (epoch, version) = (2, 2)").await, 2);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_parent_may_finish_during_a_serializable_transaction() {
    let mut pairs = Pairs::new().await;
    let depend = pairs.prepare("track(JOB, array[TRACKED])").await;
    let worker = || {
        awa::Worker::new(pairs.bench.client.clone()).queue("q", 1).fallback(|_| async { Ok(()) })
    };
    let session = &pairs.sessions[0];
    session.batch_execute("begin isolation level serializable; select").await.unwrap();
    awa::testing::drain(worker()).await.unwrap();
    session.batch_execute(&format!("{depend}; commit")).await.unwrap();
    awa::testing::drain(worker()).await.unwrap();
    assert_eq!(pairs.bench.client.counts("q").await.unwrap().completed, 2);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn redeclaring_a_queue_ignores_shards_that_are_being_added() {
    let calls = ["declare_queue('q', 3)", "declare_queue('q')"];
    Pairs::new().await.overlap("serializable", &calls).await.unwrap();
}

mod slow {
    use super::*;

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn all_calls_can_be_mixed_at_repeatable_read() {
        assert_no_conflicts(Pairs::new().await, "repeatable read", &CALLS[..OF_ANY_LEVEL], true)
            .await;
    }

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn all_calls_can_be_mixed_at_read_committed() {
        assert_no_conflicts(Pairs::new().await, "read committed", &CALLS, true).await;
    }
}
