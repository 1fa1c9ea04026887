//! Requests to cancel an attempt that is under way.

use crate::job::Receipt;
use crate::runtime::heartbeat::HeartbeatTimes;
use crate::time::Span;

/// Time for a worker to hear of a request and to store how the attempt ended, beside the handler's
/// grace. A worker that gets no notification hears with its next heartbeat, within 5 s.
const HEARD_WITHIN: Span = Span::from_secs(10);
/// The shortest time until force is used: a second longer than a worker's lease. By then it has heard, or has
/// stopped its handlers because no heartbeat was confirmed.
const FORCE_AFTER_MIN: Span = CancelRequest::force_after_lease(HeartbeatTimes::DEFAULT.lease);

/// A request to cancel an attempt. It names this attempt only: the job's next one has another
/// lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CancelRequest {
    /// The attempt.
    pub receipt: Receipt,
    /// How long its handler may go on once its worker has heard of the request.
    pub grace: Span,
    /// Time until the attempt is ended by force; zero if that is due.
    pub force_in: Span,
}

impl CancelRequest {
    /// The shortest time from a request to the end by force, for a worker with this lease.
    #[must_use]
    pub const fn force_after_lease(lease: Span) -> Span {
        Span::from_us(lease.us() as u64 + 1_000_000)
    }

    /// Time from a request to the end by force.
    #[must_use]
    pub const fn force_after(grace: Span) -> Span {
        let after = (grace.us() as u64).saturating_add(HEARD_WITHIN.us() as u64);
        let min = FORCE_AFTER_MIN.us() as u64;
        Span::from_us(if after < min { min } else { after })
    }
}
