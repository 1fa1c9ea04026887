//! A handler that extends its attempt, and the rescues that must respect the new deadline.

use awa_core::ops::{End, Ended, ExtendAttempt};
use awa_core::{AttemptId, Instant, Operation, Receipt, ReceiptId, Span, Transaction};

use super::produce::number;
use super::{How, State, promise};
use crate::explore::Broken;

/// An extension, with the deadline that the worker computed before sending it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Extension {
    extend: ExtendAttempt,
    receipt: Receipt,
    until: Instant,
}

impl Operation for Extension {
    /// The attempt, and its new deadline if it was open.
    type Outcome = (Receipt, Option<Instant>);

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let Self { extend, receipt, until } = self;
        match extend.run(tx).await {
            Ok(is_open) | Err(End::With(is_open)) => Ok((receipt, is_open.then_some(until))),
            Err(End::Stop(stop)) => Err(stop.into()),
        }
    }
}

impl State {
    /// Extends the first attempt in hand.
    pub(super) fn extension(&self, span: Span) -> Option<Extension> {
        let receipt = self.hand.first()?.receipt;
        let attempt = AttemptId::new(receipt, self.world.claimed_at(receipt.batch)?);
        let extend = ExtendAttempt::new(attempt, span.into()).expect("scenes are legal");
        Some(Extension { extend, receipt, until: self.world.now.after(span) })
    }

    /// The worker has heard that an extension committed.
    pub(super) fn moves_timer(&mut self, receipt: ReceiptId, until: Instant) {
        let timer = self.timers.entry(receipt).or_insert(until);
        *timer = until.max(*timer);
    }

    /// Reports an extension to the Ledger: it is accepted exactly if the attempt is live.
    pub(super) fn has_extended(&mut self, receipt: Receipt, is_open: bool) {
        let (job, lease) = (number(receipt.job), receipt.run_lease.0);
        self.told(|ledger| ledger.extend(job, lease, None, is_open));
    }

    /// Reports a rescue to the Ledger. Its worker must be silent, or else past its timers.
    pub(super) fn has_rescued(&mut self, closed: &[ReceiptId], for_silence: bool) {
        if for_silence && !closed.is_empty() && self.silent().is_empty() {
            let detail = format!("{closed:?} ended, and their worker had sent a heartbeat");
            self.breaks(Broken { name: promise::LIVE_WORKER_KEEPS_ITS_JOBS, detail });
        }
        let is_early = |id: &&ReceiptId| self.timers.get(id).is_some_and(|at| *at > self.world.now);
        if let Some(receipt) = closed.iter().find(is_early).filter(|_| !for_silence) {
            let detail = format!("{receipt} is rescued before {}", self.timers[receipt]);
            self.breaks(Broken { name: promise::EXTENSION_KEPT, detail });
        }
        let world = self.committed();
        for receipt in closed {
            if let Some(job) = self.in_hand(*receipt) {
                self.ended(&world, &job, How::Retried, true);
            }
        }
    }
}
