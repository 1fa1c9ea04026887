//! The permanent failures of steps that a handler has caught.
//!
//! Once a handler goes on after such a failure, for example to compensate, every replay must fail the same way. The
//! failure is stored before the next step or wait begins, so one that ends the job is not stored, and a retry runs its step.

use std::collections::BTreeMap;

use awa_driver::core::attempt::detail_marker;
use awa_driver::core::json::keep_error_text;
use awa_driver::core::promise::{Entry, Promise, PromiseKind};
use awa_driver::core::{Field, UserError};

use super::calls::{Call, CallId};
use super::{decode, encode};
use crate::failure::Failure;

#[derive(Debug, Default)]
pub(super) struct Failures {
    /// How often each step has failed in this run, replays included. A handler may call a step in a loop.
    counts: BTreeMap<String, u32>,
    unstored: Vec<Unstored>,
    /// The last wait that returned another job's failure, until a step begins.
    pub(super) failed_wait: Option<String>,
    /// The entry name of the last failure of a step, until a step begins or is replayed.
    pub(super) last: Option<String>,
}

#[derive(Debug)]
struct Unstored {
    step: String,
    enclosing: Vec<CallId>,
    /// The last call that had begun. It and its predecessors cannot depend on the failure.
    after: CallId,
    entry: Entry,
}

impl Failures {
    /// The failure with which this call of the step ended in an earlier run, if it did.
    pub(super) fn replay(
        &mut self,
        step: &str,
        stored: &BTreeMap<String, Promise>,
    ) -> Result<Option<Failure>, UserError> {
        let nth = self.counts.get(step).map_or(1, |count| count + 1);
        let Some(failure) = stored.get(&Entry::failure(step, nth).name) else {
            if stored.get(step).is_some_and(|entry| entry.kind == PromiseKind::Step) {
                self.last = None;
            }
            return Ok(None);
        };
        self.last = Some(failure.name.clone());
        self.counts.insert(step.to_owned(), nth);
        let text = |entry: &Promise| decode::<String>(Field::Value, entry.value.as_deref());
        let detail = stored.get(&detail_marker(&failure.name).name).map(text).transpose()?;
        Ok(Some(Failure::permanent(text(failure)?).with_detail(detail)))
    }

    /// Counts a new failure of a step, and returns the entry that replays it.
    pub(super) fn count(&mut self, step: &str, error: &str) -> Result<Entry, UserError> {
        let value = Some(encode(Field::Value, error)?);
        let count = self.counts.entry(step.to_owned()).or_default();
        *count += 1;
        let mut entry = Entry::failure(step, *count);
        entry.value = value;
        self.last = Some(entry.name.clone());
        Ok(entry)
    }

    pub(super) fn add(
        &mut self,
        step: &str,
        call: &Call<'_>,
        after: CallId,
        failure: &Failure,
    ) -> Result<(), UserError> {
        let entry = self.count(step, failure.message())?;
        let mut marker = detail_marker(&entry.name);
        self.unstored.push(Unstored {
            step: step.to_owned(),
            enclosing: call.enclosing.clone(),
            after,
            entry,
        });
        if let Some(detail) = failure.detail_inside(step) {
            marker.value = Some(encode(Field::Value, &keep_error_text(detail.as_bytes()))?);
            self.add_entry(call, after, marker);
        }
        Ok(())
    }

    /// Adds an entry that, like a failure, is stored only if the handler goes on: a detail, or the winner of a race that a failure won.
    pub(super) fn add_entry(&mut self, call: &Call<'_>, after: CallId, entry: Entry) {
        let (step, enclosing) = (entry.name.clone(), call.enclosing.clone());
        self.unstored.push(Unstored { step, enclosing, after, entry });
    }

    /// Forgets the failures inside a step that has ended. A replay sees only the outcome of that step.
    pub(super) fn forget_inside(&mut self, step: CallId) {
        for inner in self.unstored.extract_if(.., |failure| failure.enclosing.contains(&step)) {
            self.counts.entry(inner.step).and_modify(|count| *count -= 1);
        }
    }

    /// The first failure that is not stored, of those that `call` began after, or else of all.
    pub(super) fn first_unstored(&self, call: Option<CallId>) -> Option<Entry> {
        let first = self.unstored.first()?;
        call.is_none_or(|call| call > first.after).then(|| first.entry.clone())
    }

    pub(super) fn mark_stored(&mut self, name: &str) {
        self.unstored.retain(|failure| failure.entry.name != name);
    }
}
