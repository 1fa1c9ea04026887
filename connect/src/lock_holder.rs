//! Describes a session that holds a lock.

use std::fmt;

use crate::rows::TextRow;

/// A session that holds a lane's lock, a claim's fence or a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockHolder {
    pid: i32,
    role: Option<String>,
    application: Option<String>,
    held_s: Option<String>,
    /// The virtual id of its transaction, if it holds a table.
    transaction: Option<String>,
    awaits_standby: bool,
    is_vacuum: bool,
    /// The name of a prepared transaction, which has no session.
    gid: Option<String>,
    ended: bool,
}

impl LockHolder {
    /// Reads process id, role, application and seconds from the columns that start at `first`.
    #[doc(hidden)]
    pub fn read(row: &TextRow, first: usize) -> Self {
        let text = |n| row.get(first + n).map(str::to_owned);
        let pid = row.get(first).and_then(|pid| pid.parse().ok()).unwrap_or(0);
        let (role, application, held_s) = (text(1), text(2), text(3));
        Self {
            pid,
            role,
            application,
            held_s,
            transaction: None,
            awaits_standby: false,
            is_vacuum: false,
            gid: None,
            ended: false,
        }
    }

    #[doc(hidden)]
    pub fn pid(&self) -> i32 {
        self.pid
    }

    /// The virtual id of the transaction that holds a table.
    #[doc(hidden)]
    pub fn transaction(&self) -> Option<&str> {
        self.transaction.as_deref()
    }

    #[doc(hidden)]
    pub fn with_transaction(self, transaction: Option<&str>) -> Self {
        Self { transaction: transaction.map(str::to_owned), ..self }
    }

    #[doc(hidden)]
    pub fn awaiting_standby(self, awaits_standby: bool) -> Self {
        Self { awaits_standby, ..self }
    }

    #[doc(hidden)]
    pub fn vacuuming(self, is_vacuum: bool) -> Self {
        Self { is_vacuum, ..self }
    }

    #[doc(hidden)]
    pub fn prepared_as(self, gid: Option<&str>) -> Self {
        Self { gid: gid.map(str::to_owned), ..self }
    }

    #[doc(hidden)]
    pub fn was_ended(&self) -> bool {
        self.ended
    }

    /// The same session, after it was ended.
    #[doc(hidden)]
    pub fn ended(self) -> Self {
        Self { ended: true, ..self }
    }
}

impl fmt::Display for LockHolder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let known = |text: &Option<String>| text.clone().unwrap_or_else(|| "unknown".to_owned());
        let Self { pid, role, application, held_s, awaits_standby, ended, .. } = self;
        if let Some(gid) = &self.gid {
            return write!(
                f,
                "prepared transaction {gid:?}; have its transaction manager commit it or roll it back"
            );
        }
        if self.is_vacuum {
            return write!(
                f,
                "a vacuum (process {pid}); let it finish, and lower its cost delay if it is too slow"
            );
        }
        write!(f, "process {pid} (role {:?}, application {:?})", known(role), known(application))?;
        if let Some(held_s) = held_s {
            write!(f, ", for {held_s} s")?;
        }
        if *ended {
            f.write_str("; its client was unresponsive, so Awa terminated the session")
        } else if *awaits_standby {
            f.write_str(
                "; its commit is waiting for the synchronous standby, so restore the standby",
            )
        } else {
            // A role that can't see the session's age can't see its wait event either.
            if held_s.is_none() {
                f.write_str("; leave it alone if its wait event is SyncRep")?;
            }
            write!(
                f,
                "; to terminate it, run `select pg_terminate_backend({pid})` as a member of pg_signal_backend"
            )
        }
    }
}
