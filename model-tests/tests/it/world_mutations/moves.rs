//! Mistakes in moving a waiting job to another lane.

use awa_core::Window;
use awa_core::ask::SurveyJobs;
use awa_core::ops::{Claim, EnqueueAll};
use awa_model_tests::actions::plan_move;
use awa_model_tests::drive::run;
use awa_model_tests::world::World;

use super::{Verdict, checked};
use crate::world_common::*;

/// A job is moved to a lane of which a claimer has seen all that was there.
pub(super) fn moved(w: &mut World) -> Verdict {
    let job = enqueue(w, 1)[0];
    run(w, A, EnqueueAll::new(vec![job_of(OTHER, "1")], vec![]).unwrap()).unwrap().unwrap();
    let claim = Claim::new(OTHER, Window::default(), 9, 1 << 20, None).unwrap();
    let (_, window) = took(run(w, C, claim).unwrap());
    let rows = run(w, B, SurveyJobs { jobs: vec![job] }).unwrap().unwrap();
    let (moved, _) = run(w, B, plan_move(&rows[0], OTHER).unwrap()).unwrap().unwrap();
    assert!(moved.contains(job));
    let passed = w.check_window(OTHER, &window).err().map(|broken| broken.name.to_owned());
    passed.or_else(|| checked(w))
}
