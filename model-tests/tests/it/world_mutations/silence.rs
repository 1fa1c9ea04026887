//! Mistakes in the rescue of silent workers, in reports of times, in claims of paused queues, and with schedules.

use awa_core::ask::{FindSilent, ReadSchedules, StoreSchedule};
use awa_core::ops::{BeginPause, FireSchedule, Fired, FiringOptions, RescueSilent};
use awa_core::{Instant, JobState, Span, Step, Window, WorkerId, WorkerProcess};
use awa_model_tests::drive::{Driving, Progress, run};
use awa_model_tests::samples::one_of_each;
use awa_model_tests::world::World;

use super::{Verdict, checked};
use crate::world_common::*;

/// A silent worker sends a heartbeat when its rescue has begun.
pub(super) fn beats_while_rescued(w: &mut World) -> Verdict {
    let (worker, after) = (WorkerId(7), Span::from_secs(30));
    let beat = Step::Beat { process: WorkerProcess { worker, ..WorkerProcess::default() } };
    alone(w, C, &beat);
    enqueue(w, 1);
    took(run(w, C, claim_machine(Window::default(), 9).by(worker)).unwrap());
    w.now = w.now.after(Span::from_secs(60));
    let silent = run(w, B, FindSilent { after }).unwrap().unwrap().remove(0);
    let mut rescue = Driving::new(B, RescueSilent::new(silent, 9).unwrap());
    for _ in 0..2 {
        assert_eq!(rescue.step(w), Progress::Stepped);
    }
    alone(w, C, &beat);
    let rescued = finish(w, &mut rescue).unwrap();
    (!rescued.closed.is_empty()).then(|| "TakenFromLiveWorker".to_owned()).or_else(|| checked(w))
}

/// A worker claims from a queue that is paused.
pub(super) fn claimed_while_paused(w: &mut World) -> Verdict {
    enqueue(w, 1);
    run(w, B, BeginPause::new(None, None, "ada", "repairs").unwrap()).unwrap().unwrap();
    run(w, C, claim_machine(Window::default(), 9)).unwrap().unwrap_err();
    let runs = w.states().into_values().any(|state| state == JobState::Running);
    runs.then(|| "ClaimedWhilePaused".to_owned())
}

/// Two processes have read one schedule, and enqueue its job.
pub(super) fn fired_twice(w: &mut World) -> Verdict {
    let sample = one_of_each().unwrap().into_iter().find_map(|step| match step {
        Step::StoreSchedule { status } => Some(status),
        _ => None,
    });
    let mut status = sample.unwrap();
    status.schedule.revision = 0;
    status.schedule.job.queue = queue();
    assert_eq!(run(w, B, StoreSchedule { status }), Ok(Ok(true)));
    let (now, mut schedules) = run(w, B, ReadSchedules::ALL).unwrap().unwrap();
    let fire = FireSchedule {
        seen: schedules.remove(0),
        due: vec![now],
        previous: None,
        next_at: Instant::LAST,
        is_manual: false,
        options: FiringOptions::default(),
    };
    let fired = [B, C].map(|s| run(w, s, fire.clone()).unwrap().unwrap().unwrap());
    fired.iter().all(|fired| matches!(fired, Fired::Enqueued(_))).then(|| "FiredTwice".to_owned())
}
