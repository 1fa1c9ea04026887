//! Lanes of low priority: none waits for more claims than stated.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use awa_core::LaneId;
use awa_core::runtime::scheduler::{QueueNo, Scheduler, SchedulerConfig};

use super::{claim, claimed, finish, ms, polled, queues};
use crate::dice::Dice;

#[test]
fn priorities_go_first_and_no_lane_waits_longer_than_stated() {
    for (shards, every) in [(1, 8), (3, 8), (2, 1), (1, 100)] {
        let aging_every = NonZeroU32::new(every).unwrap();
        let config = SchedulerConfig { aging_every, ..SchedulerConfig::new(None, 7) };
        let mut scheduler = Scheduler::new(config, queues(&[512], shards));
        let lanes: Vec<i64> =
            (1..=4).flat_map(|p| (0..shards as i64).map(move |s| p * 10 + s)).collect();
        polled(&mut scheduler, &lanes, ms(0));
        let bound = scheduler.longest_wait(QueueNo(0));
        assert_eq!(bound, u64::from(every) * 4 * shards as u64);
        let mut last = vec![0; lanes.len()];
        let mut claims = vec![0; lanes.len()];
        for turn in 1..=10 * bound {
            let (lane, rows) = claim(&mut scheduler, ms(0));
            claimed(&mut scheduler, lane.0, rows, true, ms(0));
            finish(&mut scheduler, 0, u32::from(rows));
            let place = lanes.iter().position(|&l| l == lane.0).unwrap();
            (last[place], claims[place]) = (turn, claims[place] + 1);
            let waits = last.iter().map(|last| turn - last).max();
            assert!(waits < Some(bound), "a lane waits for {waits:?} claims of at most {bound}");
        }
        let urgent: u64 = claims[..shards as usize].iter().sum();
        let due = 10 * bound * u64::from(every - 1) / u64::from(every);
        assert!(urgent >= due, "{urgent} of {due} claims went to the most urgent");
        let (least, most) =
            (claims[..shards as usize].iter().min(), claims[..shards as usize].iter().max());
        assert!(most.unwrap() - least.unwrap() <= 11, "shards take turns");
    }
}

/// H10: the bound holds for each lane of each queue, however many busy queues share the claims.
#[test]
fn no_lane_of_any_queue_waits_longer_than_stated() {
    for busy in [2, 3, 8] {
        let config = SchedulerConfig { claims_in_flight_max: 1, ..SchedulerConfig::new(None, 7) };
        let mut scheduler = Scheduler::new(config, queues(&vec![512; busy], 1));
        let lanes = (0..busy as i64).flat_map(|q| (1..=4).map(move |p| q * 100 + p * 10));
        // Claims of its queue since a lane's last.
        let mut waits: BTreeMap<i64, u64> = lanes.map(|lane| (lane, 0)).collect();
        polled(&mut scheduler, &waits.keys().copied().collect::<Vec<_>>(), ms(0));
        let bound = scheduler.longest_wait(QueueNo(0));
        for _ in 0..10 * bound * busy as u64 {
            let (LaneId(lane), rows) = claim(&mut scheduler, ms(0));
            claimed(&mut scheduler, lane, rows, true, ms(0));
            finish(&mut scheduler, lane as usize / 100, rows.into());
            for (_, wait) in waits.iter_mut().filter(|(other, _)| *other / 100 == lane / 100) {
                *wait += 1;
            }
            waits.insert(lane, 0);
            assert!(waits.values().all(|wait| *wait < bound), "{busy} queues: {waits:?}");
        }
    }
}

/// H10: workers know nothing of one another's claims. However these mix, the bound holds for all of them together, as many times
/// as there are workers.
#[test]
fn several_workers_keep_no_lane_waiting_longer_than_stated() {
    for workers in [2, 3, 8] {
        let config = SchedulerConfig::new(None, 7);
        let mut schedulers = vec![Scheduler::new(config, queues(&[512], 1)); workers];
        for scheduler in &mut schedulers {
            polled(scheduler, &[10, 20, 30, 40], ms(0));
        }
        let bound = schedulers[0].longest_wait(QueueNo(0)) * workers as u64;
        let (mut waits, mut longest) = ([0; 4], 0);
        let mut dice = Dice(7);
        for _ in 0..100 * bound {
            // The first worker makes half of all claims.
            let worker = dice.index(2 * workers).saturating_sub(workers);
            let scheduler = &mut schedulers[worker];
            let (LaneId(lane), rows) = claim(scheduler, ms(0));
            claimed(scheduler, lane, rows, true, ms(0));
            finish(scheduler, 0, rows.into());
            waits.iter_mut().for_each(|wait| *wait += 1);
            waits[lane as usize / 10 - 1] = 0;
            longest = longest.max(waits[3]);
            assert!(longest < bound, "{workers} workers: {longest} claims of at most {bound}");
        }
        assert!(longest >= bound / 8, "{workers} workers: the bound says something: {longest}");
    }
}
