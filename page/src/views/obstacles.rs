//! Why a job is not running, with a link to the view in which each cause can be fixed.

use awa::{Instant, JobRow, JobState, Obstacle, WaitReason};
use maud::{Markup, html};

use super::{limits, query, queues};
use crate::App;
use crate::feed::OneJob;
use crate::layout::Viewer;
use crate::words::shown;

pub(super) fn section(app: &App, viewer: &Viewer, job: &JobRow, read: &OneJob) -> Markup {
    let is_due = match job.state {
        JobState::Scheduled | JobState::Retryable => job.run_at <= read.now,
        JobState::WaitingExternal => job.worker.is_some(),
        JobState::Available | JobState::Running => true,
        JobState::Completed | JobState::Failed | JobState::Cancelled => return html! {},
    };
    html! {
        @match read.obstacles.as_deref() {
            Err(error) => p.lede.now { "Could not check what holds it back: " (shown(&format!("{error:#}"))) },
            Ok([]) if job.state == JobState::Available => p.lede { (limits::reason(viewer, &WaitReason::Turn, false, read.now)) },
            Ok([]) => {}
            Ok(all) => section.obstacles {
                h2 { @if is_due { "What holds it back" } @else { "What else would hold it back" } }
                ul { @for obstacle in all { li { (sentence(app, viewer, job, obstacle, read.now)) } } }
            },
        }
    }
}

fn sentence(app: &App, viewer: &Viewer, job: &JobRow, obstacle: &Obstacle, now: Instant) -> Markup {
    let link = |path: &str, words: &str| html! { " " a href={ (viewer.root) (path) } { (words) } };
    let queue = link(&format!("queue{}", query(&[("name", &job.queue)])), "View the queue");
    let mut plain = obstacle.to_string() + ".";
    plain[..1].make_ascii_uppercase();
    html! {
        @match obstacle {
            Obstacle::Paused(pause) => { (plain) (queue) small { (queues::pause_told(pause, now)) } }
            Obstacle::Limit(reason) => {
                (limits::reason(viewer, reason, app.hides_groups(), now))
                @if !matches!(reason, WaitReason::Behind { .. }) { (queue) }
            }
            Obstacle::LimitsMissing => { (plain) (queue) }
            Obstacle::NoWorkers | Obstacle::NoHandler | Obstacle::WorkerUnresponsive => { (plain) (link("workers", "View workers")) }
            _ => { (plain) (link("", "View the findings")) }
        }
    }
}
