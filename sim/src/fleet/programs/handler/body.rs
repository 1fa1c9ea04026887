//! The body of a step, which calls the courier.

use std::time::Duration;

use awa::Failure;
use tokio::time::{Instant, sleep};

use super::{Run, current_lease};
use crate::fleet::locked;
use crate::fleet::programs::courier::{Response, timed_out};
use crate::fleet::programs::rules::{Caller, require};
use crate::fleet::programs::syntax::{Defect, Mishap, Step};

/// How long a step waits for a response. A job's own deadline, a grace period or a try's timeout may end it first.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// Reports the end of a body, also if it panics or is dropped.
struct Body<'a> {
    run: &'a Run,
    step: Step,
    caller: Caller,
    began: Instant,
    returned: Option<Result<u64, Failure>>,
}

impl Drop for Body<'_> {
    fn drop(&mut self) {
        let context = &mut locked(&self.run.context);
        let lasted = self.began.elapsed();
        self.run.judge(|oracle| {
            oracle.programs.attempts(self.run.job).was_stopped |=
                self.run.attempt.is_stop_requested();
            oracle.body_ends(context, self.step, self.caller, lasted, self.returned.as_ref())
        });
    }
}

impl Run {
    pub(super) async fn body(&self, step: Step, caller: Caller) -> Result<u64, Failure> {
        self.judge(|it| it.body_begins(&mut locked(&self.context), &self.attempt, step, caller));
        let mut body = Body { run: self, step, caller, began: Instant::now(), returned: None };
        let returned = self.request(step, caller).await;
        body.returned.insert(returned).clone()
    }

    async fn request(&self, step: Step, caller: Caller) -> Result<u64, Failure> {
        let random = &self.stage.random;
        let latency = match step.1 {
            Defect::Slow => Duration::from_secs(3),
            _ => random.millis(0..=random.pick(&[0, 50, 3_000])),
        };
        sleep(latency).await;
        let response = self.call(step);
        if !matches!(response, Response::Sent(Ok(_))) {
            self.ledger(|ledger| ledger.runs(step.0).is_healthy = false);
        }
        self.may_die(if step.1 == Defect::SoundOnce { 40 } else { 2 }).await;
        let longest = if step.1 == Defect::SoundOnce { 1_000 } else { random.pick(&[0, 50]) };
        sleep(random.millis(0..=longest)).await;
        let doubt = Failure::unknown("no response");
        match response {
            Response::Sent(response) => response,
            Response::Lost(Mishap::Hangs) => {
                sleep(RESPONSE_TIMEOUT).await;
                Err(timed_out())
            }
            Response::Lost(Mishap::Disconnects) => Err(timed_out()),
            Response::Lost(Mishap::Panics) => {
                self.ledger(|ledger| locked(&self.context).body_panics(caller, ledger));
                // Unlike `panic!`, this prints nothing.
                std::panic::resume_unwind(Box::new("bad response"))
            }
            Response::Lost(Mishap::Doubts) => Err(doubt),
            Response::Lost(Mishap::GivesUp) => Err(Failure::permanent(doubt.into_error())),
        }
    }

    fn call(&self, step: Step) -> Response {
        let is_stale = current_lease(&self.stage, &self.attempt) != self.lease;
        // Catching a plain step's error is safe only with a fence. Orders must do without.
        if is_stale && !self.ledger(|ledger| ledger.is_parcel(step.0)) {
            return Response::Sent(Err(Failure::retry("the attempt has a successor")));
        }
        let fresh = self.stage.oracle.lock().mark() as u64;
        let response = self.ledger(|ledger| ledger.courier.call(step, fresh));
        let text = match &response {
            Response::Sent(sent) => sent.as_ref().map_err(Failure::message),
            Response::Lost(_) => Err("the response is lost"),
        };
        self.judge(|oracle| {
            oracle.note_program(self.job, &format!("calls {step:?}: {text:?}"));
            let is_stored = oracle.programs.runs(step.0).is_stored;
            require!(!is_stored || is_stale, "repeats its stored {step:?}");
            oracle.programs.courier.balance(step.0)
        });
        response
    }
}
