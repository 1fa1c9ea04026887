//! Awa reports no more about a commit than it knows.

use std::ops::ControlFlow;
use std::time::Duration;

use awa::{
    Access, Attempt, CancelOutcome, Client, ClientOptions, Error, Failure, Job, JobState,
    Selection, Until, Worker,
};
use awa_core::ask::{AwaitStandby, LockLane};
use futures_util::future::join_all;
use tracing::level_filters::LevelFilter;

use super::sqlx_warnings::HIDDEN;
use crate::common::drivers::{self, DRIVERS};
use crate::common::faults::{private, soon, until};
use crate::common::log::Log;
use crate::common::standby::{self, AWAITS_STANDBY};
use crate::common::{
    Bench, SCHEMA, as_role, connect_to, grant, job, make_role, pause, with_settings,
};

const HOUR: Duration = Duration::from_secs(3600);
const WAYS: i64 = 7;

/// Enqueues the job with this number, which also selects the call.
async fn enqueue(client: &Client, number: i64) -> Result<(), Error> {
    let name = number.to_string();
    match number % WAYS {
        0 => client.enqueue_many([job(number), job(-1).run_in(HOUR)]).await.map(drop),
        1 => client.copy(vec![job(number)]).await.map(drop),
        2 => client.enqueue_keyed([job(number).key(&name)]).await.map(drop),
        3 => client.enqueue_once(&name, [job(number)]).await.map(drop),
        _ => client.enqueue(job(number)).await.map(drop),
    }
}

/// PostgreSQL handles a pending cancellation when it logs a slow COMMIT, after the transaction has committed.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn a_cancelled_enqueue_is_stored_at_most_once_and_never_after_a_certain_failure() {
    let server = private(&[("fsync", "on"), ("synchronous_commit", "on")]);
    let bench = Bench::on(&server).await;
    let slow = ["commit_delay=100000", "commit_siblings=0", "log_min_duration_statement=20"];
    let cancel = "select pg_cancel_backend(pid) from pg_stat_activity
                   where datname = current_database() and backend_xid is not null
                     and query_start < clock_timestamp() - interval '30 ms'";
    let mut numbers = 0..;
    for driver in DRIVERS {
        let client = drivers::client_on(driver, &with_settings(&bench.url, &slow), SCHEMA).await;
        let watchdog = async {
            loop {
                bench.execute(cancel).await;
                pause().await;
            }
        };
        let producers = until("a cancellation follows a commit", async || {
            let round = Vec::from_iter(numbers.by_ref().take(3 * WAYS as usize));
            let results = join_all(round.iter().map(|number| enqueue(&client, *number))).await;
            let mut was_late = false;
            for (number, result) in round.into_iter().zip(results) {
                let stored = bench.rows(&format!("ready_entries where args = '{number}'")).await;
                let allowed = match &result {
                    Ok(()) => 1..=1,
                    Err(error) if error.is_outcome_unknown() => 0..=1,
                    Err(_) => 0..=0,
                };
                assert!(allowed.contains(&stored), "{driver}: {stored} of {number}: {result:?}");
                was_late |= result.is_err() && stored == 1;
            }
            was_late
        });
        tokio::select! { () = producers => {}, () = watchdog => {} }
    }
}

/// An installation whose synchronous standby is down, and the connection string of sessions that wait for it.
async fn without_standby() -> (awa_devpg::Server, Bench, String) {
    let server = standby::server();
    let bench = Bench::on(&server).await;
    let url = with_settings(&bench.url, &["synchronous_commit=on", "client_min_messages=error"]);
    (server, bench, url)
}

/// Checks that `call` waits for the standby, cancels that wait, and returns the call's result.
async fn cancel_wait<T>(bench: &Bench, what: &str, call: impl IntoFuture<Output = T>) -> T {
    let mut call = Box::pin(call.into_future());
    let waiting = format!("select count(*) {AWAITS_STANDBY}");
    tokio::select! {
        _ = &mut call => panic!("{what} was confirmed without the standby"),
        _ = bench.until(&waiting, |sessions| sessions > 0) => {}
    }
    bench.execute(&format!("select pg_cancel_backend(pid) {AWAITS_STANDBY}")).await;
    soon(what, call).await
}

async fn await_payment(attempt: Attempt) -> Result<(), Failure> {
    Ok(attempt.signal("paid").await?.wait::<u32>(HOUR).await.map(drop)?)
}

/// The first call's commit is visible although the standby lacks it, as after a crash of the primary.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn a_repeated_call_waits_for_the_synchronous_standby() {
    let (_server, bench, url) = without_standby().await;
    let order = bench.client.track(Job::new("order", &()).queue("q")).await.unwrap();
    let worker = Worker::new(bench.client.clone()).queue("q", 1).fallback(await_payment);
    awa::testing::drain(worker).await.unwrap();
    let awaited = bench.client.workflow(order.id()).await.unwrap().awaited.unwrap();
    let signal = format!("signal('{}')", awaited.handle.unwrap());

    let sql = connect_to(&bench).await;
    sql.batch_execute("set synchronous_commit = on").await.unwrap();
    for call in [
        "enqueue_once('sql', 'q', 'k')",
        "enqueue_keyed('q', 'k', 'sql')",
        "signal_at('order/1')",
        &signal,
    ] {
        let call = bench.spelled(&format!("select S.{call}"));
        bench.execute(&call).await;
        cancel_wait(&bench, &call, sql.batch_execute(&call)).await.unwrap();
    }
    for driver in DRIVERS {
        let client = drivers::client_on(driver, &url, SCHEMA).await;
        bench.client.enqueue_once(driver, [job(0)]).await.unwrap();
        drop(cancel_wait(&bench, "a token", client.enqueue_once(driver, [job(0)])).await);
        bench.client.track(job(0).key("tracked")).await.unwrap();
        drop(cancel_wait(&bench, "a tracked job", client.track(job(0).key("tracked"))).await);
        for (until, jobs) in [(Until::Done, 1), (Until::Forever, 2), (Until::Started, 1)] {
            let keyed = |n| job(n).key(&format!("{until:?} {n}")).unique(until);
            bench.client.enqueue_keyed((0..jobs).map(keyed)).await.unwrap();
            drop(cancel_wait(&bench, "a key", client.enqueue_keyed((0..jobs).map(keyed))).await);
        }
    }
}

/// Waiting for the standby must not break a program whose call has nothing to write.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_call_that_changes_nothing_needs_no_privilege_to_write() {
    let (_server, bench, _) = without_standby().await;
    let id = bench.enqueue(1).await[0];
    bench.client.cancel_waiting(id).await.unwrap();
    make_role(&bench.sql, "looks").await;
    grant(&bench.sql, SCHEMA, "looks", Access::Reader).await;
    let reader = Client::connect(as_role(&bench.url, "looks"), SCHEMA).await.unwrap();
    for client in [reader, bench.client.read_only()] {
        let outcome = client.cancel_waiting(id).await.unwrap();
        assert_eq!(outcome, CancelOutcome::AlreadyEnded(JobState::Cancelled));
        let report = client.jobs(Selection::all().kind("none")).discard().await.unwrap();
        assert_eq!(report.changed(), 0);
    }
}

/// The step's first commit is visible, but its session was ended before the standby had it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_repeated_step_transaction_waits_for_the_synchronous_standby() {
    let server = private(&[("synchronous_commit", "local")]);
    let bench = Bench::on(&server).await;
    let url = with_settings(&bench.url, &["synchronous_commit=on"]);
    let (sender, mut attempts) = tokio::sync::mpsc::unbounded_channel();
    let worker = Worker::new(Client::connect(&url, SCHEMA).await.unwrap()).queue("q", 1);
    let worker = worker.maintenance(None).fallback(move |attempt| {
        sender.send(attempt).unwrap();
        std::future::pending()
    });
    let _worker = worker.start().await.unwrap();
    bench.enqueue(1).await;
    let attempt = soon("the job starts", attempts.recv()).await.unwrap();
    attempt.step("first", || async { Ok::<_, Failure>(()) }).await.unwrap();
    bench.execute("alter system set synchronous_standby_names = 'down'").await;
    bench.execute("select pg_reload_conf()").await;
    let is_defined = "select count(*) where current_setting('synchronous_standby_names') <> ''";
    bench.until(is_defined, |rows| rows == 1).await;

    let debit = async || {
        let mut postgres = awa::connect(url.as_str()).await.unwrap();
        match attempt.begin_step::<u32, _>("debit", &mut postgres).await? {
            ControlFlow::Break(value) => Ok(value),
            ControlFlow::Continue(step) => step.commit(7).await,
        }
    };
    let terminate = async || {
        bench.until(&format!("select count(*) {AWAITS_STANDBY}"), |sessions| sessions > 0).await;
        bench.execute(&format!("select pg_terminate_backend(pid) {AWAITS_STANDBY}")).await;
    };
    let (first, ()) = tokio::join!(debit(), terminate());
    assert!(first.is_err(), "{first:?}");
    bench.until("select count(*) from S.promises where name = 'debit'", |rows| rows == 1).await;
    assert!(cancel_wait(&bench, "a step", debit()).await.is_err());
}

/// PostgreSQL confirms such a commit, and only adds a warning.
#[tokio::test]
#[ignore = "large"]
async fn a_cancelled_wait_for_the_standby_leaves_the_outcome_unknown() {
    let (_server, bench, quiet_url) = without_standby().await;
    let (log, _guard) = Log::start(LevelFilter::WARN);
    let url = with_settings(&bench.url, &["synchronous_commit=on"]);
    let clients = DRIVERS.into_iter().flat_map(|driver| [(driver, &url), (driver, &quiet_url)]);
    let mut wrong = Vec::new();
    for (driver, url) in clients {
        let client = drivers::client_on(driver, url, SCHEMA).await;
        let mut results = Vec::new();
        for number in 0..WAYS {
            results.push(cancel_wait(&bench, "an enqueue", enqueue(&client, number)).await);
        }
        // A cancellation retries, but gives up too.
        let ids = bench.enqueue(1).await;
        results.push(standby::with_watchdog(&bench.sql, client.cancel(&ids, HOUR)).await.map(drop));
        let is_right = |error: &Error| {
            error.is_outcome_unknown() && format!("{error:#}").contains("synchronous standby")
        };
        results.retain(|result| !result.as_ref().is_err_and(is_right));
        wrong.extend(results.iter().map(|result| format!("{driver}: {result:?}")));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    assert_eq!(log.count("no transaction in progress"), 0);
    for migration in ["a migration", "a repeated migration"] {
        let result = cancel_wait(&bench, migration, awa::migrate(&quiet_url, "other")).await;
        assert!(result.as_ref().is_err_and(Error::is_outcome_unknown), "{migration}: {result:?}");
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_client_warns_if_its_settings_hide_cancelled_waits() {
    let (_server, bench, quiet_url) = without_standby().await;
    for driver in DRIVERS {
        let (log, _guard) = Log::start(LevelFilter::ERROR);
        drivers::client_on(driver, &quiet_url, SCHEMA).await;
        assert_eq!(log.count(HIDDEN), usize::from(driver != "own"), "{driver}");
        let local = with_settings(&bench.url, &["client_min_messages=error"]);
        let (log, _guard) = Log::start(LevelFilter::WARN);
        drivers::client_on(driver, &local, SCHEMA).await;
        assert_eq!(log.count(HIDDEN), 0, "{driver}");
    }
}

#[tokio::test]
#[ignore = "waits"]
async fn a_long_wait_for_the_standby_is_logged() {
    let (_server, _bench, url) = without_standby().await;
    let (log, _guard) = Log::start(LevelFilter::WARN);
    let options = ClientOptions { answer_within: Duration::from_secs(2), ..Default::default() };
    let client = Client::connect_with(&url, SCHEMA, options).await.unwrap();
    tokio::select! {
        result = enqueue(&client, 0) => panic!("{result:?}"),
        () = log.until("is waiting for the synchronous standby") => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits"]
async fn a_blocked_migration_does_not_advise_terminating_a_commit() {
    let (_server, bench, url) = without_standby().await;
    bench.execute("drop function S.functions_version").await;
    let schema = awa::SchemaName::new(SCHEMA).unwrap();
    let mut migrator = connect_to(&bench).await;
    let holder = awa::connect(url.as_str()).await.unwrap();
    for work in ["select from S.live_jobs", "lock S.schema_migrations in share mode"] {
        let commit = bench.spelled(&format!("{work}; select S.await_standby()"));
        let migrate = async {
            bench
                .until(&format!("select count(*) {AWAITS_STANDBY}"), |sessions| sessions > 0)
                .await;
            let result = awa_driver::migrate_within(&mut migrator, &schema, Duration::ZERO).await;
            bench.execute(&format!("select pg_cancel_backend(pid) {AWAITS_STANDBY}")).await;
            result.unwrap_err().to_string()
        };
        let (committed, error) = tokio::join!(holder.batch_execute(&commit), migrate);
        committed.unwrap();
        assert!(error.contains("synchronous standby") && !error.contains("terminate"), "{error}");
    }
}

#[tokio::test]
#[ignore = "waits"]
async fn a_blocked_worker_does_not_advise_terminating_a_commit() {
    let (_server, bench, url) = without_standby().await;
    let (log, _guard) = Log::start(LevelFilter::DEBUG);
    bench.enqueue(1).await;
    let holder = Client::connect(&url, SCHEMA).await.unwrap();
    let commit = (LockLane { lane: bench.lane().await }, AwaitStandby);
    let blocked = async {
        bench.until(&format!("select count(*) {AWAITS_STANDBY}"), |sessions| sessions > 0).await;
        let worker = Worker::new(bench.client.clone()).queue("q", 1).maintenance(None);
        let _worker = worker.fallback(await_payment).start().await.unwrap();
        log.until("a claim is still blocked").await;
    };
    tokio::select! { done = holder.run(commit) => panic!("{done:?}"), () = blocked => {} }
    assert_eq!(log.count("a claim was blocked"), 1);
    assert!(log.count("so restore the standby") > 0 && log.count("pg_terminate_backend") == 0);
}

/// After an early error in COPY, tokio-postgres gives each response to the wrong request.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_connection_is_closed_after_a_failed_copy() {
    let bench = Bench::new().await;
    bench
        .execute(
            "create sequence S.rejected;
             create function S.reject() returns trigger language plpgsql as $$
               begin perform setval('S.rejected', pg_backend_pid()); raise 'no'; end $$;
             create trigger reject before insert on S.ready_entries
               for each row when (new.args = '1') execute function S.reject()",
        )
        .await;
    for driver in DRIVERS {
        let client = drivers::client_on(driver, &bench.url, SCHEMA).await;
        let error = client.copy(vec![job(1)]).await.unwrap_err();
        assert!(!error.is_connection(), "{error:#}");
        let open = "select count(*) from pg_stat_activity, S.rejected where pid = last_value";
        bench.until(open, |sessions| sessions == 0).await;

        // A lock timeout precedes the data.
        let url = with_settings(&bench.url, &["lock_timeout=20ms"]);
        let client = drivers::client_on(driver, &url, SCHEMA).await;
        bench.execute("begin; lock S.ready_entries in share mode").await;
        let error = client.copy(vec![job(2)]).await.unwrap_err();
        assert!(error.as_refusal().is_some(), "{driver}: {error:#}");
        bench.execute("rollback").await;
        assert_eq!(client.copy(vec![job(3)]).await.unwrap(), 1);
    }
    assert_eq!(bench.rows("ready_entries").await, DRIVERS.len() as i64);
}
