//! A caller repeats a call that was dropped, or whose outcome is unknown. Even if the repeated call finds nothing to do, it must
//! wait for the synchronous standby: a failover could otherwise undo what it reports.

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt as _;

use super::calls;
use super::harness::Effect;
use super::stage::{Case, Stage};
use crate::common::drivers::{self, DRIVERS};
use crate::common::faults::soon;
use crate::common::{Bench, MAINTAINER, SCHEMA, connect_to, standby, with_settings};

const MAINTENANCE: &str = "the leader repeats maintenance that a failover has undone";

/// Changes that need not wait, and the reason.
const EXEMPT: &[(&str, &str)] = &[
    ("Client::prune", MAINTENANCE),
    ("Client::promote_due", MAINTENANCE),
    ("Client::rescue_overdue", MAINTENANCE),
    ("MaintenanceService::shutdown", MAINTENANCE),
    ("Attempt::extend", "runs on its worker's client, and always writes"),
    ("installation::drop_installation", "fails if it is repeated"),
    ("testing::advance", "only tests call it"),
];

/// Calls that must wait even where their case has no visible effect.
const UNOBSERVED: &[&str] = &["Client::cancel", "Jobs::dead_letter", "Client::accept_copy"];

fn must_wait(case: &&Case) -> bool {
    let is = |name: &&str| case.names.starts_with(name);
    (case.effect != Effect::Nothing || UNOBSERVED.iter().any(is))
        && !EXEMPT.iter().any(|(name, _)| is(name))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn every_repeated_change_waits_for_the_synchronous_standby() {
    let server = standby::server();
    let mut hasty = Vec::new();
    for cases in calls::ALL {
        let mut stage = Stage::on(Bench::on(&server).await).await;
        let synchronous = with_settings(
            &stage.bench.url,
            &[&format!("role={MAINTAINER}"), "synchronous_commit=on"],
        );
        for case in cases.iter().filter(must_wait) {
            stage.connect_by(stage.bench.client.clone(), stage.bench.url.clone());
            stage.arrange(case.needs).await;
            let serial = stage.serial.get();
            (case.call)(&stage).await;
            for driver in DRIVERS {
                let client = drivers::client_on(driver, &synchronous, SCHEMA).await;
                stage.connect_by(client, standby::synchronous(&stage.bench.url));
                stage.serial.set(serial);
                let call = AssertUnwindSafe((case.call)(&stage)).catch_unwind();
                if !standby::is_awaited_by(&stage.bench.sql, call).await {
                    hasty.push(format!("{} on {driver}", case.names));
                }
            }
        }
    }
    assert!(hasty.is_empty(), "{hasty:#?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn every_change_has_an_unknown_outcome_if_its_waits_are_cancelled() {
    let server = standby::server();
    let mut wrong = Vec::new();
    for (cases, driver) in calls::ALL.iter().flat_map(|cases| [(cases, "own"), (cases, "sqlx-0.8")])
    {
        let mut stage = Stage::on(Bench::on(&server).await).await;
        let synchronous = with_settings(&stage.bench.url, &["synchronous_commit=on"]);
        for case in cases.iter().filter(must_wait) {
            stage.connect_by(stage.bench.client.clone(), stage.bench.url.clone());
            stage.arrange(case.needs).await;
            let client = drivers::client_on(driver, &synchronous, SCHEMA).await;
            stage.connect_by(client, standby::synchronous(&stage.bench.url));
            let call = AssertUnwindSafe((case.call)(&stage)).catch_unwind();
            let result = standby::with_watchdog(&stage.bench.sql, soon(case.names, call)).await;
            let error = result.err().and_then(|panic| panic.downcast::<String>().ok());
            if !error.as_ref().is_some_and(|error| error.contains("may or may not")) {
                wrong.push(format!("{} on {driver}: {error:?}", case.names));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn every_repeated_change_in_a_callers_transaction_waits_too() {
    let server = standby::server();
    let bench = Bench::on(&server).await;
    let failed = bench.fail(1).await[0];
    let batch = bench.client.batch([crate::common::job(0)]).await.unwrap().handle();
    let synchronous = async || {
        let sql = connect_to(&bench).await;
        sql.batch_execute("set synchronous_commit = on").await.unwrap();
        sql
    };
    let mut hasty = Vec::new();
    for call in [
        "declare_queue('new')",
        "remove_queue('new')",
        &format!("retry({failed})"),
        &format!("cancel({failed})"),
        &format!("delete_finished({failed})"),
        r#"erase('{"user": 42}')"#,
        &format!("cancel_batch('{batch}')"),
        r#"set_schedule('s', '@yearly', '{"queue": "q", "kind": "k"}')"#,
        "remove_schedule('s')",
        "set_notifications(false)",
        "set_limits('q', group_by => 't')",
        "set_fairness('q', 'running')",
        "set_group_limit('q', 'a', 1)",
        "set_group_limit('q', 'a')",
        "pause_group('q', 'a')",
        "resume_group('q', 'a')",
        "set_limits('q', order_by => 'k')",
        "halt_on_failure('q')",
        "pause_key('q', 'a')",
        "resume_key('q', 'a')",
        "remove_limits('q')",
        "set_rate('api', 1)",
        "remove_rate('api')",
    ] {
        let call = bench.spelled(&format!("select S.{call}"));
        bench.execute(&call).await;
        if !standby::is_awaited_by(&bench.sql, synchronous().await.batch_execute(&call)).await {
            hasty.push(call);
        }
    }
    for verb in ["pause", "pause", "resume", "resume"] {
        let mut sql = synchronous().await;
        let tx = sql.transaction().await.unwrap();
        match verb {
            "pause" => bench.client.pause(Some("q"), "ops", "test", None).tx(&tx).await.unwrap(),
            _ => bench.client.resume(Some("q")).tx(&tx).await.unwrap(),
        }
        if !standby::is_awaited_by(&bench.sql, tx.commit()).await {
            hasty.push(verb.to_owned());
        }
    }
    assert!(hasty.is_empty(), "{hasty:#?}");
}
