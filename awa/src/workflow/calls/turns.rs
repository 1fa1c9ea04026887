//! Ends the waits inside a race in the order of their events.
//!
//! A wait that is over is held until the race's other calls have read the journal too. The outermost race then gives the turn to
//! the earliest. A new step comes after all of them, because it would begin only now.

use std::convert::Infallible;
use std::sync::Arc;

use super::{Call, CallId, Calls, Phase};
use crate::attempt::Attempt;
use crate::failure::Failure;
use crate::workflow::StepError;
use crate::workflow::outlook::Outlook;

/// A call that is held, or is in a wait that may be over.
struct Contender {
    id: CallId,
    is_held: bool,
    wait: Option<String>,
}

impl Calls {
    /// The outermost undecided race around a call.
    fn race_of(&self, call: &Call<'_>) -> Option<CallId> {
        let is_race = |id: &CallId| {
            self.open.get(id).is_some_and(|it| matches!(it.phase, Phase::Racing { .. }))
        };
        call.enclosing.iter().copied().find(is_race)
    }

    fn is_in(&self, call: CallId, phase: &Phase) -> bool {
        self.open.get(&call).is_some_and(|call| call.phase == *phase)
    }

    fn holds_any(&self, race: CallId) -> bool {
        self.open.values().any(|call| call.phase == Phase::Held && call.enclosing.contains(&race))
    }

    /// Empty while one of the race's calls may still turn out to be over.
    fn contenders(&self, race: CallId) -> Vec<Contender> {
        let mut contenders = Vec::new();
        let inside = self.open.iter().filter(|(_, call)| call.enclosing.contains(&race));
        for (&id, call) in inside.filter(|(_, call)| !call.is_neglected()) {
            let is_held = call.phase == Phase::Held;
            if call.phase == Phase::Busy {
                return Vec::new();
            } else if is_held || call.wait.is_some() {
                contenders.push(Contender { id, is_held, wait: call.wait.clone() });
            }
        }
        contenders
    }
}

impl Call<'_> {
    pub(in crate::workflow) fn begin_wait(&self, name: &str) -> Result<(), StepError> {
        let reviewed = self
            .journal
            .with(|state| state.review_timer(name, state.calls.race_of(self).is_some()));
        if let Err(error) = reviewed {
            // An expired timer might win its race, so the job is left to a worker that can read the list.
            let why = format!("cannot read which timers a retry restarts: {error}");
            return Err(self.journal.halt(Failure::unsupported(why).into_step()));
        }
        self.change(self.id, |call| call.wait = Some(name.to_owned()));
        Ok(())
    }

    /// Ends the call's wait, which is over, once it is its turn.
    pub(in crate::workflow) async fn end_wait(&self) {
        self.await_turn().await;
        self.change(self.id, |call| (call.wait, call.backs_off) = (None, None));
    }

    /// Lets the waits that are over go first.
    pub(in crate::workflow) async fn give_way(&self) {
        if self.calls(|calls| calls.race_of(self).is_some_and(|race| calls.holds_any(race))) {
            self.await_turn().await;
        }
    }

    /// Whether this is inside a race in which no wait has ended yet.
    pub(in crate::workflow) fn precedes_all_turns(&self) -> bool {
        let begun = Phase::Racing { has_given_turn: false };
        self.calls(|calls| calls.race_of(self).is_some_and(|race| calls.is_in(race, &begun)))
    }

    /// Resolves at once outside a race.
    pub(in crate::workflow) async fn await_turn(&self) {
        self.enter(Phase::Held);
        let changed = self.calls(|calls| Arc::clone(&calls.changed));
        loop {
            let notified = changed.notified();
            if !self
                .calls(|calls| calls.is_in(self.id, &Phase::Held) && calls.race_of(self).is_some())
            {
                return self.enter(Phase::Busy);
            }
            notified.await;
        }
    }

    /// Gives turns to the calls inside this race. It must be polled after them, so that a turn is used before the next is given.
    pub(in crate::workflow) async fn give_turns(
        &self,
        attempt: &Attempt,
    ) -> Result<Infallible, StepError> {
        let changed = self.calls(|calls| Arc::clone(&calls.changed));
        loop {
            let notified = changed.notified();
            if !self.calls(|calls| calls.race_of(self).is_none() && calls.holds_any(self.id)) {
                notified.await;
                continue;
            }
            let first = earliest(attempt, self.calls(|calls| calls.contenders(self.id))).await?;
            // A wait that is not held finds out within a second that it is over.
            if let Some(first) = first.filter(|first| first.is_held) {
                self.enter(Phase::Racing { has_given_turn: true });
                self.change(first.id, |call| call.phase = Phase::Busy);
            }
            tokio::select! {
                biased;
                () = notified => {}
                () = self.check_pulses() => {}
            }
        }
    }
}

async fn earliest(
    attempt: &Attempt,
    mut contenders: Vec<Contender>,
) -> Result<Option<Contender>, StepError> {
    if contenders.iter().filter(|call| call.wait.is_some()).count() < 2 {
        contenders.retain(|call| call.is_held);
        return Ok(contenders.into_iter().min_by_key(|call| call.wait.is_none()));
    }
    // What was pending at the last read has ended later than all that were over by then.
    let is_enough = |last: &Arc<Outlook>| {
        let mut waits =
            contenders.iter().filter_map(|call| Some((call.wait.as_ref()?, call.is_held)));
        waits.all(
            |(wait, is_held)| {
                if is_held { last.ended_at(wait).is_some() } else { last.has_begun(wait) }
            },
        )
    };
    let outlook = match attempt.journal().with(|state| state.outlook.clone()).filter(is_enough) {
        Some(last) => last,
        None => attempt.fresh_outlook().await?,
    };
    let ended_at = |call: &Contender| outlook.ended_at(call.wait.as_ref()?);
    contenders.retain(|call| call.is_held || ended_at(call).is_some());
    Ok(contenders.into_iter().min_by_key(|call| (ended_at(call).is_none(), ended_at(call))))
}
