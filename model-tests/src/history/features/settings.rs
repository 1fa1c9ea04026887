//! Plays the actions on queues, schedules and the installation's settings.

use awa_core::ask::{ReadSchedules, StoreSchedule};
use awa_core::limits::RUN_AT_MAX;
use awa_core::ops::{FireSchedule, FiringOptions};
use awa_core::{ScheduleStatus, Span, Step, WorkerId, ZoneOffset};

use super::{DELAY, TAGGED, key_of, nothing};
use crate::history::action::Verb;
use crate::history::operate::heard;
use crate::history::play::{Player, Said, Wrong, queue_name};
use crate::history::{Acts, Storage};

/// The schedule whose job has options. It sorts last and is never due, so only `fire-options` fires it.
const WITH_OPTIONS: &str = "with options";

impl<S: Storage> Player<S> {
    pub(super) fn perform_on_settings(&mut self, verb: Verb, acts: &mut Acts) -> Said {
        let steps = match verb {
            Verb::FireSkipping {} => return self.fire_alone(acts),
            Verb::FireOptions { key, keyed, hook, skips } => {
                let key = keyed.then(|| (key_of(key), key));
                let options =
                    FiringOptions { skip_overlap: skips, key, ..FiringOptions::default() };
                return self.fire_with_options(options, hook || !keyed, acts);
            }
            Verb::Undeclare { unknown } => return self.undeclare(unknown, acts),
            Verb::CopySchedule { options } => return self.copy_schedule(options, acts),
            Verb::Unschedule { queue } => vec![Step::RemoveSchedule { name: format!("{queue}/2") }],
            Verb::AddShard {} => vec![Step::DeclareQueue { queue: queue_name('b')?, shards: 3 }],
            Verb::Maintain { dead_letters, retention_s, only_raises } => {
                maintenance(dead_letters, retention_s, only_raises)
            }
            other => return Err(Wrong(format!("{other:?} is not an action on settings"))),
        };
        self.send(steps, acts)
    }

    fn fire_alone(&mut self, acts: &mut Acts) -> Said {
        let (_, outlines) = heard!(self.ask(ReadSchedules::OUTLINES, acts));
        let Some(first) = outlines.first() else { return nothing() };
        let (now, mut stored) = heard!(self.ask(ReadSchedules::named(&first.schedule.name), acts));
        let Some(seen) = stored.pop() else { return nothing() };
        let next_at = now.after(DELAY);
        let options = FiringOptions { skip_overlap: true, ..FiringOptions::default() };
        let fire = FireSchedule {
            seen,
            due: vec![now],
            previous: None,
            next_at,
            is_manual: false,
            options,
        };
        self.answer(fire, acts)
    }

    fn fire_with_options(
        &mut self,
        mut options: FiringOptions,
        has_hook: bool,
        acts: &mut Acts,
    ) -> Said {
        let (now, mut stored) = heard!(self.ask(ReadSchedules::ALL, acts));
        let Some(mut status) = stored.pop() else { return nothing() };
        if status.schedule.name != WITH_OPTIONS {
            WITH_OPTIONS.clone_into(&mut status.schedule.name);
            status.schedule.revision = 0;
        }
        status.schedule.next_at = RUN_AT_MAX;
        status.stopped_at = Some(now);
        status.offset = Some(ZoneOffset { at: now, seconds: 3_600 });
        if has_hook {
            // Large enough to be read as an outline.
            status.schedule.job.args =
                format!("[\"{}\"]", "x".repeat(awa_core::limits::OUTLINE_BYTES_MAX));
        }
        status.job_options = Some(
            if has_hook { r#"{"on_failure":{"queue":"b"}}"# } else { r#"{"unique":1}"# }.to_owned(),
        );
        options.hook = has_hook.then(|| (status.schedule.job.clone(), true));
        heard!(self.ask(StoreSchedule { status }, acts));
        let Some(seen) = heard!(self.ask(ReadSchedules::ALL, acts)).1.pop() else {
            return nothing();
        };
        let due = vec![now, now.after(DELAY)];
        self.answer(
            FireSchedule {
                seen,
                due,
                previous: None,
                next_at: RUN_AT_MAX,
                is_manual: false,
                options,
            },
            acts,
        )
    }

    fn undeclare(&mut self, is_unknown: bool, acts: &mut Acts) -> Said {
        let (now, stored) = heard!(self.ask(ReadSchedules::ALL, acts));
        let undeclared = Vec::from_iter(stored.iter().map(|status| status.is_undeclared));
        let Some(mut first) = stored.into_iter().next() else { return nothing() };
        if is_unknown {
            first.schedule.worker = WorkerId(99);
            first.schedule.is_worker_known = false;
        }
        if let Some(mut status) = first.noticed(now) {
            status.stopped_at = Some(now);
            status.offset = Some(ZoneOffset { at: status.schedule.next_at, seconds: -3_600 });
            heard!(self.ask(StoreSchedule { status }, acts));
        }
        Ok(Ok(format!("{undeclared:?}")))
    }

    fn copy_schedule(&mut self, has_options: bool, acts: &mut Acts) -> Said {
        let (now, stored) = heard!(self.ask(ReadSchedules::ALL, acts));
        let Some(mut schedule) = stored.into_iter().next().map(|status| status.schedule) else {
            return nothing();
        };
        if schedule.name != "b/2" {
            (schedule.name, schedule.revision) = ("b/2".to_owned(), 0);
        }
        (schedule.paused_by, schedule.resumed_at) = (Some("ada".to_owned()), Some(now));
        schedule.job.payload = Some(TAGGED.to_owned());
        if !has_options {
            let status = ScheduleStatus::new(schedule, None);
            return self.send(vec![Step::StoreSchedule { status }], acts);
        }
        schedule.next_at = RUN_AT_MAX;
        let mut status = ScheduleStatus::new(schedule, Some("invalid".to_owned()));
        (status.skip_overlap, status.skipped, status.last_skipped_at) = (true, 2, Some(now));
        self.send(vec![Step::StoreSchedule { status }], acts)
    }
}

fn maintenance(dead_letters: bool, seconds: u64, only_raises: bool) -> Vec<Step> {
    let (worker, span) = (WorkerId(1), (seconds > 0).then_some(Span::from_secs(seconds)));
    let completed = span.filter(|_| dead_letters);
    vec![
        Step::StoreRetention { dead_letters, span, only_raises },
        Step::RetainCompleted { span: completed, only_raises },
        Step::ReadRetention,
        Step::DeclareLease { worker, lease: span.unwrap_or(DELAY) },
        Step::MarkFiring { worker },
        Step::ForgetRequests { after: span.unwrap_or(DELAY), limit: 1_000 },
    ]
}
