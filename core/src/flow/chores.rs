//! What a limited claim catches up with before it starts jobs: changed settings, closed attempts and vanished heads.

use alloc::string::String;
use alloc::vec::Vec;

use super::{Arrival, Flow, FlowAttempt, OrderKey, PAGE, Settings};
use crate::ids::{JobId, ReceiptId};
use crate::names::QueueName;
use crate::operation::books::{balance, len};
use crate::operation::{Stop, Transaction};
use crate::step::ask::{
    CheckAttempts, ClearFlow, FindParked, FindRunning, ListGroups, ListIdleGroups, ListOrders,
};

/// How often all attempts are checked, and a page of heads.
pub const CHECK_EVERY_US: i64 = 1_000_000;
/// How far ahead claims and polls look for due groups. Workers do either at least this often.
pub const DUE_AHEAD_US: i64 = 1_000_000;

impl Flow {
    pub(super) const fn is_check_due(&self) -> bool {
        self.clock - self.checked_at >= CHECK_EVERY_US
    }

    /// Checks read dead rows under a pinned snapshot. The slower they are, the rarer they become.
    pub(super) fn note_check(&mut self, began: i64) {
        self.checked_at = self.clock + 4 * (self.clock - began).min(CHECK_EVERY_US);
    }

    /// The step that checks all attempts, if there are any.
    fn all_attempts(&self, queue: &QueueName) -> Option<CheckAttempts> {
        let from = Some(self.attempts_from);
        (self.running > 0).then(|| CheckAttempts {
            queue: queue.clone(),
            receipts: Vec::new(),
            from,
        })
    }
}

/// The work that a claim has found.
#[derive(Default)]
pub(super) struct Chores {
    /// Open attempts that began before the keys applied.
    pub(super) adopted: Vec<FlowAttempt>,
    pub(super) released: Vec<FlowAttempt>,
    /// Parked jobs with their new keys.
    pub(super) rekeyed: Vec<Arrival>,
    /// Groups that may have become due, or have expired.
    pub(super) reviewed: Vec<String>,
    /// Ordering keys whose heads may have vanished.
    pub(super) swept: Vec<OrderKey>,
    pub(super) is_checked: bool,
    /// Whether they needed a flush, after which the claim's earlier reads are out of date.
    pub(super) has_read: bool,
}

/// Splits a page that was read with one extra row, where the next page begins.
pub(super) fn paged<T>(mut rows: Vec<T>, page: i64) -> (Vec<T>, Option<T>) {
    let next = if len(&rows) > page { rows.pop() } else { None };
    (rows, next)
}

fn closed(checked: Vec<(FlowAttempt, bool)>) -> Vec<FlowAttempt> {
    checked.into_iter().filter(|(_, is_open)| !is_open).map(|(attempt, _)| attempt).collect()
}

impl Chores {
    /// Catches up with changed settings. Most claims send nothing here.
    pub(super) async fn find<T: Transaction>(
        tx: &mut T,
        queue: &QueueName,
        settings: &Settings,
        flow: &mut Flow,
        checked: Vec<(FlowAttempt, bool)>,
    ) -> Result<Self, Stop> {
        let queue = || queue.clone();
        let mut chores = Self { released: closed(checked), ..Self::default() };
        let keys = settings.limits.clone().unwrap_or_default();
        if flow.epoch != settings.epoch {
            let clear = ClearFlow { queue: queue(), removed_at: None };
            let ((), running) =
                tx.ask((clear, FindRunning { queue: queue(), keys: keys.clone() })).await?;
            chores.adopted = running.into_iter().map(|(attempt, _)| attempt).collect();
            chores.released.clear();
            (flow.epoch, flow.version, flow.running) = (settings.epoch, settings.version, 0);
            (flow.rekey_after, flow.heads) = (Some(JobId(0)), 0);
            // Groups that are kept only for their spent rate need a new expiry.
            flow.review_from = (flow.revision > 0).then(String::new);
        }
        if keys.order_arg().is_none() {
            flow.heads = 0;
        }
        // A review in progress ends first, or frequent changes would keep it from ever reaching the last groups.
        if flow.version != settings.version && flow.review_from.is_none() {
            (flow.version, flow.review_from) = (settings.version, Some(String::new()));
        }
        let review = flow.review_from.clone().map(|from| ListGroups {
            queue: queue(),
            from,
            limit: PAGE + 1,
        });
        let rekey = flow.rekey_after.map(|after| FindParked { queue: queue(), keys, after });
        chores.has_read = review.is_some() || rekey.is_some();
        let (reviewed, rekeyed) = tx.ask((review, rekey)).await?;
        (chores.reviewed, flow.review_from) = paged(reviewed.unwrap_or_default(), PAGE);
        chores.rekeyed = rekeyed.unwrap_or_default();
        flow.rekey_after = chores.rekeyed.last().map(|arrival| arrival.job);
        Ok(chores)
    }

    /// Checks all attempts.
    pub(super) async fn check_attempts<T: Transaction>(
        &mut self,
        tx: &mut T,
        queue: &QueueName,
        flow: &mut Flow,
    ) -> Result<(), Stop> {
        let checked = tx.ask(flow.all_attempts(queue)).await?;
        self.release_closed(flow, checked.unwrap_or_default())
    }

    /// Takes the reply to [`Flow::all_attempts`].
    fn release_closed(
        &mut self,
        flow: &mut Flow,
        checked: Vec<(FlowAttempt, bool)>,
    ) -> Result<(), Stop> {
        balance("attempts of a limited queue", flow.running, len(&checked))?;
        let open =
            checked.iter().filter(|(_, is_open)| *is_open).map(|(attempt, _)| attempt.receipt);
        flow.attempts_from = open.min().unwrap_or(ReceiptId(i64::MAX));
        self.released = closed(checked);
        self.has_read = true;
        Ok(())
    }

    /// Checks all attempts, and finds a page of heads and of expired groups.
    pub(super) async fn check_all<T: Transaction>(
        &mut self,
        tx: &mut T,
        queue: &QueueName,
        flow: &mut Flow,
    ) -> Result<(), Stop> {
        let (check, queue, limit) = (flow.all_attempts(queue), || queue.clone(), PAGE + 1);
        // Without heads, a sweep would read nothing but the dead rows of finished keys.
        let sweep = (flow.heads != 0).then(|| ListOrders {
            queue: queue(),
            from: flow.sweep_from.clone(),
            limit,
        });
        let expire =
            ListIdleGroups { queue: queue(), from: flow.expires_from, to: flow.clock, limit };
        let (checked, swept, expired) = tx.ask((check, sweep, expire)).await?;
        self.release_closed(flow, checked.unwrap_or_default())?;
        let (swept, next) = paged(swept.unwrap_or_default(), PAGE);
        if flow.sweep_from == OrderKey::default() && next.is_none() {
            flow.heads = len(&swept);
        }
        (self.swept, flow.sweep_from) = (swept, next.unwrap_or_default());
        // If more groups have expired than a page, the next claim checks again.
        self.is_checked = len(&expired) < limit;
        if self.is_checked {
            flow.expires_from = flow.clock;
        }
        self.reviewed.extend(expired);
        Ok(())
    }
}
