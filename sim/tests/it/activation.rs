//! Activation behaves alike on PostgreSQL and on the World.

use awa::engine::ask::{Activate, Deactivate, ReadActivation};
use awa::engine::{Refusal, Step};
use awa::{DeactivateOutcome, UserError};
use awa_model_tests::history::{Acts, OnWorld, Storage, Trouble};
use awa_model_tests::world::World;

use crate::conformance::tokio_postgres;
use crate::installation::run;

fn markers(db: &mut impl Storage) -> usize {
    db.dump().lines().filter(|line| *line == "activations: activated_at=set protocol=1").count()
}

fn activate_in(db: &mut impl Storage, producer: u8) {
    db.say(producer, vec![Step::Activate]).unwrap();
}

fn an_older_leader_prevents_activation<S: Storage>(db: &mut S, set_leader: impl Fn(&mut S, bool)) {
    set_leader(db, true);
    let error = UserError::OlderPrograms { processes: "the leader".to_owned() };
    assert_eq!(db.run(Activate, &mut Acts::all()), Err(Trouble::Other(error.to_string())));
    assert!(!run(db, ReadActivation));
    set_leader(db, false);
    run(db, Activate);
    // Only the first use checks.
    set_leader(db, true);
    run(db, Activate);
    assert_eq!(markers(db), 1);
    set_leader(db, false);
    assert_eq!(run(db, Deactivate), DeactivateOutcome::Deactivated);
}

fn first_uses_do_not_wait_for_each_other(db: &mut impl Storage) {
    for commits in [false, true] {
        for producer in 0..2 {
            db.begin(producer, false);
            activate_in(db, producer);
        }
        assert!(!run(db, ReadActivation));
        db.end(0, false);
        db.end(1, commits);
        assert_eq!(run(db, ReadActivation), commits);
    }
    assert_eq!(run(db, Deactivate), DeactivateOutcome::Deactivated);
    assert_eq!(run(db, Deactivate), DeactivateOutcome::NotActivated);
}

/// The second use writes nothing, and must still hold deactivation off.
fn deactivation_waits_for_every_use(db: &mut impl Storage) {
    for _ in 0..2 {
        db.begin(0, false);
        activate_in(db, 0);
        let refused = db.run(Deactivate, &mut Acts::all());
        assert_eq!(refused, Err(Trouble::Refused(Refusal::LockTimeout)));
        db.end(0, true);
        assert_eq!(markers(db), 1);
    }
    assert_eq!(run(db, Deactivate), DeactivateOutcome::Deactivated);
}

fn an_old_snapshot_does_not_trust_a_removed_marker(db: &mut impl Storage) {
    run(db, Activate);
    db.begin(0, true);
    db.say(0, vec![Step::WakeCommitted { waiting: vec![] }]).unwrap();
    assert_eq!(run(db, Deactivate), DeactivateOutcome::Deactivated);
    activate_in(db, 0);
    db.end(0, true);
    assert!(run(db, ReadActivation));
}

fn races(db: &mut impl Storage) {
    first_uses_do_not_wait_for_each_other(db);
    deactivation_waits_for_every_use(db);
    an_old_snapshot_does_not_trust_a_removed_marker(db);
}

#[test]
fn on_the_world() {
    let mut db = OnWorld::new(World::default());
    an_older_leader_prevents_activation(&mut db, |db, leads| db.world.set_older_leader(leads));
    races(&mut db);
}

#[test]
#[ignore = "slow tier"]
fn on_postgresql() {
    let mut db = tokio_postgres(false).on_postgres();
    an_older_leader_prevents_activation(&mut db, |db, leads| {
        db.execute(if leads {
            "insert into conformance.leadership (holder, expires_at, protocol) values (7, now() + interval '1 h', null)"
        } else {
            "delete from conformance.leadership"
        });
    });
    races(&mut db);
}
