//! Statements of a hold on pruning. They are not steps: a hold is one transaction that stays open.

use awa_core::Xid;

use crate::Sql;
use crate::session::question;
use crate::template::template;

impl Sql {
    /// Begins a hold, which the server ends after `lease_s` seconds without a statement.
    #[must_use]
    pub fn begin_hold(&self, lease_s: u64) -> String {
        template!("hold/Begin").spell_with(self.schema(), &[("lease_s", &lease_s)])
    }

    /// Renews the hold of this session. One row with a process id if the hold blocks another session.
    #[must_use]
    pub fn renew_hold() -> String {
        template!("hold/Renew").spell_alone(&[])
    }

    /// Commits an empty transaction. One row with its id.
    #[must_use]
    pub fn replay_barrier() -> String {
        question(&template!("hold/Barrier").spell_alone(&[]))
    }

    /// Asks a standby whether it has replayed everything that preceded `barrier`. One row, one boolean.
    #[must_use]
    pub fn has_replayed(barrier: Xid) -> String {
        question(&template!("hold/Replayed").spell_alone(&[("barrier", &barrier.0)]))
    }
}
