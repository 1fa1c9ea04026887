use awa_core::ask::PollLanes;
use awa_core::limits::{CLAIM_BYTES_MAX, POSITIONS_READ_MAX};
use awa_core::ops::{Claim, ClaimOutcome};
use awa_core::reply::{Claimed, Polled};
use awa_core::runtime::windows::Windows;
use awa_core::{
    Fault, Generation, LaneId, LaneSeq, Opening, Reply, Sample, Segment, Slot, Snapshot, Span,
    UserError, Window, Xid,
};

use super::script::{Script, at_hour, claimed_job, fault, outcome, plan, receipt, withstands};

fn snapshot(text: &str) -> Snapshot {
    Snapshot::parse(text).expect("a snapshot")
}

/// The ring's state after so many rotations and no stray row.
const fn opening(rotations: i32) -> Opening {
    let generation = Generation(1 + rotations as i64);
    Opening { segment: Segment { slot: Slot(rotations), generation }, strays: rotations as i64 }
}

const fn sample(position: i64, open: Opening, xid: u64) -> Sample {
    Sample { position: LaneSeq(position), open, xid: Xid(xid) }
}

const OPEN: Opening = opening(0);

fn known_window() -> Window {
    Window {
        seen: Some(snapshot("50:60:55")),
        frontier: None,
        samples: vec![sample(100, OPEN, 58)],
        since: None,
    }
}

fn claim() -> Claim {
    Claim::new(LaneId(7), known_window(), 512, CLAIM_BYTES_MAX, None).expect("in range")
}

fn took(bounded: bool, last: Option<i64>, seqs: u16) -> Claimed {
    Claimed {
        seen: snapshot("61:70:"),
        bounded,
        moved: false,
        last: last.map(LaneSeq),
        attempted_at: at_hour(100),
        deadline_at: None,
        jobs: (1..=seqs).map(|i| claimed_job(receipt(4096, i), 1)).collect(),
    }
}

fn claimed(position: i64, claimed: Claimed, own: Option<u64>) -> Script {
    vec![vec![
        Reply::Locked,
        Reply::PositionRead { last: LaneSeq(position), open: OPEN, paused: false, requests: false },
        Reply::Claimed(claimed),
        Reply::OwnXid(own.map(Xid)),
    ]]
}

fn window_after(script: Script) -> Window {
    match outcome(claim(), script) {
        Ok(ClaimOutcome::Claimed { window, .. }) => window,
        other => panic!("{other:?}"),
    }
}

/// docs/internals/claim-protocol.md, section 4: the lock in a statement of its own, the position before the transaction has
/// an id, the id after the claim; all in one flush.
#[test]
fn a_claim_is_one_flush() {
    let script = claimed(120, took(false, Some(119), 1), Some(70));
    let text = plan(claim(), script.clone());
    let (steps, said) = text.split_once("commit: ").expect("a commit");
    assert_eq!(
        steps,
        "\
turn 1, last, with COMMIT
  lock lane 7
  read the last position and whether lane 7 is paused
  claim up to 512 jobs or 67108864 bytes of lane 7 since 50:60:55
  read this transaction's id
"
    );
    assert!(said.starts_with("Ok(Claimed { jobs: [ClaimedJob"), "{said}");
    withstands(&claim(), &script, Result::is_err);
}

/// A claim that its limit stopped knows where the rest lies, if that was appended after the sample before the last one:
/// positions are read before the ring's state, or after it.
#[test]
fn a_limited_claim_knows_where_later_jobs_lie() {
    let since = |last: i64, samples: [Sample; 2]| {
        let window = Window { samples: samples.to_vec(), ..known_window() };
        window.after_claim(snapshot("70:70:"), Some(LaneSeq(last)), None).since
    };
    let samples = [sample(100, opening(0), 58), sample(120, opening(1), 61)];
    assert_eq!(since(120, samples), Some(opening(0)));
    assert_eq!(since(119, samples), None, "a job may wait since before any sample");
    let young = [sample(100, OPEN, 71), sample(120, OPEN, 75)];
    assert_eq!(since(120, young), None, "a producer may be open since before any sample");
}

/// A transaction that was open long ago may end, and its jobs wait behind many that are claimed. Above the frontier
/// nothing is claimed yet.
#[test]
fn a_window_is_near_unless_an_old_transaction_is_open() {
    let samples = vec![sample(0, OPEN, 50), sample(POSITIONS_READ_MAX + 1, OPEN, 60)];
    let is_near = |seen: &str, frontier: Option<i64>| {
        let (seen, samples) = (Some(snapshot(seen)), samples.clone());
        Window { seen, frontier: frontier.map(LaneSeq), samples, since: None }.is_near()
    };
    assert!(is_near("70:70:", None) && !is_near("55:70:55", None));
    assert!(is_near("55:70:55", Some(5)) && !is_near("55:70:55", Some(i64::MAX)));
    assert!(!Window::default().is_near(), "any position may wait");
}

/// The sample is the position with the own id; everything visible was taken, so there is no frontier.
#[test]
fn an_unbounded_claim_saw_everything() {
    let window = window_after(claimed(120, took(false, Some(119), 2), Some(70)));
    assert_eq!(window.seen, Some(snapshot("61:70:")));
    assert_eq!(window.frontier, None);
    assert_eq!(window.samples, vec![known_window().samples[0], sample(120, OPEN, 70)]);
}

/// A limit that stopped the claim moves the frontier no further than the last position taken.
#[test]
fn a_bounded_claim_stops_at_its_last_position() {
    let window = window_after(claimed(120, took(true, Some(110), 2), Some(70)));
    assert_eq!(window.frontier, Some(LaneSeq(110)));
}

/// Everything visible was taken, and invisible rows have ids from after the newest sample: their
/// producers read the open segment after this claimer did.
#[test]
fn an_unbounded_claim_tells_where_the_next_jobs_lie() {
    let all = window_after(claimed(120, took(false, Some(119), 2), Some(70)));
    assert_eq!((all.since, all.only()), (Some(OPEN), Some(OPEN)));
    // A limit left rows behind, in whatever segment they lie.
    let first = window_after(claimed(120, took(true, Some(110), 2), Some(70)));
    assert_eq!(first.only(), None);
    let later = all.after_claim(snapshot("71:80:"), Some(LaneSeq(130)), None);
    assert_eq!(later.only(), Some(OPEN));
    // A producer that is open since before any sample may append anywhere.
    let seen = snapshot("57:70:57");
    let open = took(false, Some(119), 2);
    let held = window_after(claimed(120, Claimed { seen, ..open }, Some(70)));
    assert_eq!(held.only(), None);
}

/// A claimer that read of a newer segment searches all segments until nobody can append to the
/// older one.
#[test]
fn a_rotation_widens_the_look_until_it_is_past() {
    let known = Window { since: Some(OPEN), ..known_window() };
    let next = opening(1);
    let after = known.after_claim(snapshot("59:70:59"), None, Some(sample(120, next, 70)));
    assert_eq!((after.since, after.only()), (Some(OPEN), None));
    let past = after.after_claim(snapshot("71:71:"), None, None);
    assert_eq!(past.only(), Some(next));
}

/// The claim searched nothing, and so learned only that the next one must search all segments.
#[test]
fn a_claim_of_a_sealed_segment_says_so() {
    let known = Window { since: Some(OPEN), ..known_window() };
    let claim = Claim::new(LaneId(7), known, 512, CLAIM_BYTES_MAX, None).expect("in range");
    let moved = Claimed { moved: true, ..took(false, None, 0) };
    match outcome(claim, claimed(120, moved, None)) {
        Ok(ClaimOutcome::Rotated { window }) => assert_eq!(window, known_window()),
        other => panic!("{other:?}"),
    }
}

/// A claim that searched all segments and found nothing has no sample of the segment that is open
/// by now: the next one does not ask for the old one, nor does it after a poll.
#[test]
fn an_idle_lane_is_not_looked_for_in_a_sealed_segment() {
    let mut script = claimed(120, took(false, None, 0), None);
    script[0][1] = Reply::PositionRead {
        last: LaneSeq(120),
        open: opening(1),
        paused: false,
        requests: false,
    };
    let idle = window_after(script);
    assert_eq!((idle.only(), idle.after_poll(snapshot("71:80:")).only()), (None, None));
}

/// An empty claim writes nothing and is given no id: no sample, but the snapshot counts.
#[test]
fn an_empty_claim_moves_the_snapshot_only() {
    let window = window_after(claimed(120, took(false, None, 0), None));
    assert_eq!(window.seen, Some(snapshot("61:70:")));
    assert_eq!(window.samples, known_window().samples);
}

/// A failover took the sequence back: nothing remembered holds, whether or not an id was given.
#[test]
fn another_history_drops_the_window() {
    assert_eq!(window_after(claimed(99, took(false, Some(98), 1), Some(70))), Window::default());
    assert_eq!(window_after(claimed(99, took(false, None, 0), None)), Window::default());
    let ahead = Window { frontier: Some(LaneSeq(130)), ..known_window() };
    assert!(
        ahead.is_of_another_history(LaneSeq(129)) && !ahead.is_of_another_history(LaneSeq(130))
    );
    assert!(!known_window().is_of_another_history(LaneSeq(100)));
}

/// "Bounded" without a last position would let the next claim skip rows that were left.
#[test]
fn a_bound_that_struck_nowhere_is_a_fault() {
    let what = "last positions of a bounded claim";
    assert_eq!(
        fault(claim(), claimed(120, took(true, None, 0), None)),
        Fault::Unbalanced { what, expected: 1, found: 0 }
    );
}

#[test]
fn a_claim_is_bounded_by_rows_and_bytes() {
    let new = |limit, bytes| Claim::new(LaneId(1), Window::default(), limit, bytes, None).map(drop);
    for (limit, bytes) in [(1, 1), (4096, CLAIM_BYTES_MAX)] {
        assert_eq!(new(limit, bytes), Ok(()));
    }
    for (limit, bytes) in [(0, 1), (4097, 1), (1, 0), (1, CLAIM_BYTES_MAX + 1), (i64::MIN, 1)] {
        let refused = new(limit, bytes);
        assert!(matches!(refused, Err(UserError::OutOfRange { .. })), "{limit} {bytes}");
    }
}

#[test]
fn a_deadline_is_asked_for_and_given() {
    let deadline = Some(Span::from_secs(30));
    let machine = Claim::new(LaneId(1), Window::default(), 1, 10, deadline).expect("in range");
    let due = at_hour(100).after(Span::from_secs(30));
    let script = claimed(1, Claimed { deadline_at: Some(due), ..took(true, Some(1), 1) }, Some(3));
    let text = plan(machine.clone(), script.clone());
    assert!(
        text.contains("  claim up to 1 jobs or 10 bytes of lane 1 from the start, due in 30s\n")
    );
    match outcome(machine, script) {
        Ok(ClaimOutcome::Claimed { deadline_at, attempted_at, bounded, jobs, .. }) => {
            assert_eq!((deadline_at, attempted_at, bounded), (Some(due), at_hour(100), true));
            assert_eq!(jobs.len(), 1);
        }
        other => panic!("{other:?}"),
    }
}

// --- poll ---

/// H43: one statement for all lanes of a worker that waits.
#[test]
fn one_poll_covers_many_lanes() {
    let lanes = vec![(LaneId(1), Window::default()), (LaneId(2), known_window())];
    let machine = PollLanes { lanes };
    let (seen, holding) = (snapshot("61:70:"), vec![LaneId(2)]);
    let polled = Polled { seen, holding, paused: vec![] };
    let script = vec![vec![Reply::Polled(polled.clone())]];
    let text = plan(machine.clone(), script.clone());
    assert!(text.starts_with("turn 1, last, with COMMIT\n  poll 2 lanes\ncommit: "), "{text}");
    assert_eq!(outcome(machine.clone(), script.clone()), Ok(polled));
    withstands(&machine, &script, Result::is_err);
}

/// H57, H58: a window holds only for connections that are known to have seen the same history. Behind a
/// pooler none is, so that each claim looks at the whole lane.
#[test]
fn a_window_holds_in_the_era_in_which_it_was_learned() {
    let known_in = |learned: Option<u8>, now: Option<u8>| {
        let mut windows = Windows::default();
        let from = windows.begin_claim(LaneId(7)).in_era(learned);
        let claimed = Ok(ClaimOutcome::Rotated { window: known_window() });
        windows.handle_claim(LaneId(7), learned, from, &claimed);
        windows.begin_claim(LaneId(7)).in_era(now)
    };
    assert_eq!(known_in(Some(1), Some(1)), known_window());
    for (learned, now) in [(Some(1), Some(2)), (Some(1), None), (None, Some(1)), (None, None)] {
        assert_eq!(known_in(learned, now), Window::default(), "{learned:?}, {now:?}");
    }
}
