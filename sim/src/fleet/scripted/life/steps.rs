//! Durable steps.

use std::ops::ControlFlow;

use awa::engine::Step;
use awa::{Failure, StepError};

use super::Run;
use crate::fleet::network::Loss;
use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::site::UNSERVED;
use crate::fleet::scripted::verdict::COMPLAINT;
use crate::fleet::scripted::window::SECOND;

const NAMES: [&str; 2] = ["first step", "second step"];

impl Run<'_> {
    pub(super) async fn step(&mut self) -> Checked {
        let (name, value) = (self.name(&NAMES), self.probe.site.fresh());
        let failure = self.random().percent(20).then(|| Failure::retry_after(COMPLAINT, SECOND));
        self.probe.note(format_args!("it runs {name:?}, for {value} or {failure:?}"));
        self.life.may_lose(|step| matches!(step, Step::WritePromise { .. }))?;
        let mut has_run = false;
        let body = || {
            has_run = true;
            std::future::ready(failure.clone().map_or(Ok(value), Err))
        };
        let found = self.attempt.step(name, body).await;
        if let Some(refusal) = self.refusal(name, None) {
            self.probe.same("body of a refused step", has_run, false)?;
            return self.check_refusal(found.err(), refusal);
        }
        let found = (found.map_err(|error| error.failure().clone()), has_run);
        let (what, expected) = match (self.life.journal.steps.get(name), failure) {
            (Some(stored), _) => ("replayed step", (Ok(*stored), false)),
            (None, Some(failure)) => ("failed step", (Err(failure), true)),
            (None, None) => ("new step", (Ok(value), true)),
        };
        self.probe.same(what, &found, &expected)?;
        if let (Ok(value), _) = expected {
            self.life.journal.steps.insert(name, value);
            self.used.insert(name);
        }
        Ok(())
    }

    /// A step whose transaction enqueues a job. If its commit is lost, the handler tries again.
    pub(super) async fn step_in_transaction(&mut self) -> Checked {
        let name = self.name(&NAMES);
        if let Some(refusal) = self.refusal(name, None) {
            let begun = self
                .attempt
                .begin_step::<u64, _>(name, &self.probe.site.stage.memory)
                .await
                .map(drop);
            return self.check_refusal(begun.err(), refusal);
        }
        let loses = self.random().pick(&[None, Some(Loss::Request), Some(Loss::Response)]);
        let is_replay = self.life.journal.steps.contains_key(name);
        self.commit_step(name, loses, is_replay).await?;
        if !self.used.contains(name) {
            self.commit_step(name, None, false).await?;
        }
        Ok(())
    }

    async fn commit_step(
        &mut self,
        name: &'static str,
        loses: Option<Loss>,
        is_replay: bool,
    ) -> Checked {
        let (site, attempt, value) = (self.site(), self.attempt.clone(), self.probe.site.fresh());
        self.probe.note(format_args!("it commits {name:?} as {value}, and loses {loses:?}"));
        let stored = self.life.journal.steps.get(name).copied();
        let mut step = match attempt.begin_step(name, self.connection(loses)).await? {
            ControlFlow::Break(found) => {
                self.used.insert(name);
                return self.probe.same("replayed step transaction", Some(found), stored);
            }
            ControlFlow::Continue(step) => step,
        };
        self.probe.same("stored step begins again", is_replay, false)?;
        let effect = site.client.enqueue(self.probe.job().queue(UNSERVED)).tx(&mut *step).await?;
        let found = step.commit(value).await.map_err(|e: StepError| e.failure().is_permanent());
        let expected = loses.map_or(Ok(stored.unwrap_or(value)), |_| Err(false));
        let what = if loses.is_some() { "lost commit of a step" } else { "step transaction" };
        self.probe.same(what, found, expected)?;
        let takes_effect = stored.is_none() && loses != Some(Loss::Request);
        self.probe.same("effect of a step", self.is_stored(effect), takes_effect)?;
        self.life.journal.steps.extend(takes_effect.then_some((name, value)));
        self.used.extend(loses.is_none().then_some(name));
        Ok(())
    }
}
