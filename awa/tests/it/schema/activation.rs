//! Activation, with rows written as release v044 writes them.

use std::time::Duration;

use awa::engine::ask::Activate;
use awa::tokio_postgres::error::SqlState;
use awa::{Access, DeactivateOutcome, Failure, UserError, Worker};

use crate::common::faults::soon;
use crate::common::{self, Bench, as_role};

/// Registers older workers whose last heartbeat has this age.
fn older_workers(count: u32, age: &str) -> String {
    format!(
        "insert into S.workers (worker_id, beat_at, host, process_id, version, queues, kinds)
         select n, now() - interval '{age}', 'web', n, '0.1.0', '{{q}}', '{{k}}' from generate_series(1, {count}) as n"
    )
}

const OLDER_LEADER: &str = "
    insert into S.leadership (holder, expires_at) values (7, now() + interval '1 min')
        on conflict (singleton) do update set holder = excluded.holder, expires_at = excluded.expires_at";

async fn activate(bench: &Bench) -> Result<(), awa::Error> {
    bench.client.run(Activate).await.map(Result::unwrap)
}

async fn rejected_for(bench: &Bench) -> String {
    let error = activate(bench).await.unwrap_err();
    let Some(UserError::OlderPrograms { processes }) = error.as_user_error() else {
        panic!("{error:#}");
    };
    processes.clone()
}

async fn run_a_job(bench: &Bench) {
    bench.enqueue(1).await;
    let worker = Worker::new(bench.client.clone()).queue("q", 1);
    let worker = worker.fallback(async |_| Ok::<_, Failure>(())).start().await.unwrap();
    soon("a job completes", worker.watch().wait_for(|s| s.completed == 1)).await.unwrap();
    bench.until("select count(*) from S.leadership where expires_at > now()", |n| n == 1).await;
    activate(bench).await.unwrap();
    worker.shutdown(Duration::from_secs(30)).await.unwrap();
}

#[tokio::test]
async fn live_older_programs_are_named_and_prevent_activation() {
    let bench = Bench::new().await;
    bench.execute(&older_workers(12, "-1 h")).await;
    let processes = rejected_for(&bench).await;
    assert!(processes.starts_with("process 1 on web, process 2 on web, "), "{processes}");
    assert!(processes.ends_with(", process 10 on web and 2 more"), "{processes}");

    bench
        .execute("update S.workers set beat_at = now() - interval '31 s' where worker_id > 1")
        .await;
    // A takeover leaves the previous leader's protocol in the row.
    bench.execute("insert into S.leadership values (true, 3, now(), 45, 3, 1)").await;
    bench.execute(OLDER_LEADER).await;
    assert_eq!(rejected_for(&bench).await, "the leader, process 1 on web");
    assert!(!bench.client.is_activated().await.unwrap());

    bench
        .execute(
            "delete from S.workers where worker_id = 1; update S.leadership set expires_at = now()",
        )
        .await;
    activate(&bench).await.unwrap();
    assert!(bench.client.is_activated().await.unwrap());
}

#[tokio::test]
async fn a_handler_that_cannot_activate_is_unsupported() {
    let bench = Bench::new().await;
    bench.execute(OLDER_LEADER).await;
    let error = activate(&bench).await.unwrap_err();
    let wrapped = anyhow::Error::new(error.clone()).context("extend");
    for failure in [Failure::from(error), awa::IntoFailure::into_failure(wrapped)] {
        assert!(failure.is_unsupported() && failure.message().ends_with("the leader"), "{failure}");
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn only_older_programs_are_excluded() {
    let bench = Bench::new().await;
    run_a_job(&bench).await;
    // A migration restores the defaults together with their function.
    bench.execute("drop function S.older_protocol, S.functions_version cascade").await;
    awa::migrate(&bench.url, &bench.schema).await.unwrap();
    run_a_job(&bench).await;
    assert_eq!(bench.rows("activations").await, 1);

    let claim = |table: &str| {
        format!(
            "insert into S.{table} (claim_slot, n, batch_id, ready_slot, ready_generation, lane_id, claimed_at, lane_seqs,
                                    run_leases, attempts)
             values (7, 1, 1, 0, 1, 1, now(), '{{1}}', '{{1}}', '{{1}}')"
        )
    };
    let claims = ["lease_claim_batches", "lease_claim_batches_7"].map(claim);
    let writes = [&claims[0], &claims[1], &older_workers(1, "0 s"), OLDER_LEADER];
    for write in writes {
        let error = bench.sql.batch_execute(&bench.spelled(write)).await.unwrap_err();
        assert_eq!(error.code(), Some(&SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE), "{write}");
    }
    assert_eq!(bench.client.deactivate().await.unwrap(), DeactivateOutcome::Deactivated);
    for write in writes {
        bench.execute(&format!("begin; {write}; rollback")).await;
    }
}

/// The lease commits while the deactivation waits for its lock.
#[tokio::test]
async fn deactivation_sees_a_use_that_it_waited_for() {
    let bench = Bench::new().await;
    activate(&bench).await.unwrap();
    let user = awa::connect(&*bench.url).await.unwrap();
    let extend = "begin; select S.activate();
                  insert into S.leases values (0, 0, 1, 1, 1, 4096, 0, 1, 1, 1, 'running', now(), null)";
    user.batch_execute(&bench.spelled(extend)).await.unwrap();
    let commit = async {
        bench.until("select count(*) from pg_locks where not granted", |n| n == 1).await;
        user.batch_execute("commit").await.unwrap();
    };
    let deactivate = async {
        loop {
            match bench.client.deactivate().await {
                Err(error) if error.as_refusal().is_some() => {}
                outcome => break outcome.unwrap(),
            }
        }
    };
    let ((), outcome) = tokio::join!(commit, deactivate);
    assert_eq!(outcome, DeactivateOutcome::InUse(vec![("extended attempts".to_owned(), 1)]));
    assert!(bench.client.is_activated().await.unwrap());

    bench.execute("delete from S.leases").await;
    assert_eq!(bench.client.deactivate().await.unwrap(), DeactivateOutcome::Deactivated);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn producers_can_activate_and_only_workers_can_deactivate() {
    let bench = Bench::new().await;
    for (access, expected) in [
        (Access::Reader, [false, false]),
        (Access::Producer, [true, false]),
        (Access::Worker, [true, true]),
    ] {
        let role = format!("awa tests activation {access:?}");
        common::make_role(&bench.sql, &role).await;
        common::grant(&bench.sql, &bench.schema, &role, access).await;
        let session = awa::connect(&*as_role(&bench.url, &role)).await.unwrap();
        let calls = [
            "begin isolation level serializable; select S.activate(); commit",
            "rollback; select S.deactivate()",
        ];
        for (call, is_allowed) in calls.into_iter().zip(expected) {
            let done = session.batch_execute(&bench.spelled(call)).await;
            let denied = (!is_allowed).then_some(SqlState::INSUFFICIENT_PRIVILEGE);
            assert_eq!(done.err().map(|e| e.code().unwrap().clone()), denied, "{role}: {call}");
        }
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn releases_are_told_apart_and_an_excluded_worker_is_reported() {
    let bench = Bench::new().await;
    bench.execute(&older_workers(2, "31 s")).await;
    bench.execute("update S.workers set protocol = 1 where worker_id = 2").await;
    let worker = Worker::new(bench.client.clone()).queue("q", 1).maintenance(None);
    let worker = worker.fallback(async |_| Ok::<_, Failure>(())).start().await.unwrap();
    for is_activated in [true, false] {
        if is_activated {
            activate(&bench).await.unwrap();
        } else {
            assert_eq!(bench.client.deactivate().await.unwrap(), DeactivateOutcome::Deactivated);
        }
        let workers = bench.client.workers().await.unwrap();
        let mut listed = Vec::from_iter(workers.iter().map(|w| (w.schema_version, w.is_excluded)));
        listed.sort_unstable();
        assert_eq!(listed, [(44, is_activated), (53, false), (common::LATEST, false)]);

        let found = bench.client.diagnose().await.unwrap().into_iter();
        let found = Vec::from_iter(found.filter(|f| f.problem == awa::Problem::WorkerExcluded));
        assert_eq!(found.len(), usize::from(is_activated));
        assert!(found.iter().all(|f| f.to_string().contains("schema v044")), "{found:?}");

        let beat = bench.spelled("update S.workers set beat_at = now() where worker_id = $1");
        bench.sql.execute(&beat, &[&2_i64]).await.unwrap();
        let rejected = bench.sql.execute(&beat, &[&1_i64]).await.err();
        let expected = is_activated.then_some(&SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE);
        assert_eq!(rejected.as_ref().and_then(|error| error.code()), expected);
    }
    worker.shutdown(Duration::from_secs(30)).await.unwrap();
}
