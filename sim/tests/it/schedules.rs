//! Skipping schedules and removed queues behave alike on PostgreSQL and on the World.

use awa::{QueueName, UserError};
use awa_core::ask::{
    Beat, DeclareQueue, FindOpenLanes, MarkFiring, MarkRemoved, ReadRemovals, ReadSchedules,
    RemoveSchedule, ReopenQueue, StoreSchedule,
};
use awa_core::ops::{FireSchedule, Fired, FiringOptions, RemoveQueue};
use awa_core::{Step, WorkerId, WorkerProcess};
use awa_model_tests::history::{OnWorld, Storage};
use awa_model_tests::samples::one_of_each;
use awa_model_tests::world::World;

use crate::conformance::tokio_postgres;
use crate::installation::run;

/// Returns the rows of the schedule and the worker.
fn play(db: &mut impl Storage) -> Vec<String> {
    let queue = QueueName::new("mail").unwrap();
    let is_open = |db: &mut _| !run(db, FindOpenLanes { queue: queue.clone() }).is_empty();
    let (remove, reopen) = (RemoveQueue::new(queue.clone()), ReopenQueue { queue: queue.clone() });
    run(db, DeclareQueue::new(queue.clone(), 1).unwrap());
    run(db, remove.clone()).unwrap();
    assert_eq!(run(db, ReadRemovals), [(queue.clone(), 0)]);
    assert!(db.dump().contains("removed_queues: finished=0 queue=mail"));
    assert!(!is_open(db) && !run(db, reopen.clone()));
    run(db, MarkRemoved { queue: queue.clone(), finished: None });
    assert!(is_open(db));
    run(db, remove.clone()).unwrap();

    let sample = one_of_each().unwrap().into_iter().find_map(|step| match step {
        Step::StoreSchedule { status } => Some(status),
        _ => None,
    });
    let mut status = sample.unwrap();
    (status.skip_overlap, status.schedule.revision) = (true, 0);
    assert!(run(db, StoreSchedule { status }));
    let fire = |db: &mut _| {
        let (now, mut stored) = run(db, ReadSchedules::ALL);
        let seen = stored.remove(0);
        let options = FiringOptions { skip_overlap: true, ..FiringOptions::default() };
        let fire = FireSchedule {
            seen,
            due: vec![now],
            previous: None,
            next_at: now,
            is_manual: false,
            options,
        };
        let fired = run(db, fire.clone()).unwrap();
        assert_eq!(run(db, fire), Ok(Fired::Stale));
        fired
    };
    let Fired::Enqueued(enqueued) = fire(db) else { panic!("no job") };
    assert_eq!(fire(db), Fired::Skipped(enqueued.jobs[0]));
    let in_use =
        UserError::QueueInUse { queue: "mail".to_owned(), live: 1, failed: 0, schedules: 1 };
    assert_eq!(run(db, remove), Err(in_use));
    assert!(!is_open(db) && run(db, reopen) && is_open(db));

    let process = WorkerProcess { worker: WorkerId(7), ..WorkerProcess::default() };
    run(db, Beat { process: process.clone() });
    run(db, MarkFiring { worker: process.worker });
    run(db, Beat { process });
    let dump = db.dump();
    run(db, RemoveSchedule { name: "nightly".to_owned() });
    let rows =
        dump.lines().filter(|row| row.starts_with("schedules:") || row.starts_with("workers:"));
    rows.map(str::to_owned).collect()
}

#[test]
#[ignore = "slow tier"]
fn the_world_agrees_with_postgresql() {
    let on_the_world = play(&mut OnWorld::new(World::default()));
    assert_eq!(on_the_world.len(), 2);
    assert_eq!(play(&mut tokio_postgres(false).on_postgres()), on_the_world);
}
