//! Plays the correction of a map's item.

use awa_core::action::Forget;
use awa_core::correction::{CorrectItems, marker};
use awa_core::ops::Record;
use awa_core::promise::{Entry, PromiseKind};

use super::retries::only_selected;
use super::{nothing, recent};
use crate::history::operate::heard;
use crate::history::play::{Player, Said};
use crate::history::{Acts, Storage};

impl<S: Storage> Player<S> {
    pub(super) fn correct(&mut self, attempt: u16, item: u8, acts: &mut Acts) -> Said {
        let Some(job) = recent(&self.ever, attempt) else { return nothing() };
        let mut list = Entry::new("map", PromiseKind::Step);
        list.value = Some("[0,0]".to_owned());
        heard!(self.write(&job, |attempt| Record::new(attempt, list), acts)?);
        let correct = CorrectItems {
            attempt: self.identity(&job),
            map: "map".to_owned(),
            items: format!("[0,{item}]"),
            markers: vec![marker("map/1")],
        };
        self.answer(correct, acts)
    }

    pub(super) fn retry_item(&mut self, attempt: u16, has_args: bool, acts: &mut Acts) -> Said {
        let Some(job) = recent(&self.ever, attempt) else { return nothing() };
        let mut options = only_selected(Some(Forget::From(Some("map/1".to_owned()))));
        options.args = has_args.then(|| "{}".to_owned());
        self.retry_named(job.receipt.job, options, acts)
    }
}
