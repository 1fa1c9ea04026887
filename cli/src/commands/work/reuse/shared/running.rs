//! An attempt's handle on its job in one process.

use awa::Attempt;
use tokio::sync::mpsc;

use super::Seat;
use super::supervisor::{EOF_BEFORE_KILL, Event, Job, Order, Phase, SharedJobEnd};

/// A job that a process has. Dropping it kills the process unless the job has ended there.
pub(super) struct Running {
    pub(super) seat: Seat,
    pub(super) id: u64,
    events: mpsc::UnboundedReceiver<Event>,
    /// Whether another job has held it up.
    pub(super) is_blocked: bool,
    /// Whether the process has confirmed a stop. One that a job has frozen cannot.
    pub(super) is_stopping: bool,
    /// Where the job was at that time.
    pub(super) stack: Option<String>,
    has_ended: bool,
}

impl Running {
    pub(super) fn start(seat: Seat, id: u64, attempt: &Attempt, is_alone: bool) -> Self {
        let (sender, events) = mpsc::unbounded_channel();
        let job = Job { attempt: attempt.clone(), events: sender, is_alone, phase: Phase::Running };
        seat.member.order(Order::Run(id, job));
        Self {
            seat,
            id,
            events,
            is_blocked: false,
            is_stopping: false,
            stack: None,
            has_ended: false,
        }
    }

    /// Waits until the job has ended in this process. `None`: the process never read it.
    pub(super) async fn end(&mut self) -> Option<SharedJobEnd> {
        let ending = loop {
            match self.events.recv().await {
                Some(Event::Blocked) => self.is_blocked = true,
                Some(Event::Stopping(stack)) => (self.is_stopping, self.stack) = (true, stack),
                Some(Event::Ended(ending)) => break Some(ending),
                None => break None,
            }
        };
        self.has_ended = true;
        ending
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if !self.has_ended {
            self.seat.member.order(Order::Abandon(self.id, EOF_BEFORE_KILL));
        }
    }
}
