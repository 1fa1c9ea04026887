//! The [`Driver`] interface, which sends the steps of `awa-core`'s operations and decodes their
//! replies, and its implementation on tokio-postgres, [`Sessions`].

mod any_operation;
mod begin;
mod checkout;
mod connect;
pub mod copies;
mod diagnostics;
mod embedded;
mod ending;
mod error;
mod executor;
mod flush;
pub mod hold;
mod interface;
pub mod leadership;
pub mod listen;
mod lock_holder;
mod migrate;
mod pool;
mod schema_lock;
pub mod sequences;
mod session;
mod standby;

#[doc(hidden)]
pub use any_operation::{AnyOperation, OperationCell};
#[doc(hidden)]
pub use awa_connect::{Reach, Repeats, SqlxTls};
pub use awa_core as core;
pub use awa_sqlgen::{Answer, Inspection, Look, Mend, Mode, Remedy, Row, Sql, Statement, Survey};
pub use begin::{Begin, Begun, PostgresTransaction};
pub use checkout::Checkout;
#[doc(hidden)]
pub use checkout::RunAs;
pub use connect::{ANSWER_WITHIN, Connector, Link, Stream};
pub use embedded::Embedded;
pub use error::{ClientError, Damage, Error, Mismatch, ServerError};
pub use executor::{Answers, Executor, Prepared};
#[doc(hidden)]
pub use flush::Shortcuts;
pub use flush::{Flush, Flushed};
pub use interface::{BoxFuture, Connection, Driver, Era, Need, Subscription, TextRow};
pub use lock_holder::LockHolder;
pub use migrate::{Migrated, check, drop_installation, migrate, migrate_within};
pub use pool::{SessionOptions, Sessions, Starvation, Taken};
pub use schema_lock::SchemaLock;
pub use session::{Session, Statements};
#[doc(hidden)]
pub use standby::{Replication, has_standby, showing_warnings};
pub use tokio_postgres;

pub use awa_migrations::{Access, MigrationScript, UnknownVersion};

/// The name of this host; empty if the system doesn't say.
#[must_use]
pub fn host_name() -> String {
    whoami::hostname().unwrap_or_default()
}

/// Returns the SQL script that the installation's owner runs to grant [`Access`] to `role`.
#[must_use]
pub fn grants_script(
    schema: &awa_core::SchemaName,
    role: &awa_core::RoleName,
    access: Access,
) -> String {
    awa_migrations::grants(schema.as_str(), role.as_str(), access)
}

/// Returns the SQL script that migrates an empty database. For a migration tool, or to upgrade, use
/// [`MigrationScript`].
#[must_use]
pub fn migration_script(schema: &awa_core::SchemaName) -> String {
    awa_migrations::script(schema.as_str())
}
