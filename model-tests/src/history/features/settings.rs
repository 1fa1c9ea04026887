//! Plays the actions on queues, schedules and the installation's settings.

use awa_core::ask::ReadScheduleStatuses;
use awa_core::limits::RUN_AT_MAX;
use awa_core::ops::FireAlone;
use awa_core::{ScheduleStatus, Span, Step, WorkerId};

use super::{DELAY, TAGGED, nothing};
use crate::history::action::Verb;
use crate::history::operate::heard;
use crate::history::play::{Player, Said, Wrong, queue_name};
use crate::history::{Acts, Storage};

impl<S: Storage> Player<S> {
    pub(super) fn perform_on_settings(&mut self, verb: Verb, acts: &mut Acts) -> Said {
        let steps = match verb {
            Verb::FireAlone {} => return self.fire_alone(acts),
            Verb::CopySchedule { options } => return self.copy_schedule(options, acts),
            Verb::Unschedule { queue } => vec![Step::RemoveSchedule { name: format!("{queue}/2") }],
            Verb::AddShard {} => vec![Step::DeclareQueue { queue: queue_name('b')?, shards: 3 }],
            Verb::Maintain { dead_letters, retention_s, only_raises, as_v057 } => {
                maintenance(dead_letters, retention_s, only_raises, as_v057)
            }
            other => return Err(Wrong(format!("{other:?} is not an action on settings"))),
        };
        self.send(steps, acts)
    }

    fn fire_alone(&mut self, acts: &mut Acts) -> Said {
        let (now, stored) = heard!(self.ask(ReadScheduleStatuses, acts));
        let Some(seen) = stored.into_iter().next() else { return nothing() };
        self.answer(FireAlone::new(seen, vec![now], now.after(DELAY)), acts)
    }

    fn copy_schedule(&mut self, has_options: bool, acts: &mut Acts) -> Said {
        let (now, stored) = heard!(self.ask(ReadScheduleStatuses, acts));
        let Some(mut schedule) = stored.into_iter().next().map(|status| status.schedule) else {
            return nothing();
        };
        if schedule.name != "b/2" {
            (schedule.name, schedule.revision) = ("b/2".to_owned(), 0);
        }
        (schedule.paused_by, schedule.resumed_at) = (Some("ada".to_owned()), Some(now));
        schedule.job.payload = Some(TAGGED.to_owned());
        if !has_options {
            return self.send(vec![Step::StoreSchedule { schedule }], acts);
        }
        schedule.next_at = RUN_AT_MAX;
        let mut status = ScheduleStatus::new(schedule, Some("invalid".to_owned()));
        (status.skip_overlap, status.skipped, status.last_skipped_at) = (true, 2, Some(now));
        self.send(vec![Step::StoreScheduleStatus { status }], acts)
    }
}

fn maintenance(dead_letters: bool, seconds: u64, only_raises: bool, as_v057: bool) -> Vec<Step> {
    let (worker, span) = (WorkerId(1), (seconds > 0).then_some(Span::from_secs(seconds)));
    let completed = span.filter(|_| dead_letters);
    vec![
        Step::StoreRetention { dead_letters, span, only_raises },
        if as_v057 {
            Step::StoreCompletedRetention { span: completed, only_raises }
        } else {
            Step::RetainCompleted { span: completed, only_raises }
        },
        Step::ReadRetention,
        Step::DeclareLease { worker, lease: span.unwrap_or(DELAY) },
        Step::MarkFiring { worker },
        Step::ForgetRequests { after: span.unwrap_or(DELAY), limit: 1_000 },
    ]
}
