//! The ways in which a handler can return.

use std::time::Duration;

use awa::Failure;

use crate::fleet::random::Random;

/// The text of every error and panic that a handler chooses.
pub(super) const COMPLAINT: &str = "the script says so";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Succeed,
    Retry,
    RetryAfter(Duration),
    /// Asks for a delay that is out of range.
    RetryNever,
    /// Like `RetryAfter`, and pauses the job's group.
    PauseGroup(Duration),
    Permanent,
    Snooze(Duration),
    Unsupported,
    Cancelled,
    Stopped,
    Panic,
}

impl Verdict {
    pub(super) fn draw(random: &Random) -> Self {
        match random.within(1..=17) {
            1..=3 => Self::Succeed,
            4..=6 => Self::Retry,
            7 => Self::RetryAfter(random.millis(600..=9_000)),
            8 => Self::PauseGroup(random.millis(600..=9_000)),
            9 => Self::RetryNever,
            10..=11 => Self::Permanent,
            12..=13 => Self::Snooze(random.millis(0..=random.pick(&[900, 9_000]))),
            14 => Self::Unsupported,
            15 => random.pick(&[Self::Cancelled, Self::Stopped]),
            _ => Self::Panic,
        }
    }

    /// What the handler returns.
    pub(super) fn deliver(self) -> Result<(), Failure> {
        Err(match self {
            Self::Succeed => return Ok(()),
            Self::Retry => Failure::retry(COMPLAINT),
            Self::RetryAfter(delay) => Failure::retry_after(COMPLAINT, delay),
            Self::RetryNever => Failure::retry_after(COMPLAINT, Duration::MAX),
            Self::PauseGroup(delay) => Failure::retry_after(COMPLAINT, delay).for_group(),
            Self::Permanent => Failure::permanent(COMPLAINT),
            Self::Snooze(delay) => Failure::snooze(delay),
            Self::Unsupported => Failure::unsupported(COMPLAINT),
            Self::Cancelled => Failure::cancelled(),
            Self::Stopped => Failure::stopped(),
            Self::Panic => panic_quietly(COMPLAINT),
        })
    }
}

/// Panics without calling the panic hook, which would print.
pub(super) fn panic_quietly(text: &'static str) -> ! {
    std::panic::resume_unwind(Box::new(text))
}
