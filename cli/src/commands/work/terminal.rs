//! A worker's progress bar and summary. Both are written by threads of their own, because a paused terminal or a full pipe blocks
//! its writer.

use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

use super::exec_pool::{self, Summary};
use super::working::View;
use crate::log::queue::{self, STALLED_AFTER};
use crate::output::{self, Failed};
use crate::progress::{self, Progress, Unit};

const UPDATE_EVERY: Duration = Duration::from_millis(200);

/// The progress bar, for a person at a terminal.
pub(super) struct Bar {
    subject: Sender<Subject>,
    cleared: Receiver<()>,
}

struct Subject {
    view: View,
    /// The number of jobs that a drain found at its start.
    backlog: Option<u64>,
}

impl Bar {
    pub(super) fn start(progress: Progress) -> Result<Self, Failed> {
        let (subject, subjects) = mpsc::channel();
        Ok(Self { subject, cleared: on_thread(move || draw(progress, &subjects))? })
    }

    pub(super) fn follow(&self, view: View, backlog: Option<u64>) {
        // The thread has ended if the bar is hidden.
        let _ = self.subject.send(Subject { view, backlog });
    }

    pub(super) fn clear(self) {
        drop(self.subject);
        // A paused terminal keeps the bar.
        let _ = self.cleared.recv_timeout(STALLED_AFTER);
    }
}

fn draw(progress: Progress, subjects: &Receiver<Subject>) {
    let bar = progress.bar("Working", None, Unit::Jobs);
    if bar.is_hidden() {
        return;
    }
    queue::write_above(&bar);
    if let Ok(Subject { view, backlog }) = subjects.recv() {
        if let Some(backlog) = backlog {
            progress::set_length(&bar, backlog, Unit::Jobs);
        }
        while matches!(subjects.recv_timeout(UPDATE_EVERY), Err(RecvTimeoutError::Timeout)) {
            let stats = view.stats();
            if let Some(length) = bar.length() {
                // More jobs may come than there were at the beginning.
                bar.set_length(length.max(stats.claimed));
            }
            bar.set_position(exec_pool::ended(&stats));
            bar.set_message(exec_pool::brief(&stats));
        }
    }
    bar.finish_and_clear();
}

pub(super) fn print_summary(summary: Summary, as_json: bool) -> Result<(), Failed> {
    let print = move || output::say(as_json, &summary.sentences(), &summary.to_json());
    let printed = on_thread(print)?.recv_timeout(STALLED_AFTER);
    printed.map_err(|_| Failed::other("write the summary", "standard output is not being read"))?
}

fn on_thread<T: Send + 'static>(
    write: impl FnOnce() -> T + Send + 'static,
) -> Result<Receiver<T>, Failed> {
    let (sender, result) = mpsc::channel();
    let thread = std::thread::Builder::new().spawn(move || sender.send(write()));
    thread.map_err(|error| Failed::other("start a thread", error))?;
    Ok(result)
}
