//! The setting that lets handlers outlast a failover.

use std::time::Duration;

use awa_driver::core::runtime::heartbeat::HeartbeatTimes;
use awa_driver::core::{Field, UserError};

use crate::worker::Worker;

const TIMEOUT_MAX: Duration = Duration::from_secs(3_600);

impl Worker {
    /// Sets how long handlers keep running while the database confirms no heartbeat. Default: 20 s.
    /// The last heartbeat may be 5 s old when an outage begins, so choose at least 10 s more than
    /// your longest failover.
    ///
    /// If this worker dies, the rescue of its jobs is delayed by at least the additional time. So is the
    /// forced end of a cancelled attempt.
    ///
    /// [`Worker::start`] fails for values outside 20 s to one hour.
    #[must_use]
    pub fn heartbeat_timeout(mut self, timeout: Duration) -> Self {
        let usual = self.client.heartbeats();
        let (field, min, max) = (Field::HeartbeatTimeout, usual.lease.into(), TIMEOUT_MAX);
        if !(min..=max).contains(&timeout) {
            return self.noting(Err(UserError::SpanOutOfRange { field, span: timeout, min, max }));
        }
        self.heartbeats = HeartbeatTimes::with_lease(usual, timeout.into());
        self
    }
}
