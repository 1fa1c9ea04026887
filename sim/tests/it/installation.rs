//! The lease of leadership and copies of a database behave alike on PostgreSQL and on the World.

use awa_core::ask::{AcceptCopy, DeclareQueue, ExpectCopies, FindLanes, ReadHome, ReadPauses};
use awa_core::ops::{AskLease, Claim, End, Ended, Leading};
use awa_core::runtime::leader::Lease;
use awa_core::{Home, Operation, QueueName, Refusal, Span, Step, Transaction, Window};
use awa_model_tests::history::{Acts, OnWorld, Storage, Trouble};
use awa_model_tests::world::World;
use awa_sim::OnPostgres;

use crate::conformance::tokio_postgres;

const LEASE: Span = Span::from_secs(30);

pub(crate) fn run<O: Operation + Clone>(storage: &mut impl Storage, operation: O) -> O::Outcome {
    storage.run(operation, &mut Acts::all()).unwrap()
}

fn mail() -> QueueName {
    QueueName::new("mail").unwrap()
}

fn declare() -> DeclareQueue {
    DeclareQueue::new(mail(), 1).unwrap()
}

/// Writes, and then ends with an outcome that rolls back.
#[derive(Clone)]
struct Undone;

impl Operation for Undone {
    type Outcome = usize;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<usize> {
        Err(End::With(tx.ask(declare()).await?.len()))
    }
}

fn one_process_leads<S: Storage>(db: &mut S, advance: impl Fn(&mut S, Span)) {
    let has_lanes = |db: &mut _| !run(db, FindLanes { queue: mail() }).is_empty();
    assert_eq!(run(db, Leading::new(1, declare())), None);
    assert_eq!(run(db, AskLease::new(1, LEASE)), Lease::Granted);
    let Lease::HeldByOther { expires_in } = run(db, AskLease::new(i64::MIN, LEASE)) else {
        panic!("two processes lead");
    };
    assert!(Span::ZERO < expires_in && expires_in <= LEASE, "{expires_in}");
    assert_ne!(run(db, AskLease::new(2, Span::ZERO)), Lease::Granted);
    assert_eq!(run(db, Leading::new(2, declare())), None);
    assert!(run(db, Leading::new(1, Undone)).is_some_and(|lanes| lanes > 0));
    assert!(!has_lanes(db));
    assert!(run(db, Leading::new(1, declare())).is_some());
    assert!(has_lanes(db));

    // Giving the lease up lets another process lead at once.
    assert_eq!(run(db, AskLease::new(1, Span::ZERO)), Lease::Granted);
    assert_eq!(run(db, Leading::new(1, ReadHome)), None);
    assert_eq!(run(db, AskLease::new(2, LEASE)), Lease::Granted);

    // So does its expiry.
    advance(db, Span::from_secs(31));
    assert_eq!(run(db, Leading::new(2, ReadHome)), None);
    assert_eq!(run(db, AskLease::new(1, Span::from_secs(3600))), Lease::Granted);

    // A lease that ends too late was written before the clock was set back.
    assert_eq!(run(db, AskLease::new(2, LEASE)), Lease::Granted);

    // A renewal doesn't wait long for a transaction that has locked the lease.
    db.begin(0, false);
    db.say(0, vec![Step::TakeLease { holder: 2, lease: LEASE }]).unwrap();
    let refused = db.run(AskLease::new(2, LEASE), &mut Acts::all());
    assert_eq!(refused, Err(Trouble::Refused(Refusal::LockTimeout)));
    db.end(0, false);
}

fn a_copy_is_paused_until_accepted<S: Storage>(
    db: &mut S,
    advance: impl Fn(&mut S, Span),
    copy: impl Fn(&mut S, bool),
) {
    let lane = run(db, declare())[0].lane;
    let claim = Claim::new(lane, Window::default(), 1, 1000, None).unwrap();
    let refusal = |db: &mut S| db.run(claim.clone(), &mut Acts::all()).err();
    assert_eq!((run(db, ReadHome), refusal(db)), (Home::Free, None));
    run(db, AcceptCopy);
    for (renamed, home) in [(true, Home::Renamed), (false, Home::Copy)] {
        assert_eq!((run(db, ReadHome), refusal(db)), (Home::Own, None));
        assert_eq!(run(db, ReadPauses), []);
        copy(db, renamed);
        assert_eq!(run(db, ReadHome), home);
        assert_eq!(refusal(db), Some(Trouble::Refused(Refusal::QueuePaused)));
        let [pause] = &run(db, ReadPauses)[..] else { panic!("a copy has one pause") };
        assert_eq!((&pause.queue, pause.until, &*pause.by), (&None, None, "awa"));
        assert_eq!(run(db, ExpectCopies), None);
        run(db, AcceptCopy);
    }
    let until = run(db, ExpectCopies).unwrap();
    assert!(until > db.now().after(Span::from_secs(86_000)));
    copy(db, false);
    assert_eq!(run(db, ReadHome), Home::Expected);
    assert_eq!(refusal(db), Some(Trouble::Refused(Refusal::QueuePaused)));
    advance(db, Span::from_secs(86_401));
    assert_eq!(run(db, ReadHome), Home::Copy);
}

/// H72.
#[test]
fn leases_and_copies_on_the_world() {
    let mut db = OnWorld::new(World::default());
    one_process_leads(&mut db, OnWorld::advance);
    a_copy_is_paused_until_accepted(&mut db, OnWorld::advance, |db, renamed| {
        db.world.mark_as_copy(renamed)
    });
}

/// H72.
#[test]
#[ignore = "slow tier"]
fn leases_and_copies_on_postgresql() {
    let mut db = tokio_postgres(false).on_postgres();
    let advance = |db: &mut OnPostgres, by: Span| {
        let by = format!("{} * interval '1 microsecond'", by.us());
        db.execute(&format!(
            "update conformance.leadership set expires_at = expires_at - {by};
             update conformance.schema_home set copies_until = copies_until - {by} where database is null"
        ));
    };
    one_process_leads(&mut db, advance);
    a_copy_is_paused_until_accepted(&mut db, advance, |db, renamed| {
        // A restore rewrites the rows; a renamed database has intact rows that name another database.
        let xid = if renamed { "pg_current_xact_id()::xid" } else { "xid" };
        db.execute(&format!(
            "update conformance.schema_home set database = 'original', xid = {xid} where database is not null"
        ));
    });
}
