//! The completion batcher: by size or age, one flush a shard, nothing lost, nothing twice.

use std::collections::BTreeMap;
use std::num::{NonZeroU16, NonZeroUsize};

use awa_core::attempt::Outcome;
use awa_core::ops::{Closed, Finished, Path};
use awa_core::runtime::Tick;
use awa_core::runtime::batcher::{
    Batcher, BatcherAction, BatcherConfig, BatcherSettings, Flush, FlushFailure, Settled,
    completion_shards,
};
use awa_core::{
    BatchId, Ending, Instant, JobId, Place, Receipt, RunLease, Slot, Span, limits::CLAIM_ROWS_MAX,
};

use crate::dice::Dice;

/// Success of the job with this number, of one of a few claims.
fn of(claim: u64, number: u64) -> Finished {
    let receipt = Receipt {
        claim_slot: Slot(0),
        batch: BatchId((claim * u64::from(CLAIM_ROWS_MAX)) as i64),
        index: Place::new(number as i64 + 1).unwrap(),
        job: JobId(number as i64),
        run_lease: RunLease(1),
    };
    Finished { receipt, ending: Ending::Completed, interrupted: false, progress: None }
}

fn end(number: u64) -> Finished {
    of(0, number)
}

/// An end that only the general path can store.
fn general(number: u64) -> Finished {
    Finished { ending: Ending::Failed { error: "no".to_owned() }, ..end(number) }
}

fn config(shards: u16, flush_rows: usize, kept_max: usize) -> BatcherConfig {
    BatcherConfig {
        shards: NonZeroU16::new(shards).unwrap(),
        flush_rows: NonZeroUsize::new(flush_rows).unwrap(),
        kept_max: NonZeroUsize::new(kept_max).unwrap(),
        ..BatcherConfig::for_workers(1, 9)
    }
}

fn ms(n: u64) -> Tick {
    Tick(n * 1_000)
}

/// Returns the end if the batcher is full.
fn offer(batcher: &mut Batcher, end: Finished, now: Tick) -> Result<(), Finished> {
    let outcome = Outcome { end, claimed_at: Instant::FIRST, effects: None, is_followed: false };
    outcome.offer(batcher, now).map_or(Ok(()), |outcome| Err(outcome.end))
}

fn flush(batcher: &mut Batcher, now: Tick) -> Flush {
    match batcher.poll(now) {
        Some(BatcherAction::Flush(flush)) => flush,
        other => panic!("{other:?}"),
    }
}

fn numbers(flush: &Flush) -> Vec<u64> {
    flush.ends().map(number).collect()
}

fn number(end: &Finished) -> u64 {
    end.receipt.job.0 as u64
}

/// Runs the next transaction of the flush, which closes all but these of its attempts.
fn close(flush: &mut Flush, but: &[u64]) -> Path {
    let path = flush.next().unwrap().path();
    let on_path: Vec<_> = flush.ends().filter(|end| end.path() == path).cloned().collect();
    let (left, closed): (Vec<_>, Vec<_>) =
        on_path.iter().partition(|end| but.contains(&number(end)));
    let closed = closed.iter().map(|end| end.receipt.id()).collect();
    flush.take(Closed { path, closed, left: left.iter().map(|end| end.receipt).collect() });
    path
}

/// Stores the whole flush, and gives the numbers of its ends.
fn stored(batcher: &mut Batcher, mut flush: Flush) -> Vec<u64> {
    while flush.next().is_some() {
        close(&mut flush, &[]);
    }
    let Settled { stored, stale } = batcher.handle_flushed(flush, None, ms(0));
    assert_eq!(stale, []);
    stored.iter().map(number).collect()
}

fn failed(batcher: &mut Batcher, flush: Flush, failure: FlushFailure, now: Tick) {
    assert_eq!(batcher.handle_flushed(flush, Some(failure), now), Settled::default());
}

#[test]
fn defaults_are_the_recorded_ones() {
    assert_eq!([1, 511, 512, 1024].map(|workers| completion_shards(workers).get()), [1, 1, 4, 4]);
    let small = BatcherConfig::for_workers(0, 0);
    assert_eq!((small.flush_rows.get(), small.flush_age), (512, Span::from_ms(1)));
    assert_eq!((small.shards.get(), small.kept_max.get()), (1, 1024));
    assert_eq!(BatcherConfig::for_workers(1024, 0).kept_max.get(), 4096);
    assert_eq!(BatcherConfig::for_workers(10_000, 0).kept_max.get(), 20_000);
}

#[test]
fn flushes_at_size_or_age_whichever_comes_first() {
    let mut batcher = Batcher::new(config(1, 3, 100));
    assert_eq!((batcher.poll(ms(0)), batcher.next_wake()), (None, None));
    offer(&mut batcher, end(1), ms(10)).unwrap();
    offer(&mut batcher, end(2), Tick(10_500)).unwrap();
    assert_eq!((batcher.poll(ms(10)), batcher.next_wake()), (None, Some(ms(11))));
    let by_age = flush(&mut batcher, ms(11));
    assert_eq!(numbers(&by_age), [1, 2]);
    // One flush in flight: the next items gather, however many and old.
    for number in 3..=9 {
        offer(&mut batcher, end(number), ms(11)).unwrap();
    }
    assert_eq!((batcher.poll(ms(99)), batcher.next_wake()), (None, None));
    assert_eq!(stored(&mut batcher, by_age), [1, 2]);
    let by_size = flush(&mut batcher, ms(11));
    assert_eq!(numbers(&by_size), [3, 4, 5]);
    assert_eq!(batcher.kept(), 7);
}

#[test]
fn an_end_waits_longer_for_prefetched_jobs_but_delays_no_other() {
    let follow = |batcher: &mut Batcher, number, now| {
        let (end, claimed_at) = (end(number), Instant::FIRST);
        let outcome = Outcome { end, claimed_at, effects: None, is_followed: true };
        assert_eq!(outcome.offer(batcher, now), None);
    };
    let mut batcher = Batcher::new(config(1, 100, 100));
    follow(&mut batcher, 1, ms(10));
    follow(&mut batcher, 2, ms(12));
    assert_eq!((batcher.poll(ms(14)), batcher.next_wake()), (None, Some(ms(20))));
    offer(&mut batcher, end(3), ms(14)).unwrap();
    assert_eq!(numbers(&flush(&mut batcher, ms(15))), [1, 2, 3]);

    // The urgent end is not among those that fill a flush.
    let mut batcher = Batcher::new(config(1, 3, 100));
    (1..=4).for_each(|number| follow(&mut batcher, number, ms(10)));
    offer(&mut batcher, end(5), ms(10)).unwrap();
    let full = flush(&mut batcher, ms(10));
    assert_eq!(stored(&mut batcher, full), [1, 2, 3]);
    assert_eq!(batcher.next_wake(), Some(ms(11)));

    let explicit = BatcherSettings { flush_age: Some(Span::from_ms(2)), ..Default::default() };
    let mut batcher = Batcher::new(BatcherConfig::from_settings(explicit, 1, 9));
    follow(&mut batcher, 1, ms(10));
    assert_eq!(batcher.next_wake(), Some(ms(12)));
}

#[test]
fn refuses_above_its_bound_and_hands_the_item_back() {
    let mut batcher = Batcher::new(config(1, 2, 3));
    for number in 1..=3 {
        offer(&mut batcher, end(number), ms(0)).unwrap();
    }
    assert_eq!(offer(&mut batcher, end(4), ms(0)), Err(end(4)));
    let first = flush(&mut batcher, ms(0));
    // Items in flight still count: they may come back.
    assert_eq!(offer(&mut batcher, end(4), ms(0)), Err(end(4)));
    stored(&mut batcher, first);
    offer(&mut batcher, end(4), ms(0)).unwrap();
    assert_eq!(numbers(&flush(&mut batcher, ms(0))), [3, 4]);
}

#[test]
fn a_failed_flush_comes_back_first_after_a_back_off() {
    let mut batcher = Batcher::new(config(1, 2, 100));
    for number in 1..=4 {
        offer(&mut batcher, end(number), ms(0)).unwrap();
    }
    let (mut now, mut bound_us) = (ms(0), 50_000);
    for _ in 0..12 {
        let failing = flush(&mut batcher, now);
        assert_eq!(numbers(&failing), [1, 2]);
        failed(&mut batcher, failing, FlushFailure::Transient, now);
        assert_eq!(batcher.poll(now), None);
        let wake = batcher.next_wake().unwrap();
        let wait_us = wake.since(now).us();
        assert!(wait_us * 2 >= bound_us && wait_us <= bound_us, "{wait_us} of {bound_us}");
        (now, bound_us) = (wake, (bound_us * 2).min(2_000_000));
    }
    let first = flush(&mut batcher, now);
    stored(&mut batcher, first);
    assert_eq!(numbers(&flush(&mut batcher, now)), [3, 4]);
}

/// H14, H22: the COMMIT of a flush got no answer, so nobody knows whether its ends are stored. They are
/// sent again until the server has said of each that its attempt is over, by this end or by another.
#[test]
fn ends_are_sent_again_until_the_server_has_answered_each() {
    let mut batcher = Batcher::new(config(1, 10, 100));
    for number in 1..=3 {
        offer(&mut batcher, end(number), ms(0)).unwrap();
    }
    let unheard = flush(&mut batcher, ms(1));
    failed(&mut batcher, unheard, FlushFailure::Transient, ms(1));
    let mut now = batcher.next_wake().unwrap();
    // The first two are stored by now: their own path finds them closed, and leaves them.
    let mut again = flush(&mut batcher, now);
    assert_eq!((numbers(&again), close(&mut again, &[1, 2])), (vec![1, 2, 3], Path::Compact));
    assert_eq!(again.next(), None, "the general path is another flusher's");
    let settled = batcher.handle_flushed(again, None, now);
    assert_eq!((settled.stored, settled.stale), (vec![end(3)], vec![]));
    let mut last = flush(&mut batcher, now);
    assert_eq!(last.next().unwrap().path(), Path::General);
    failed(&mut batcher, last, FlushFailure::Transient, now);
    now = batcher.next_wake().unwrap();
    last = flush(&mut batcher, now);
    let left = last.ends().map(|end| end.receipt).collect();
    last.take(Closed { path: Path::General, closed: vec![], left });
    let settled = batcher.handle_flushed(last, None, now);
    assert_eq!((settled.stored, settled.stale), (vec![], vec![end(1), end(2)]));
    assert_eq!((batcher.kept(), batcher.next_wake()), (0, None));
}

/// H91: ends that wait for a table of their own delay no others, however many they are.
#[test]
fn general_ends_are_flushed_beside_the_others() {
    let mut batcher = Batcher::new(config(1, 2, 3));
    for number in [1, 5, 6] {
        offer(&mut batcher, general(number), ms(0)).unwrap();
    }
    let waiting = flush(&mut batcher, ms(1));
    assert_eq!(offer(&mut batcher, general(7), ms(1)), Err(general(7)));
    offer(&mut batcher, end(2), ms(1)).unwrap();
    offer(&mut batcher, end(3), ms(1)).unwrap();
    let mut meanwhile = flush(&mut batcher, ms(1));
    assert_eq!(numbers(&meanwhile), [2, 3]);
    // One of them turns out to need that table, too.
    close(&mut meanwhile, &[3]);
    assert_eq!(batcher.handle_flushed(meanwhile, None, ms(1)).stored, [end(2)]);
    assert_eq!((batcher.kept(), batcher.poll(ms(1))), (4, None));
    failed(&mut batcher, waiting, FlushFailure::Blocked([].into()), ms(1));
    assert_eq!(batcher.poll(ms(1)), None, "others get its locks meanwhile");
    let again = batcher.next_wake().unwrap();
    assert_eq!(numbers(&flush(&mut batcher, again)), [1, 5]);
}

/// H88: ends of one claim whose fence is kept keep no others from being stored, and are never given up.
#[test]
fn ends_that_wait_for_a_lock_are_set_apart() {
    let mut batcher = Batcher::new(config(2, 10, 100));
    let handed_back = Finished { interrupted: true, ..of(4, 3) };
    for new in [handed_back, of(0, 1), of(2, 2)] {
        offer(&mut batcher, new, ms(0)).unwrap();
    }
    let mut first = flush(&mut batcher, ms(1));
    // One of three had a transaction of its own.
    assert_eq!(close(&mut first, &[]), Path::Compact);
    let blocked =
        |claim: i64| FlushFailure::Blocked([BatchId(claim * i64::from(CLAIM_ROWS_MAX))].into());
    let settled = batcher.handle_flushed(first, Some(blocked(4)), ms(1));
    assert_eq!((settled.stored, batcher.kept()), (vec![of(0, 1), of(2, 2)], 1));
    offer(&mut batcher, of(2, 4), ms(1)).unwrap();
    let mut apart = flush(&mut batcher, ms(1));
    assert_eq!(numbers(&apart), [3]);
    offer(&mut batcher, of(4, 5), ms(1)).unwrap();
    let mut now = batcher.next_wake().unwrap();
    assert_eq!(numbers(&flush(&mut batcher, now)), [4], "the other's lock is free");
    for _ in 0..1_000 {
        failed(&mut batcher, apart, blocked(4), now);
        now = batcher.next_wake().unwrap();
        apart = flush(&mut batcher, now);
        assert_eq!(numbers(&apart), [3, 5], "all of that claim");
    }
    stored(&mut batcher, apart);
    offer(&mut batcher, of(4, 6), now).unwrap();
    assert_eq!(batcher.poll(now), None, "with its shard again, whose flush is under way");
}

#[test]
fn one_end_at_fault_is_found_and_the_rest_goes_on() {
    let mut batcher = Batcher::new(config(1, 512, 1024));
    for number in 0..512 {
        offer(&mut batcher, end(number), ms(0)).unwrap();
    }
    let (mut done, mut rejected, mut flushes) = (Vec::new(), Vec::new(), 0);
    while let Some(action) = batcher.poll(ms(1)) {
        match action {
            BatcherAction::Flush(flush) if numbers(&flush).contains(&300) => {
                flushes += 1;
                failed(&mut batcher, flush, FlushFailure::Content, ms(1));
            }
            BatcherAction::Flush(flush) => {
                flushes += 1;
                done.extend(stored(&mut batcher, flush));
            }
            BatcherAction::Rejected(end) => rejected.push(number(&end)),
            BatcherAction::Drained => panic!("not draining"),
        }
    }
    assert_eq!(rejected, [300]);
    assert_eq!(done, (0..512).filter(|&n| n != 300).collect::<Vec<_>>());
    assert!(flushes <= 40, "{flushes}");
    assert_eq!((batcher.kept(), batcher.next_wake()), (0, None));
}

#[test]
fn a_drain_waits_for_no_company_and_says_when_it_is_empty() {
    let mut batcher = Batcher::new(config(2, 100, 100));
    offer(&mut batcher, of(0, 1), ms(0)).unwrap();
    offer(&mut batcher, of(3, 2), ms(0)).unwrap();
    assert_eq!(batcher.poll(ms(0)), None);
    batcher.drain();
    assert_eq!(batcher.next_wake(), Some(Tick(0)));
    let (one, other) = (flush(&mut batcher, ms(0)), flush(&mut batcher, ms(0)));
    assert_eq!((one.shard(), other.shard()), (0, 1));
    assert_eq!(batcher.poll(ms(0)), None);
    stored(&mut batcher, one);
    assert_eq!(batcher.poll(ms(0)), None);
    stored(&mut batcher, other);
    assert_eq!(batcher.next_wake(), Some(Tick(0)));
    assert_eq!(batcher.poll(ms(0)), Some(BatcherAction::Drained));
    assert_eq!((batcher.poll(ms(0)), batcher.next_wake()), (None, None));
    // A handler that finishes late is still taken in.
    offer(&mut batcher, end(3), ms(5)).unwrap();
    let late = flush(&mut batcher, ms(5));
    stored(&mut batcher, late);
    assert_eq!(batcher.poll(ms(5)), Some(BatcherAction::Drained));
}

/// The expected contents of a batcher: each shard's items in order.
struct Expected {
    waiting: BTreeMap<u64, Vec<u64>>,
    in_flight: BTreeMap<u16, Flush>,
    stored: u64,
    rejected: u64,
}

#[test]
fn random_histories_lose_nothing_double_nothing_and_keep_order() {
    for seed in 0..60 {
        let mut dice = Dice(seed);
        let (shards, kept_max) = (1 + seed % 4, 60);
        let mut batcher =
            Batcher::new(config(shards as u16, 1 + dice.below(16) as usize, kept_max));
        let at_fault = |end: &Finished| number(end) % 37 == 36;
        let mut expected = Expected {
            waiting: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            stored: 0,
            rejected: 0,
        };
        let (mut now, mut taken, mut refused) = (Tick(0), 0, 0);
        for round in 0..3_000 {
            if round == 2_500 {
                batcher.drain();
            }
            match dice.below(5) {
                0 => now = now.after(Span::from_us(dice.below(40_000))),
                1 | 2 if round < 2_800 => {
                    let claim = dice.below(8);
                    match offer(&mut batcher, of(claim, taken), now) {
                        Ok(()) => {
                            expected.waiting.entry(claim % shards).or_default().push(taken);
                            taken += 1;
                        }
                        Err(back) => {
                            assert_eq!((back, batcher.kept()), (of(claim, taken), kept_max));
                            refused += 1;
                        }
                    }
                }
                3 => settle(&mut batcher, &mut expected, &mut dice, at_fault, now),
                _ => poll_all(&mut batcher, &mut expected, now, at_fault),
            }
            assert!(batcher.kept() <= kept_max);
        }
        for _ in 0..1_000 {
            settle(&mut batcher, &mut expected, &mut dice, at_fault, now);
            now = batcher.next_wake().unwrap_or(now).max(now);
            poll_all(&mut batcher, &mut expected, now, at_fault);
        }
        assert_eq!((batcher.kept(), expected.in_flight.len()), (0, 0));
        assert_eq!(expected.stored + expected.rejected, taken);
        assert_eq!(expected.rejected, taken / 37);
        assert!(taken > 200 && refused > 0, "{taken} taken, {refused} refused");
    }
}

fn settle(
    batcher: &mut Batcher,
    expected: &mut Expected,
    dice: &mut Dice,
    at_fault: impl Fn(&Finished) -> bool,
    now: Tick,
) {
    let Some((shard, flush)) = expected.in_flight.pop_first() else { return };
    if dice.below(4) == 0 {
        return failed(batcher, flush, FlushFailure::Transient, now);
    }
    if flush.ends().any(at_fault) {
        return failed(batcher, flush, FlushFailure::Content, now);
    }
    for number in stored(batcher, flush) {
        assert_eq!(expected.waiting.get_mut(&u64::from(shard)).unwrap().remove(0), number);
        expected.stored += 1;
    }
}

fn poll_all(
    batcher: &mut Batcher,
    expected: &mut Expected,
    now: Tick,
    at_fault: impl Fn(&Finished) -> bool,
) {
    while let Some(action) = batcher.poll(now) {
        match action {
            BatcherAction::Flush(flush) => {
                let waiting = &expected.waiting[&u64::from(flush.shard())];
                assert!(flush.ends().len() > 0);
                assert_eq!(numbers(&flush), waiting[..flush.ends().len()], "the oldest, in order");
                assert!(expected.in_flight.insert(flush.shard(), flush).is_none(), "one a shard");
            }
            BatcherAction::Rejected(end) => {
                assert!(at_fault(&end));
                let mut waiting = expected.waiting.values_mut();
                let waiting = waiting.find(|all| all.contains(&number(&end))).expect("was kept");
                waiting.retain(|&other| other != number(&end));
                expected.rejected += 1;
            }
            BatcherAction::Drained => assert_eq!(batcher.kept(), 0),
        }
    }
    assert!(batcher.next_wake().is_none_or(|wake| wake > now), "would spin");
}
