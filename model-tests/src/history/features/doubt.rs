//! Plays doubtful attempts and steps, and the verdicts on them.

use awa_core::attempt::{Effects, Outcome};
use awa_core::ops::{Finished, Record, TryPart};
use awa_core::promise::{Entry, PromiseKind};
use awa_core::{Span, doubt};

use super::{nothing, recent};
use crate::history::operate::heard;
use crate::history::play::{Player, Said};
use crate::history::{Acts, Storage};

/// The clock stands still during an operation, but the entries of a job need different times.
const TICK: Span = Span::from_secs(1);

fn step(name: &str, value: &str) -> Entry {
    let mut entry = Entry::new(name, PromiseKind::Step);
    entry.value = Some(value.to_owned());
    entry
}

impl<S: Storage> Player<S> {
    /// Ends an attempt with one kind of evidence. For `how` 0 and 1, that proves that there is no doubt.
    pub(super) fn doubt(&mut self, attempt: u16, how: u8, acts: &mut Acts) -> Said {
        let Some(job) = recent(&self.ever, attempt) else { return nothing() };
        let start = step(&TryPart::Start.name("ship", 1), "null");
        let ended = |value| step(&TryPart::End.name("ship", 1), value);
        let mut entries = Vec::new();
        let mut effects = Effects::default();
        let mut end = Finished::failed_for_good(&job, b"no");
        match how {
            0 => entries = vec![start, ended(r#"{"failed": {"error": "no"}}"#)],
            1 => entries = vec![start, doubt::marker("ship", "own"), step("ship", "1")],
            2 => entries = vec![start],
            3 => entries = vec![start, ended(r#"{"unknown": {"error": "no"}}"#)],
            4 => entries = vec![doubt::marker("ship", "own")],
            5 => {
                let error = doubt::ERRORS[self.vary(doubt::ERRORS.len())];
                end = Finished::failed_for_good(&job, error.as_bytes());
            }
            6 => {
                effects.doubt = Some(doubt::Unmarked::Steps(["pay".into(), "ship".into()].into()));
                effects.logs = Some("[]".to_owned());
                effects.detail = Some("step \"ship\": no".to_owned());
            }
            _ => {
                effects.doubt = Some(doubt::Unmarked::Any);
                end = Finished::handed_back(&job, "stopped");
            }
        }
        for entry in entries {
            self.storage.advance(TICK);
            heard!(self.write(&job, |attempt| Record::new(attempt, entry), acts)?);
        }
        let claimed_at = self.identity(&job).claimed_at;
        let effects = Some(Box::new(effects));
        let finish = Outcome { end, claimed_at, effects, is_followed: false }.into_finish();
        self.open.retain(|open| open.receipt != job.receipt);
        finish.next().map_or_else(nothing, |close| self.answer(close, acts))
    }

    pub(super) fn fail_tries(&mut self, acts: &mut Acts) -> Said {
        let ends = [
            r#"{"failed": {"error": "503"}}"#,
            r#"{"failed": {"error": "404"}}"#,
            r#"{"unknown": {"error": "503 from job 6 failed: quoted"}}"#,
        ];
        let mut said = Vec::new();
        for (job, end) in self.open.clone().iter().zip(ends.iter().cycle()) {
            let entry = step(&TryPart::End.name("pay", 1), end);
            said.push(heard!(self.write(job, |attempt| Record::new(attempt, entry), acts)?));
        }
        Ok(Ok(said.join("\n")))
    }

    /// The oldest open attempts store both verdicts on what they have waited for.
    pub(super) fn judge_waits(&mut self, acts: &mut Acts) -> Said {
        let mut said = Vec::new();
        for job in Vec::from_iter(self.open.iter().take(3).cloned()) {
            for entry in [doubt::verdict("wait"), doubt::verdicts("wait")] {
                self.storage.advance(TICK);
                said.push(heard!(self.write(&job, |attempt| Record::new(attempt, entry), acts)?));
            }
        }
        Ok(Ok(said.join("\n")))
    }
}
