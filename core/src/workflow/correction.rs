//! Replaces single items in the stored list of a map.
//!
//! Only the handler can compute the new list. A retry that names an item therefore leaves a marker, and the next attempt that
//! reaches the map decides.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use crate::attempt::identity::AttemptId;
use crate::fault::UserError;
use crate::json;
use crate::operation::part::within_another;
use crate::operation::{End, Ended, Operation, Transaction};
use crate::step::ask::{ForgetEntries, ReviseEntry};
use crate::workflow::operations::Record;
use crate::workflow::promise::{Entry, Promise, PromiseKind, READ};
use crate::workflow::tries::TRY_SEPARATOR;

/// The name of the step that a map runs for an item.
#[must_use]
pub fn item_name(map: &str, index: usize) -> String {
    format!("{map}/{index}")
}

/// The name of a forgotten item's marker, whose value is whether the retry gave new args. It has the form of [`Entry::read`], which
/// is never replayed.
#[must_use]
pub fn marker(item: &str) -> String {
    format!("{item}{TRY_SEPARATOR}forgotten{READ}")
}

/// Whether `step` names an item of a stored list, and has no value.
pub(crate) fn is_unfinished_item(journal: &[Promise], step: &str) -> bool {
    let entry = |name| journal.iter().find(|entry| entry.name == name);
    let Some((map, index)) = step.rsplit_once('/') else { return false };
    let list = entry(map).filter(|list| list.kind == PromiseKind::Step);
    let length = list.and_then(|list| json::array_length(list.value.as_ref()?));
    entry(step).is_none() && (0..length.unwrap_or(0)).any(|known| known.to_string() == index)
}

/// Stores a map's list again and deletes its items' markers, if the attempt is open.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CorrectItems {
    /// The attempt that has reached the map.
    pub attempt: AttemptId,
    /// The map's name.
    pub map: String,
    /// The list, as JSON text.
    pub items: String,
    /// The names of the [markers](marker).
    pub markers: Vec<String>,
}

impl Operation for CorrectItems {
    type Outcome = Result<(), UserError>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let Self { attempt, map, items, markers } = self;
        let job = attempt.receipt.job;
        // Writing it again takes the attempt's lock, and finds out whether the attempt is open.
        let fence = Record::new(attempt, Entry::new(&map, PromiseKind::Step));
        within_another(tx, fence).await?.map_err(|error| End::With(Err(error)))?;
        let revise = ReviseEntry { job, name: map, value: items };
        tx.last((revise, ForgetEntries { job, names: markers })).await?;
        Ok(Ok(()))
    }
}
