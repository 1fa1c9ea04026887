//! Errors of PostgreSQL clients.

use std::error::Error;
use std::fmt;

use tokio_postgres::error::{Severity, SqlState};

/// An error of a PostgreSQL client: the server's, or one of the client's own. The client's own error
/// object stays reachable.
#[derive(Debug)]
pub struct ClientError {
    server: Option<Box<ServerError>>,
    is_lost: bool,
    /// Whether the last statement of the flush, the only one that can commit, was never sent.
    is_before_commit: bool,
    /// Whether it is the response to a COMMIT statement.
    is_of_commit: bool,
    source: Box<dyn Error + Send + Sync>,
}

/// An error that the server returned.
#[derive(Debug)]
pub struct ServerError {
    /// The SQLSTATE.
    pub code: SqlState,
    /// Whether it ended the session: its severity is FATAL or PANIC.
    pub ends_session: bool,
    /// The message, without detail and hint.
    pub message: String,
    /// The table that it is about.
    pub table: Option<String>,
    /// The column that it is about.
    pub column: Option<String>,
    /// The constraint that was violated.
    pub constraint: Option<String>,
}

#[derive(Debug)]
struct CancelledWait;

impl fmt::Display for CancelledWait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the primary committed, but its wait for the synchronous standby was cancelled")
    }
}

impl Error for CancelledWait {}

impl ClientError {
    /// An error that the server returned, and the client's own form of it.
    pub fn of_server(server: ServerError, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self {
            server: Some(Box::new(server)),
            is_lost: false,
            is_before_commit: false,
            is_of_commit: false,
            source: source.into(),
        }
    }

    /// An error that the server doesn't know of. `is_lost`: the connection can't be used any more.
    pub fn of_client(is_lost: bool, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self {
            server: None,
            is_lost,
            is_before_commit: false,
            is_of_commit: false,
            source: source.into(),
        }
    }

    /// A commit's wait for the synchronous standby was cancelled, so a failover may lose it. PostgreSQL reports success
    /// for such a commit, after a warning from its routine `SyncRepWaitForLSN`.
    #[must_use]
    pub fn of_cancelled_wait() -> Self {
        Self::of_client(true, CancelledWait).of_commit()
    }

    #[doc(hidden)]
    pub fn is_cancelled_wait(&self) -> bool {
        self.source.is::<CancelledWait>()
    }

    /// Records that the last statement of the batch was never sent, so nothing can have committed.
    /// Otherwise a lost connection leaves the outcome unknown.
    pub fn set_before_commit(&mut self) {
        self.is_before_commit = true;
    }

    /// Records that this is the response to a COMMIT statement.
    #[doc(hidden)]
    #[must_use]
    pub fn of_commit(self) -> Self {
        Self { is_of_commit: true, ..self }
    }

    #[doc(hidden)]
    pub fn is_of_commit(&self) -> bool {
        self.is_of_commit
    }

    #[doc(hidden)]
    pub fn is_before_commit(&self) -> bool {
        self.is_before_commit
    }

    #[doc(hidden)]
    pub fn server(&self) -> Option<&ServerError> {
        self.server.as_deref()
    }

    #[doc(hidden)]
    pub fn code(&self) -> Option<&SqlState> {
        self.server.as_ref().map(|server| &server.code)
    }

    /// Whether the connection is lost, or the server is shutting down or takes no writes any more.
    #[doc(hidden)]
    pub fn is_gone(&self) -> bool {
        const GONE: [SqlState; 6] = [
            SqlState::ADMIN_SHUTDOWN,
            SqlState::CRASH_SHUTDOWN,
            SqlState::CANNOT_CONNECT_NOW,
            SqlState::IDLE_IN_TRANSACTION_SESSION_TIMEOUT,
            SqlState::IDLE_SESSION_TIMEOUT,
            SqlState::READ_ONLY_SQL_TRANSACTION,
        ];
        // tokio-postgres has no name for this code of PostgreSQL 17.
        const TRANSACTION_TIMEOUT: &str = "25P04";
        self.is_lost
            || self.code().is_some_and(|code| {
                GONE.contains(code)
                    || code.code().starts_with("08")
                    || code.code() == TRANSACTION_TIMEOUT
            })
    }

    /// Whether the server or a pooler refused a connection because it has too many.
    #[doc(hidden)]
    pub fn is_connection_limit(&self) -> bool {
        // Supavisor reports its limits as internal errors.
        let is_supavisors = |server: &ServerError| {
            server.code == SqlState::INTERNAL_ERROR
                && server.message.to_ascii_lowercase().contains("max client")
        };
        self.code() == Some(&SqlState::TOO_MANY_CONNECTIONS)
            || self.is_pgbouncers(&["no more connections allowed"])
            || self.server().is_some_and(is_supavisors)
    }

    /// For an error from connecting: whether a limit may be the cause. Each proxy has its own code for that, or just hangs up.
    #[doc(hidden)]
    pub fn may_be_connection_limit(&self) -> bool {
        // The login, the database, privileges, and a server that is starting or stopping.
        const OTHER_CAUSES: [&str; 4] = ["28", "3D", "42", "57"];
        let has_other_cause =
            |code: &SqlState| OTHER_CAUSES.iter().any(|class| code.code().starts_with(class));
        !self.is_rejected_login() && !self.code().is_some_and(has_other_cause)
    }

    /// Whether a pooler rejected the user, password, database or options, so that retrying won't help.
    #[doc(hidden)]
    pub fn is_rejected_login(&self) -> bool {
        self.is_pgbouncers(&[
            "authentication failed",
            "login rejected",
            "no such user",
            "no such database",
            "unsupported startup parameter",
            "SSL required",
        ])
    }

    /// PgBouncer reports its own errors as protocol violations, so only the message tells them apart.
    fn is_pgbouncers(&self, phrases: &[&str]) -> bool {
        self.server().is_some_and(|server| {
            server.code == SqlState::PROTOCOL_VIOLATION
                && phrases.iter().any(|phrase| server.message.contains(phrase))
        })
    }

    /// Whether a transaction may have committed that ended with this error. `of_commit`: it answers the COMMIT itself, and
    /// not a statement that was sent before it.
    #[doc(hidden)]
    pub fn hides_a_commit(&self, of_commit: bool) -> bool {
        // The server reports these timeouts while it waits for a statement, and PgBouncer this one
        // while the transaction waits for a server.
        const IDLE: [SqlState; 2] =
            [SqlState::IDLE_IN_TRANSACTION_SESSION_TIMEOUT, SqlState::IDLE_SESSION_TIMEOUT];
        let is_unread = self.code().is_some_and(|code| IDLE.contains(code))
            || self.is_pgbouncers(&["query_wait_timeout"]);
        if self.is_before_commit || is_unread {
            return false;
        }
        let Some(server) = &self.server else { return true };
        let class = server.code.code().get(..2).unwrap_or_default();
        // A pooler lost its server, whatever that had done by then: PgBouncer says 08, pgcat 58, Supavisor XX.
        let lost = class == "08" || (server.ends_session && ["58", "XX"].contains(&class));
        // Logging a slow COMMIT delivers any pending cancellation, after the commit. A lone bound statement is logged before it commits.
        let is_cancelled = self.is_of_commit && server.code == SqlState::QUERY_CANCELED;
        // A session may be ended while a COMMIT that is on the disk waits for a standby.
        lost || is_cancelled || server.code.code() == "40003" || (of_commit && server.ends_session)
    }

    /// Whether PostgreSQL refused a statement, and the reason may lie in what it was sent: in its data, or in what a
    /// trigger makes of it, with any SQLSTATE of its own. Not so where the connection or the server is at fault.
    #[doc(hidden)]
    pub fn refuses_a_statement(&self) -> bool {
        const OF_ALL: [&str; 6] = ["08", "25", "40", "53", "58", "XX"];
        self.server.as_ref().is_some_and(|server| {
            !server.ends_session
                && !OF_ALL.iter().any(|class| server.code.code().starts_with(class))
        })
    }

    #[doc(hidden)]
    pub fn as_postgres(&self) -> Option<&tokio_postgres::Error> {
        self.source.downcast_ref()
    }
}

impl From<tokio_postgres::Error> for ClientError {
    fn from(error: tokio_postgres::Error) -> Self {
        let Some(db) = error.as_db_error() else { return Self::of_client(true, error) };
        // The text is translated; poolers send only that.
        let ends_session = match db.parsed_severity() {
            Some(severity) => matches!(severity, Severity::Fatal | Severity::Panic),
            None => ["FATAL", "PANIC"].contains(&db.severity()),
        };
        let server = ServerError {
            code: db.code().clone(),
            ends_session,
            message: db.message().to_owned(),
            table: db.table().map(str::to_owned),
            column: db.column().map(str::to_owned),
            constraint: db.constraint().map(str::to_owned),
        };
        Self::of_server(server, error)
    }
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.server {
            Some(server) => write!(f, "{} (SQLSTATE {})", server.message, server.code.code()),
            None => self.source.fmt(f),
        }
    }
}

impl Error for ClientError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        // The server's message is already part of this text.
        if self.server.is_some() { None } else { self.source.source() }
    }
}
