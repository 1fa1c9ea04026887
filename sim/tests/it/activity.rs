//! Reports of attempts, and their sampling, behave alike on PostgreSQL and on the World.

use awa::QueueName;
use awa_core::ask::{CheckActivity, DeclareQueue, ReportAttempts, SampleActivity};
use awa_core::{JobId, KindOutcomes, Span, WorkerId};
use awa_model_tests::history::{OnWorld, Storage};
use awa_model_tests::samples::times;
use awa_model_tests::world::World;

use crate::conformance::tokio_postgres;
use crate::installation::run;

/// Returns the stored reports.
fn play(db: &mut impl Storage) -> Vec<String> {
    let (worker, span) = (WorkerId(7), Span::from_secs(60));
    let mut outcomes = KindOutcomes::default();
    (outcomes.completed, outcomes.retried, outcomes.failed) = (3, 2, 1);
    ["no", "down", "down"].into_iter().for_each(|error| outcomes.count_error(error.to_owned()));
    ["late", "busy", "busy"].into_iter().for_each(|error| outcomes.count_try_error(error.into()));
    let report =
        |report| ReportAttempts { worker, report, span, of: vec![(times(), outcomes.clone())] };
    run(db, DeclareQueue::new(QueueName::new("mail").unwrap(), 1).unwrap());
    assert!(!run(db, SampleActivity { idle: span }));
    run(db, report(1));
    run(db, report(2));
    assert!(run(db, CheckActivity { last: Some(JobId(0)) }));
    assert!(run(db, SampleActivity { idle: span }));
    assert!(!run(db, CheckActivity { last: Some(JobId(0)) }));
    // A report that is sent again is not sampled again.
    run(db, report(1));
    assert!(!run(db, SampleActivity { idle: span }));
    run(db, report(3));
    db.dump().lines().filter(|row| row.starts_with("time_reports:")).map(str::to_owned).collect()
}

#[test]
#[ignore = "slow tier"]
fn the_world_agrees_with_postgresql() {
    let on_the_world = play(&mut OnWorld::new(World::default()));
    assert_eq!(on_the_world.len(), 3);
    assert_eq!(play(&mut tokio_postgres(false).on_postgres()), on_the_world);
}
