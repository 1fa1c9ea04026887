//! The maintenance service: one process leads and another takes over; what is due is promoted; rings
//! turn and are pruned by policy, with the service's own floor, past slots that can't be; counters are
//! rolled up.

use std::time::Duration;

use awa::{Maintenance, MaintenanceService, Selection};
use awa_core::ops::{Finished, PruneOutcome};
use awa_core::runtime::policy::{BlockedReason, RingReport};
use awa_core::{Fault, Ring, Slot};

use crate::common;
use crate::common::{Bench, WAIT_MAX, job};

const HOUR: Duration = Duration::from_secs(3600);

/// A service with its own connections, whose completed history may go at once.
async fn service(bench: &Bench, failed_retention: Duration) -> MaintenanceService {
    let completed_retention = Duration::ZERO;
    let maintenance =
        Maintenance { failed_retention, completed_retention, ..Maintenance::default() };
    MaintenanceService::start(bench.another_client().await, maintenance)
}

/// Waits until the service's statistics fulfil a condition.
pub async fn until(
    service: &MaintenanceService,
    is_so: impl FnMut(&awa::MaintenanceStats) -> bool,
) -> awa::MaintenanceStats {
    let mut watch = service.watch();
    let waited = tokio::time::timeout(WAIT_MAX, watch.wait_for(is_so)).await;
    waited.unwrap_or_else(|_| panic!("waited in vain: {:?}", service.stats())).unwrap().clone()
}

/// Moves the times that the policy reads back by a day.
async fn a_day_later(bench: &Bench) {
    bench
        .execute(
            "update S.queue_ring_slots set opened_at = opened_at - interval '1 day',
                                           sealed_at = sealed_at - interval '1 day'",
        )
        .await;
}

/// Whether somebody leads, and who.
const LEASE: &str = "S.leadership where expires_at > clock_timestamp()";

async fn leader(bench: &Bench) -> i64 {
    bench.number(&format!("select holder from {LEASE}")).await
}

/// H66: of several services one leads. One whose lease another process has steps down; when that lease runs out,
/// one of them takes over and works; when the leader leaves, the next takes over at once.
#[tokio::test]
async fn one_leads_and_another_takes_over() {
    let bench = Bench::new().await;
    let first = service(&bench, HOUR).await;
    until(&first, |s| s.leading).await;
    let (second, third) = (service(&bench, HOUR).await, service(&bench, HOUR).await);

    // Another process, which then falls silent.
    let taken =
        "update S.leadership set holder = 0, expires_at = clock_timestamp() + interval '8 s'";
    bench.execute(taken).await;
    until(&first, |s| !s.leading).await;
    let mut services = vec![first, second, third];
    assert!(services.iter().all(|s| !s.stats().leading));
    assert_eq!(leader(&bench).await, 0);

    let next = services.remove(who_leads(&services).await);
    assert_ne!(leader(&bench).await, 0);
    bench.client.enqueue(job(1).run_in(Duration::from_millis(1))).await.unwrap();
    until(&next, |s| s.promoted == 1).await;
    assert!(services.iter().all(|s| !s.stats().leading));

    next.shutdown().await;
    let last = services.remove(who_leads(&services).await);
    for service in services {
        assert!(!service.stats().leading);
        service.shutdown().await;
    }
    last.shutdown().await;
    assert_eq!(bench.number(&format!("select count(*) from {LEASE}")).await, 0);
}

/// H66: a leader that doesn't know yet that another process leads, as one that was frozen, does nothing: each of its
/// transactions asks first.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_leader_that_was_replaced_does_nothing() {
    let bench = Bench::new().await;
    let service = service(&bench, HOUR).await;
    until(&service, |s| s.leading).await;
    let now = Duration::from_millis(1);
    let id = bench.client.enqueue(job(1).run_in(HOUR)).await.unwrap();
    let taken =
        "update S.leadership set holder = 0, expires_at = clock_timestamp() + interval '8 s'";
    bench.execute(taken).await;
    // Work must be due when the last transaction has ended that asked before the lease changed
    // hands.
    let mark = bench.number("select extract(epoch from clock_timestamp()) * 1000000").await;
    let older = format!(
        "select count(*) from pg_stat_activity where datname = current_database()
            and pid <> pg_backend_pid() and extract(epoch from xact_start) * 1000000 <= {mark}"
    );
    bench.until(&older, |n| n == 0).await;
    let due = format!("update S.deferred_jobs set run_at = now() where job_id = {}", id.0);
    bench.execute(&due).await;
    until(&service, |s| !s.leading).await;
    assert_eq!((service.stats().promoted, bench.rows("deferred_jobs").await), (0, 1));
    // A user's request is done all the same.
    bench.client.enqueue(job(2).run_in(now)).await.unwrap();
    until(&service, |s| s.leading && s.promoted > 0).await;
    service.shutdown().await;
}

/// Waits until one of them leads.
async fn who_leads(services: &[MaintenanceService]) -> usize {
    let mut waiting = tokio::task::JoinSet::new();
    for (which, service) in services.iter().enumerate() {
        let mut watch = service.watch();
        waiting.spawn(async move { watch.wait_for(|s| s.leading).await.map(|_| which) });
    }
    let waited = tokio::time::timeout(WAIT_MAX, waiting.join_next()).await;
    waited.expect("one of them leads").unwrap().unwrap().unwrap()
}

/// A leader whose connection is lost renews its lease on another one, and leads on.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_leader_outlives_its_connection() {
    let bench = Bench::new().await;
    let service = service(&bench, HOUR).await;
    until(&service, |s| s.leading).await;
    let (holder, watch) = (leader(&bench).await, service.watch());
    let others = "select count(pg_terminate_backend(pid, 60000)) from pg_stat_activity
                   where datname = current_database() and backend_type = 'client backend'
                     and pid <> pg_backend_pid()";
    for _ in 0..2 {
        bench.until(others, |n| n > 0).await;
        let begun = bench.number("select extract(epoch from expires_at) from S.leadership").await;
        let renewed = "select extract(epoch from expires_at) from S.leadership";
        bench.until(renewed, |at| at > begun).await;
    }
    assert_eq!(leader(&bench).await, holder);
    assert!(watch.borrow().leading);
    service.shutdown().await;
}

/// R032-11, R032-15: the service rotates what is old and prunes what is past its window, and passes its own
/// `failed_retention` to prune: failures inside it are carried and said to be, those past it folded.
#[tokio::test]
async fn rings_turn_by_policy_with_the_services_own_floor() {
    for (failed_retention, carried) in [(HOUR, 3), (Duration::ZERO, 0)] {
        let bench = Bench::new().await;
        bench.fail(3).await;
        bench.enqueue(2).await;
        bench.complete(2).await;
        // The database is cloned from a template, which may be minutes old.
        bench.execute("update S.queue_ring_slots set opened_at = now()").await;
        bench.execute("update S.claim_ring_slots set opened_at = now()").await;
        let service = service(&bench, failed_retention).await;
        let observed = until(&service, |s| s.rings.len() == awa_core::Ring::ALL.len()).await;
        assert_eq!((observed.rotated, observed.pruned), (0, 0), "nothing is old yet");

        a_day_later(&bench).await;
        until(&service, |s| s.rotated > 0).await;
        a_day_later(&bench).await;
        let stats = until(&service, |s| s.pruned > 0).await;
        assert_eq!((stats.carried_failed_rows, stats.pruned), (carried, 1));
        let counts = bench.client.counts("q").await.unwrap();
        let expected = (carried as i64, 3 - carried as i64, 2, 5);
        assert_eq!(
            (counts.failed, counts.pruned_failed, counts.pruned_other, counts.total()),
            expected
        );
        // It left a slot of failures inside the floor alone, or an empty one: no reason to rotate.
        a_day_later(&bench).await;
        service.shutdown().await;
        let service = self::service(&bench, failed_retention).await;
        let stats = until(&service, |s| s.rings.len() == awa_core::Ring::ALL.len()).await;
        assert_eq!((stats.rotated, stats.pruned, stats.carried_failed_rows), (0, 0, 0));
        service.shutdown().await;
    }
}

/// Two sealed slots with two failures each, a day old, and an open third one.
async fn two_sealed_slots(bench: &Bench) -> Vec<awa::JobId> {
    let first = bench.fail(2).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench.fail(2).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    a_day_later(bench).await;
    first
}

/// H31: a slot whose carry collides does not stop the others: it is reported as faulty and stepped over;
/// the next one is pruned. Once an operator has made room, it is pruned too.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_collision_stops_one_slot_and_not_the_ring() {
    let bench = Bench::new().await;
    let failed = two_sealed_slots(&bench).await;
    let collide = format!(
        "insert into S.done_entries (ready_slot, ready_generation, attempt, max_attempts, lane_id, lane_seq,
                job_id, run_lease, finalized_at, run_at, created_at, state, kind, args)
         select 2, 3, 1, 1, lane_id, lane_seq, 4711, 1, now(), now(), now(), 'failed', 'other', '{{}}'
           from S.done_entries where job_id = {}",
        failed[0].0
    );
    bench.execute(&collide).await;
    let service = service(&bench, HOUR).await;
    until(&service, |s| s.carried_failed_rows == 2).await;
    until(&service, is_first_faulty).await;
    assert_eq!(bench.number("select count(*) from S.done_entries where ready_slot = 0").await, 2);

    let which = Selection::ids([awa::JobId(4711)]);
    bench.client.jobs(which).discard().await.unwrap();
    until(&service, |s| s.carried_failed_rows == 4).await;
    assert_eq!(bench.rows("done_entries").await, 4);
    service.shutdown().await;
}

/// H74: a carry that the server refuses at its last row leaves its copies dead in the open slot at each try. When
/// they take as much room as the slot holds, it waits for an operator, across a change of leader after two more
/// tries; the next slot is pruned meanwhile. Once the cause is gone, `prune` by hand does it, and nothing is held.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_carry_that_always_fails_leaves_a_bounded_amount_behind() {
    let bench = Bench::new().await;
    let text = |n: u64| (0..1_000).map(|i| format!("{:x}", (n + 1) * i * 0x9E37_79B9)).collect();
    let jobs = (0..300).map(|n| {
        let text: String = text(n);
        awa::Job::new("k", &text).queue("q")
    });
    let failed = bench.client.enqueue_many(jobs).await.unwrap();
    let claimed = bench.claim(300).await;
    let ended = claimed.iter().map(|job| Finished::failed_for_good(job, b"broken"));
    bench.finish(ended.collect()).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench.fail(2).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    a_day_later(&bench).await;
    let last = failed[299].0;
    let refuse =
        format!("alter table S.done_entries_2 add constraint refuse check (job_id <> {last})");
    bench.execute(&refuse).await;
    let size = |slot: i32| format!("select pg_total_relation_size('S.done_entries_{slot}')");
    let holds = bench.number("select pg_total_relation_size('S.ready_entries_0')").await;

    let awaits = |s: &awa::MaintenanceStats| {
        s.rings.get(&Ring::Queue).is_some_and(|r| r.blocked.iter().any(|slot| slot.awaits_operator))
    };
    for _ in 0..2 {
        let service = service(&bench, HOUR).await;
        let stats = until(&service, |s| awaits(s) && is_first_faulty(s)).await;
        assert!(stats.rings[&Ring::Queue].blocked[0].left_bytes > holds / 2, "{stats:?}");
        service.shutdown().await;
    }
    assert_eq!(bench.rows("done_entries_1").await, 0, "others go on");
    let left = bench.number(&size(2)).await;
    assert!(left < 5 * holds, "{left} bytes left by tries to prune {holds}");

    let service = service(&bench, HOUR).await;
    until(&service, awaits).await;
    bench.execute("alter table S.done_entries_2 drop constraint refuse").await;
    // The leader reads the slot meanwhile, and on a busy machine for longer than a prune waits.
    let prune = async {
        loop {
            match bench.client.prune(Ring::Queue, Some(Slot(0)), HOUR).await.unwrap() {
                PruneOutcome::Blocked { .. } => common::pause().await,
                done => break done,
            }
        }
    };
    let done = common::faults::soon("a prune that is not blocked", prune).await;
    assert!(matches!(done, PruneOutcome::Pruned { carried_failed_rows: 300, .. }), "{done}");
    until(&service, |s| held(s).is_empty()).await;
    assert_eq!(bench.client.counts("q").await.unwrap().failed, 302);
    service.shutdown().await;
}

/// H74: each prune that a reader blocks has carried the slot's failures in vain.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_long_reader_costs_one_carry_however_long_it_stays() {
    let bench = Bench::new().await;
    bench.fail(1).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    a_day_later(&bench).await;
    let count = "create sequence S.carries; grant all on S.carries to public;
         create function S.count_carry() returns trigger language plpgsql
            as $$ begin perform nextval('S.carries'); return new; end $$;
         create trigger counted before insert on S.done_entries for each row execute function S.count_carry()";
    bench.execute(count).await;
    let reader = common::connect_to(&bench).await;
    reader.batch_execute(&bench.spelled("begin; select from S.done_entries_0")).await.unwrap();

    let service = service(&bench, HOUR).await;
    let tried = |ring: &RingReport| ring.blocked.iter().any(|slot| slot.tries >= 3);
    until(&service, |s| s.rings.get(&Ring::Queue).is_some_and(tried)).await;
    assert_eq!(bench.number("select last_value from S.carries").await, 1);
    reader.batch_execute("commit").await.unwrap();
    until(&service, |s| s.carried_failed_rows == 1).await;
    service.shutdown().await;
}

/// H74: a prune whose connection is ended at every try counts as failing, like one that the server refuses.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_prune_that_loses_its_connection_counts_as_failed() {
    let bench = Bench::new().await;
    two_sealed_slots(&bench).await;
    let cut = "create function S.cut() returns trigger language plpgsql security definer
            as $$ begin perform pg_terminate_backend(pg_backend_pid()); return new; end $$;
         create trigger cut before update on S.queue_ring_slots
            for each row when (new.slot = 0 and new.state = 'pruned') execute function S.cut()";
    bench.execute(cut).await;
    let service = service(&bench, HOUR).await;
    until(&service, is_first_faulty).await;
    service.shutdown().await;
    assert_eq!(bench.rows("done_entries_0").await, 2);
}

/// H30: a slot with a failure whose body is lost does not stop the others either.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_lost_body_stops_one_slot_and_not_the_ring() {
    let bench = Bench::new().await;
    let failed = two_sealed_slots(&bench).await;
    bench.execute(&format!("delete from S.ready_entries where job_id = {}", failed[0].0)).await;
    let service = service(&bench, HOUR).await;
    until(&service, |s| s.carried_failed_rows == 2).await;
    until(&service, is_first_faulty).await;
    let told = bench.client.prune_oldest(HOUR).await.unwrap().to_string();
    assert!(told.contains(&Fault::BodyMissing { rows: 1 }.to_string()), "{told}");

    bench.client.jobs(Selection::ids([failed[0]])).discard().await.unwrap();
    until(&service, |s| s.carried_failed_rows == 3).await;
    service.shutdown().await;
}

/// H31, law 7: any error of the server about one slot stops neither the other slots nor the other
/// rings.
#[tokio::test]
#[ignore = "slow tier"]
async fn what_nobody_foresaw_stops_one_slot_and_no_ring() {
    let bench = Bench::new().await;
    two_sealed_slots(&bench).await;
    bench
        .execute(
            "create function S.refuse() returns trigger language plpgsql as
               $$ begin raise exception 'it can''t be read'; end $$;
             create trigger refuse before truncate on S.ready_entries_0 execute function S.refuse();
             update S.claim_ring_slots set opened_at = opened_at - interval '1 day'",
        )
        .await;
    let service = service(&bench, HOUR).await;
    until(&service, |s| s.carried_failed_rows == 2 && is_first_faulty(s)).await;
    bench.until("select generation from S.claim_ring_state", |turn| turn > 1).await;
    service.shutdown().await;
}

/// Law 7: a ring that can't even be read does not stop the others either.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_ring_that_cannot_be_looked_at_stops_no_other() {
    let bench = Bench::new().await;
    bench.fail(1).await;
    bench
        .execute(
            "alter table S.receipt_completion_tombstones rename to hidden;
             update S.claim_ring_slots set opened_at = opened_at - interval '1 day'",
        )
        .await;
    let service = service(&bench, HOUR).await;
    bench.until("select generation from S.claim_ring_state", |turn| turn > 1).await;
    assert!(!service.stats().rings.contains_key(&Ring::Queue));
    service.shutdown().await;
}

/// H60: a duty that waits for ever is rolled back when maintenance must end.
#[tokio::test]
#[ignore = "slow tier"]
async fn maintenance_ends_though_a_duty_never_would() {
    let bench = Bench::new().await;
    two_sealed_slots(&bench).await;
    let mut other = common::connect_to(&bench).await;
    let holding = other.transaction().await.unwrap();
    let hold = bench.spelled("select pg_backend_pid() from S.queue_ring_state for update");
    let holder: i32 = holding.query_one(&hold, &[]).await.unwrap().get(0);
    let service = service(&bench, HOUR).await;
    bench.blocked_by(holder).await;
    tokio::time::timeout(WAIT_MAX, service.shutdown()).await.expect("it ends");
    holding.rollback().await.unwrap();
    bench.until(&format!("select count(*) from {LEASE}"), |n| n == 0).await;
}

/// H32: in the three oldest slots lie a job of a lane that nobody works, an attempt that runs on, and one that
/// waits for a callback. All others are pruned, the ring turns a whole wrap further, and the service says
/// which slots are held, for how long, and how large it all is. A job or attempt that ends frees its slot.
#[tokio::test]
#[ignore = "slow tier"]
async fn stragglers_pin_their_slots_and_not_the_ring() {
    let bench = Bench::new().await;
    bench.client.enqueue(job(1).priority(4)).await.unwrap();
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench.enqueue(1).await;
    let long = bench.claim(1).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench.enqueue(1).await;
    bench.complete(1).await;
    // Nothing makes such a lease yet; gates know them all the same.
    let waiting = "insert into S.leases (lease_slot, claim_slot, lease_generation, job_id, run_lease, receipt_id,
                ready_slot, ready_generation, lane_id, lane_seq, state, heartbeat_at)
         select 0, 0, 1, job_id, 1, 1, ready_slot, ready_generation, lane_id, lane_seq, 'waiting_external', now()
           from S.ready_entries where ready_slot = 2";
    bench.execute(waiting).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    // The ring is full: no slot is left to turn to.
    let seal_one = || async {
        bench.enqueue(1).await;
        bench.complete(1).await;
        bench.client.rotate(Ring::Queue).await.unwrap()
    };
    while let awa_core::ops::RotateOutcome::Rotated { .. } = seal_one().await {}
    let pruned = |s: &awa::MaintenanceStats| {
        s.rings.get(&Ring::Queue).is_some_and(|ring| ring.pruned_ahead >= 12)
    };
    a_day_later(&bench).await;
    let service = service(&bench, HOUR).await;
    let pinned = |stats: &awa::MaintenanceStats| -> Vec<(Slot, bool)> {
        let held = held(stats).into_iter();
        held.map(|(slot, reason)| (slot, matches!(reason, BlockedReason::Waiting(_)))).collect()
    };
    let stragglers = [(Slot(0), true), (Slot(1), false), (Slot(2), false)];
    let mut generations = Vec::new();
    for _ in 0..2 {
        let stats = until(&service, |s| pruned(s) && pinned(s) == stragglers).await;
        let ring = &stats.rings[&Ring::Queue];
        assert!(ring.total_bytes > 0 && ring.blocked.iter().all(|held| held.tries > 0), "{ring:?}");
        generations.push(bench.number("select generation from S.queue_ring_state").await);
        while let awa_core::ops::RotateOutcome::Rotated { .. } = seal_one().await {}
        a_day_later(&bench).await;
    }
    assert!(generations[1] >= generations[0] + 12, "{generations:?}");

    bench.finish(long.iter().map(Finished::completed).collect()).await;
    bench.execute("delete from S.leases").await;
    until(&service, |s| pruned(s) && pinned(s) == stragglers[..1]).await;
    service.shutdown().await;
}

/// The slots of the queue ring that were found held when last tried.
fn held(stats: &awa::MaintenanceStats) -> Vec<(Slot, BlockedReason)> {
    let queue = stats.rings.get(&Ring::Queue);
    queue
        .into_iter()
        .flat_map(|ring| &ring.blocked)
        .map(|h| (h.segment.slot, h.reason.clone()))
        .collect()
}

/// Whether the first slot alone is held, by a fault. Another one can be held for a moment, because somebody reads it.
fn is_first_faulty(stats: &awa::MaintenanceStats) -> bool {
    held(stats) == [(Slot(0), BlockedReason::Faulty)]
}

/// R026-24, R026-31: pending deltas of sealed slots are rolled up once the interval of 30 s has passed.
#[tokio::test(start_paused = true)]
async fn deltas_are_rolled_up_on_their_interval() {
    let (memory, client) = common::history_in_memory(3, 0).await;
    let column = |table: &str, name: &str| -> Vec<i64> {
        let dump = memory.with_world(|world| world.dump());
        let rows = dump.lines().filter(|row| row.starts_with(table));
        let values = rows.flat_map(str::split_whitespace).filter_map(|it| it.strip_prefix(name));
        values.map(|value| value.parse().unwrap()).collect()
    };
    let deltas = || column("queue_terminal_count_deltas", "delta=");
    assert_eq!(deltas().iter().sum::<i64>(), 3);
    client.rotate(Ring::Queue).await.unwrap();

    let before = tokio::time::Instant::now();
    let maintenance = Maintenance {
        failed_retention: HOUR,
        completed_retention: Duration::ZERO,
        ..Maintenance::default()
    };
    let service = MaintenanceService::start(client.clone(), maintenance);
    assert_eq!(until(&service, |s| s.rolled_up > 0).await.rolled_up, 1);
    assert_eq!(before.elapsed().as_secs(), 30);
    assert_eq!(deltas(), [0; 0]);
    assert_eq!(column("queue_terminal_live_counts", "count=").iter().sum::<i64>(), 3);
    assert_eq!(client.counts("q").await.unwrap().failed, 3);
    service.shutdown().await;
}
