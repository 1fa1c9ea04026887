//! Errors of the driver. Methods tell refusals, unknown outcomes, bugs and user errors apart, so
//! that more causes can be added.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use awa_connect::write_causes;
use awa_core::{Fault, Refusal, UserError};
use tokio_postgres::error::SqlState;

pub use awa_connect::{ClientError, ServerError};
pub use awa_migrations::{Damage, Mismatch};

/// An error from an Awa operation.
///
/// The message names the operation and its consequence. The [`source`](std::error::Error::source)
/// chain leads to the server's own message, and `{:#}` prints the whole chain on one line, as
/// `anyhow` does.
#[derive(Clone)]
pub struct Error(Arc<Kind>);

#[derive(Debug)]
enum Kind {
    /// PostgreSQL returned an error, or the connection broke before a COMMIT was sent.
    Postgres { doing: String, source: ClientError },
    /// The connection broke while a COMMIT was on its way, or the COMMIT was cancelled.
    Unknown { doing: String, source: ClientError },
    /// Nothing was done, because a connection or the server's answer to another question was needed first, and did not come
    /// in time.
    Overdue { doing: String, limit: Duration },
    /// The transaction may only run while this process leads, and another one does.
    NotLeading,
    /// Nothing was done, because the operation needs its own session, and a transaction pooler gives none.
    Pooled { doing: String },
    /// Commits wait for a synchronous standby, and the driver cannot detect that such a wait was cancelled.
    UndetectedWaits { remedy: &'static str },
    /// The connection settings are invalid, or no suitable server could be reached.
    Connect(awa_connect::Error),
    /// An invariant of the engine is violated. Rolled back.
    Fault { doing: String, fault: Fault },
    /// A panic, which ended the operation half-way.
    Panicked { doing: String, said: String },
    /// The input can't be stored.
    User(UserError),
    /// The queue was removed. To callers, that is the [`UserError::UnknownQueue`] in `unknown`.
    Removed { queue: String, unknown: UserError },
    /// The schema or the server doesn't fit this build.
    Installation(Mismatch),
    /// Nothing was done, because another session kept a table locked. `holder` names it and says how to end it.
    Locked { doing: String, patience: Duration, holder: String },
    /// A caller's transaction cannot carry this operation.
    Refused { doing: String, refusal: Refusal },
    /// A truncation yielded to a backup.
    Yielded { to: String },
    /// A caller's transaction has an isolation level that can't carry this operation: its snapshot may be too old.
    Isolation { doing: String, level: String },
}

impl Error {
    /// Wraps a PostgreSQL error that occurred outside an engine operation.
    pub fn postgres(doing: impl Into<String>, source: impl Into<ClientError>) -> Self {
        Self(Arc::new(Kind::Postgres { doing: doing.into(), source: source.into() }))
    }

    /// Reports a connection lost after `COMMIT` may have been sent.
    pub fn unknown(doing: impl Into<String>, source: impl Into<ClientError>) -> Self {
        Self(Arc::new(Kind::Unknown { doing: doing.into(), source: source.into() }))
    }

    /// Wraps a failed or unacknowledged `COMMIT`.
    pub fn of_commit(source: impl Into<ClientError>) -> Self {
        let source = source.into().of_commit();
        if source.hides_a_commit(true) {
            Self::unknown("commit", source)
        } else {
            Self::postgres("commit", source)
        }
    }

    pub(crate) fn of_connect(error: awa_connect::Error) -> Self {
        match error {
            awa_connect::Error::Postgres { doing, source } => Self::postgres(doing, source),
            other => Self(Arc::new(Kind::Connect(other))),
        }
    }

    /// Wraps an engine fault.
    pub fn fault(doing: impl Into<String>, fault: Fault) -> Self {
        Self(Arc::new(Kind::Fault { doing: doing.into(), fault }))
    }

    /// Reports a panic with its message.
    pub fn panicked(doing: impl Into<String>, said: impl Into<String>) -> Self {
        Self(Arc::new(Kind::Panicked { doing: doing.into(), said: said.into() }))
    }

    /// Reports that a removed queue accepts no jobs, as a [`UserError::UnknownQueue`].
    pub fn removed_queue(queue: &str) -> Self {
        let unknown = UserError::UnknownQueue { queue: queue.to_owned() };
        Self(Arc::new(Kind::Removed { queue: queue.to_owned(), unknown }))
    }

    pub(crate) fn installation(mismatch: Mismatch) -> Self {
        Self(Arc::new(Kind::Installation(mismatch)))
    }

    /// Reports that an operation exceeded `limit` and changed nothing.
    pub fn overdue(doing: impl Into<String>, limit: Duration) -> Self {
        Self(Arc::new(Kind::Overdue { doing: doing.into(), limit }))
    }

    /// `doing` something needs its own session, and the connection goes through a transaction pooler.
    pub(crate) fn pooled(doing: impl Into<String>) -> Self {
        Self(Arc::new(Kind::Pooled { doing: doing.into() }))
    }

    pub(crate) fn undetected_waits(remedy: &'static str) -> Self {
        Self(Arc::new(Kind::UndetectedWaits { remedy }))
    }

    pub(crate) fn not_leading() -> Self {
        Self(Arc::new(Kind::NotLeading))
    }

    /// `doing` something needed a lock that `holder` did not release within `patience`.
    pub(crate) fn locked(doing: String, patience: Duration, holder: String) -> Self {
        Self(Arc::new(Kind::Locked { doing, patience, holder }))
    }

    /// Reports that a truncation yielded to a backup, which counts as a lock timeout.
    #[doc(hidden)]
    pub fn yielded(to: &impl fmt::Display) -> Self {
        Self(Arc::new(Kind::Yielded { to: to.to_string() }))
    }

    /// Reports contention that did not resolve.
    pub fn refused(doing: impl Into<String>, refusal: Refusal) -> Self {
        Self(Arc::new(Kind::Refused { doing: doing.into(), refusal }))
    }

    /// The caller's transaction has the isolation level `level`, in which `doing` something would
    /// read an old snapshot.
    pub(crate) fn isolation(doing: impl Into<String>, level: String) -> Self {
        Self(Arc::new(Kind::Isolation { doing: doing.into(), level }))
    }

    /// Whether `COMMIT` or its wait for a standby was cancelled, or the connection was lost after it was sent, so the operation may or may not
    /// have taken effect. Check before retrying; only completions are safe to retry unchecked.
    #[must_use]
    pub fn is_outcome_unknown(&self) -> bool {
        matches!(&*self.0, Kind::Unknown { .. })
    }

    pub(crate) fn is_cancelled_wait(&self) -> bool {
        matches!(&*self.0, Kind::Unknown { source, .. } if source.is_cancelled_wait())
    }

    /// Whether the connection failed or was lost. Reconnect and retry. This includes every
    /// [unknown outcome](Self::is_outcome_unknown).
    #[must_use]
    pub fn is_connection(&self) -> bool {
        match &*self.0 {
            Kind::Unknown { .. } | Kind::Overdue { .. } => true,
            Kind::Postgres { source, .. } => source.is_gone(),
            Kind::Connect(error) => error.is_connection(),
            Kind::NotLeading
            | Kind::Pooled { .. }
            | Kind::UndetectedWaits { .. }
            | Kind::Fault { .. }
            | Kind::Panicked { .. }
            | Kind::User(_)
            | Kind::Removed { .. }
            | Kind::Installation(_)
            | Kind::Locked { .. }
            | Kind::Refused { .. }
            | Kind::Yielded { .. }
            | Kind::Isolation { .. } => false,
        }
    }

    /// Whether a connection was lost while the operation used it, as opposed to none being available.
    #[must_use]
    pub fn is_connection_lost(&self) -> bool {
        let was_connected = matches!(&*self.0, Kind::Postgres { .. } | Kind::Unknown { .. });
        was_connected && self.is_connection() && !self.is_read_only()
    }

    /// Whether a new connection was refused because the server, role, database or pooler has too many.
    #[must_use]
    pub fn is_connection_limit(&self) -> bool {
        self.client_error().is_some_and(ClientError::is_connection_limit)
    }

    /// For an error from connecting: whether the connection was turned down, so that existing ones may still work.
    #[doc(hidden)]
    #[must_use]
    pub fn is_connection_refused(&self) -> bool {
        if let Kind::Connect(awa_connect::Error::Unreachable(tried)) = &*self.0 {
            return tried.is_refusal();
        }
        self.client_error().is_some()
    }

    /// For an error from connecting: whether closing another connection might help.
    #[doc(hidden)]
    #[must_use]
    pub fn may_be_connection_limit(&self) -> bool {
        if let Kind::Connect(awa_connect::Error::Unreachable(tried)) = &*self.0 {
            return tried.may_be_connection_limit();
        }
        self.client_error().is_some_and(ClientError::may_be_connection_limit)
    }

    /// Whether a write was rejected because the server is read-only, as after a failover. This also
    /// counts as a connection error.
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        self.sqlstate() == Some(&SqlState::READ_ONLY_SQL_TRANSACTION)
    }

    /// Whether nothing was done because another process is now the leader.
    #[must_use]
    pub fn is_not_leading(&self) -> bool {
        matches!(&*self.0, Kind::NotLeading)
    }

    /// Whether the cause is a bug: a violated invariant or a panic. Nothing was committed, unless
    /// the panic came after `COMMIT`.
    #[must_use]
    pub fn is_bug(&self) -> bool {
        matches!(&*self.0, Kind::Fault { .. } | Kind::Panicked { .. })
    }

    /// Whether the server rejected the data itself (SQLSTATE class 22, 23 or 54), so retrying will
    /// not help.
    #[must_use]
    pub fn is_invalid_data(&self) -> bool {
        self.sqlstate().is_some_and(|s| ["22", "23", "54"].iter().any(|c| s.code().starts_with(c)))
    }

    /// Whether enqueues that shared a transaction can be retried separately: PostgreSQL definitely
    /// rolled back, and one caller's jobs may be the cause.
    #[must_use]
    pub fn can_be_split(&self) -> bool {
        match &*self.0 {
            Kind::Postgres { source, .. } => source.refuses_a_statement(),
            // PostgreSQL refused a row, because its lane or slot doesn't exist.
            Kind::Installation(mismatch) => mismatch.has_no_open_slot(),
            Kind::User(_) | Kind::Removed { .. } | Kind::Refused { .. } | Kind::Yielded { .. } => {
                true
            }
            // The jobs may be stored. Answers that don't fit are found after COMMIT, too.
            Kind::Unknown { .. } | Kind::Fault { .. } | Kind::Panicked { .. } => false,
            // Nothing was done, and each caller's jobs would fare the same.
            Kind::Overdue { .. }
            | Kind::NotLeading
            | Kind::Pooled { .. }
            | Kind::UndetectedWaits { .. }
            | Kind::Connect(_)
            | Kind::Locked { .. }
            | Kind::Isolation { .. } => false,
        }
    }

    /// Returns the engine fault, if that is the cause. Nothing was changed.
    #[must_use]
    pub fn as_fault(&self) -> Option<&Fault> {
        if let Kind::Fault { fault, .. } = &*self.0 { Some(fault) } else { None }
    }

    /// Returns the invalid input, if that is the cause. Nothing was written.
    #[must_use]
    pub fn as_user_error(&self) -> Option<&UserError> {
        let (Kind::User(user) | Kind::Removed { unknown: user, .. }) = &*self.0 else {
            return None;
        };
        Some(user)
    }

    /// Whether this is a [`UserError::UnknownQueue`] for a queue that was removed.
    #[must_use]
    pub fn is_removed_queue(&self) -> bool {
        matches!(&*self.0, Kind::Removed { .. })
    }

    /// Returns why the installation is incompatible, if that is the cause. Nothing was written.
    #[must_use]
    pub fn as_mismatch(&self) -> Option<&Mismatch> {
        if let Kind::Installation(mismatch) = &*self.0 { Some(mismatch) } else { None }
    }

    /// Returns the lock contention that aborted a migration or the caller's transaction, if that is
    /// the cause. The caller's transaction must be rolled back.
    #[must_use]
    pub fn as_refusal(&self) -> Option<Refusal> {
        if let Kind::Refused { refusal, .. } = &*self.0 {
            return Some(*refusal);
        }
        matches!(&*self.0, Kind::Locked { .. } | Kind::Yielded { .. })
            .then_some(Refusal::LockTimeout)
    }

    /// Returns the isolation level of the caller's transaction, if it was too strict: everything
    /// except plain enqueuing requires READ COMMITTED. Nothing was done, and the transaction is
    /// still usable.
    #[must_use]
    pub fn as_isolation(&self) -> Option<&str> {
        if let Kind::Isolation { level, .. } = &*self.0 { Some(level) } else { None }
    }

    /// Returns the underlying tokio-postgres error, if any, which includes the server's constraint
    /// name, detail and hint.
    #[must_use]
    pub fn as_postgres(&self) -> Option<&tokio_postgres::Error> {
        self.client_error()?.as_postgres()
    }

    fn client_error(&self) -> Option<&ClientError> {
        if let Kind::Connect(error) = &*self.0 {
            return error.client_error();
        }
        let (Kind::Postgres { source, .. } | Kind::Unknown { source, .. }) = &*self.0 else {
            return None;
        };
        Some(source)
    }

    /// Whether `error` is an [`Error`] or the source of one, which is all that `#[error(transparent)]` exposes.
    #[doc(hidden)]
    #[must_use]
    pub fn is_own(error: &(dyn std::error::Error + 'static)) -> bool {
        error.is::<Self>() || error.is::<Fault>() || awa_connect::is_own_cause(error)
    }

    /// Returns the SQLSTATE code, if PostgreSQL reported the error.
    #[must_use]
    pub fn sqlstate(&self) -> Option<&SqlState> {
        self.client_error()?.code()
    }
}

/// Lets a [`crate::Connector`] be passed wherever a connection string is accepted.
impl From<std::convert::Infallible> for Error {
    fn from(never: std::convert::Infallible) -> Self {
        match never {}
    }
}

impl From<UserError> for Error {
    fn from(user: UserError) -> Self {
        Self(Arc::new(Kind::User(user)))
    }
}

/// Prints the error with its causes in one line, as `main` prints an error that it returns.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:#}")
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt_layer(f)?;
        if f.alternate() { write_causes(self, f) } else { Ok(()) }
    }
}

impl Kind {
    /// Writes this layer's text without its source's, so that a chain repeats nothing.
    fn fmt_layer(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Postgres { doing, source }
                if source.code() == Some(&SqlState::INSUFFICIENT_PRIVILEGE) =>
            {
                write!(
                    f,
                    "{doing} failed, because the role lacks a privilege: `awa grants` prints the grants for a producer, reader, worker or maintainer (migrations need the schema's owner)"
                )
            }
            Self::Postgres { doing, source }
                if source.code() == Some(&SqlState::READ_ONLY_SQL_TRANSACTION) =>
            {
                write!(
                    f,
                    "{doing} failed on a standby, or on a server or transaction that is read-only"
                )
            }
            Self::Postgres { doing, .. } => write!(f, "{doing} failed"),
            Self::Unknown { doing, source } if source.code() == Some(&SqlState::QUERY_CANCELED) => {
                write!(f, "{doing} was cancelled, so the change may or may not be stored")
            }
            Self::Unknown { doing, source } if source.is_cancelled_wait() => {
                write!(
                    f,
                    "{doing}: the standby has not confirmed it, so the change may or may not be stored"
                )
            }
            Self::Unknown { doing, .. } => write!(
                f,
                "{doing}: the connection was lost before the server answered, so the change may or may not be stored"
            ),
            Self::Overdue { doing, limit } => write!(f, "{doing}: timed out after {limit:?}"),
            Self::NotLeading => f.write_str("another process is now the maintenance leader"),
            Self::Pooled { doing } => write!(
                f,
                "{doing}: not possible through a transaction pooler: connect to the server directly"
            ),
            Self::UndetectedWaits { remedy } => write!(
                f,
                "this client cannot detect a cancelled wait for the synchronous standby, so it could confirm a change that a failover loses: {remedy}"
            ),
            Self::Connect(error) => write!(f, "{error}"),
            Self::Fault { doing, .. } => write!(f, "{doing} failed and was rolled back"),
            Self::Panicked { doing, said } => write!(f, "{doing} panicked: {said}"),
            Self::User(user) => write!(f, "{user}"),
            Self::Removed { queue, .. } => write!(
                f,
                "queue {queue:?} was removed, and accepts no jobs: to restore it, run `awa declare-queue '{}'`, or call Client::declare_queue",
                queue.replace('\'', r"'\''")
            ),
            Self::Installation(mismatch) => write!(f, "{mismatch}"),
            Self::Locked { doing, patience, holder } => {
                write!(f, "{doing}: waited {patience:?} for a lock: {holder}; then try again")
            }
            Self::Yielded { to } => write!(
                f,
                "nothing was changed, because truncating a table now could damage a backup: yielded to {to}. Try again afterwards"
            ),
            Self::Refused { doing, refusal } => write!(f, "{doing}: {refusal}"),
            Self::Isolation { doing, level } => {
                write!(f, "{doing}: needs a read committed transaction, and this one is {level}")
            }
        }
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match &*self.0 {
            Kind::Postgres { source, .. } | Kind::Unknown { source, .. } => Some(source),
            Kind::Connect(error) => error.source(),
            Kind::Fault { fault, .. } => Some(fault),
            // These have no source: their own text says everything.
            Kind::Overdue { .. }
            | Kind::NotLeading
            | Kind::Pooled { .. }
            | Kind::UndetectedWaits { .. }
            | Kind::Panicked { .. }
            | Kind::User(_)
            | Kind::Removed { .. }
            | Kind::Installation(_)
            | Kind::Locked { .. }
            | Kind::Refused { .. }
            | Kind::Yielded { .. }
            | Kind::Isolation { .. } => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The kinds that have a public constructor are tested in `tests/it/errors.rs`.
    #[test]
    fn private_kinds_have_a_complete_message_and_no_source() {
        let schema = "awa".to_owned();
        let no_lane = Mismatch::Damaged { schema: schema.clone(), damage: Damage::NoOpenSlot };
        assert!(Error::installation(no_lane).can_be_split());
        let errors = [
            Error::not_leading(),
            Error::installation(Mismatch::SchemaOlder { schema, found: 1, needed: 2 }),
            Error::locked("migrate".to_owned(), Duration::from_secs(600), "process 1".to_owned()),
            Error::isolation("rotate", "serializable".to_owned()),
        ];
        let expected = [
            "another process is now the maintenance leader",
            "schema \"awa\" is at v001 and this build needs v002: run `awa migrate`",
            "migrate: waited 600s for a lock: process 1; then try again",
            "rotate: needs a read committed transaction, and this one is serializable",
        ];
        for (error, expected) in errors.iter().zip(expected) {
            assert_eq!([error.to_string(), format!("{error:#}")], [expected; 2]);
            assert!(!error.can_be_split() && error.as_postgres().is_none());
        }
    }
}
