//! Plays the retries of one job that forget steps or revive other jobs.

use awa_core::JobId;
use awa_core::action::{Forget, RetryOptions, Revives};
use awa_core::promise::PromiseKind;

use super::{nothing, recent};
use crate::actions::{PlanRetry, PlannedRetry};
use crate::history::operate::heard;
use crate::history::play::{Player, Said};
use crate::history::{Acts, Storage};

/// Revives no other job, unless its failure is forgotten.
pub(super) fn only_selected(forget: Option<Forget>) -> RetryOptions {
    RetryOptions { revives: Revives::Nothing, forget, ..RetryOptions::default() }
}

impl<S: Storage> Player<S> {
    pub(super) fn rewind(
        &mut self,
        attempt: u16,
        from: PromiseKind,
        fresh: bool,
        acts: &mut Acts,
    ) -> Said {
        let Some(job) = recent(&self.ever, attempt) else { return nothing() };
        let forget = Forget::From((!fresh).then(|| from.as_str().to_owned()));
        self.retry_named(job.receipt.job, only_selected(Some(forget)), acts)
    }

    pub(super) fn forgive(
        &mut self,
        attempt: u16,
        of: PromiseKind,
        all: bool,
        acts: &mut Acts,
    ) -> Said {
        let Some(job) = recent(&self.ever, attempt) else { return nothing() };
        let forget = Forget::Failures((!all).then(|| vec![of.to_string()]));
        self.retry_named(job.receipt.job, only_selected(Some(forget)), acts)
    }

    pub(super) fn repair(&mut self, handle: u16, downstream: bool, acts: &mut Acts) -> Said {
        let Some(root) = recent(&self.memory.handles, handle) else { return nothing() };
        let mut options = only_selected(None);
        if downstream {
            options.revives = Revives::AlsoUnrecorded;
            options.starts_anywhere = true;
        }
        self.retry_named(root.id(), options, acts)
    }

    pub(super) fn retry_named(
        &mut self,
        job: JobId,
        options: RetryOptions,
        acts: &mut Acts,
    ) -> Said {
        let planned = heard!(self.ask(PlanRetry::new(job, options), &mut Acts::all()));
        let PlannedRetry { page, notes } = match planned {
            Ok(planned) => planned,
            Err(error) => return Ok(Ok(error.to_string())),
        };
        let Some(page) = page else { return Ok(Ok(format!("{notes:?}"))) };
        let sent = heard!(self.ask(page, acts));
        Ok(Ok(format!("{notes:?}\n{sent:?}")))
    }
}
