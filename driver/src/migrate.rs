//! Brings a schema to the version of this build and repairs it: one transaction, one connection, one migrator at a time.
//!
//! A session that waits for a lock blocks all later ones. So a migration takes its locks before
//! it does any work, waits only briefly for them, and retries as a whole, with pauses, until its time limit.

mod found;

use std::time::{Duration, Instant};

use awa_connect::response::simple_query;
use awa_core::{SchemaName, UserError};
use awa_migrations as migrations;
use awa_sqlgen::Sql;
pub(crate) use found::{Found, find_missing};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, IsolationLevel, Transaction, TransactionBuilder};

use crate::error::{Error, Mismatch};

/// The time for which [`migrate`] tries to get its locks.
const PATIENCE: Duration = Duration::from_secs(600);

/// The result of a migration.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Migrated {
    /// The version before; `None` if there was no installation.
    pub from: Option<u32>,
    /// The version now. Larger than [`Migrated::known`] if a newer program has migrated the schema:
    /// then nothing was changed.
    pub to: u32,
    /// The version of this program.
    pub known: u32,
    /// Versions that were applied, ascending.
    pub applied: Vec<u32>,
    /// Other repairs and updates: tables whose rows were gone, the list of migrations, functions and views.
    pub renewed: Vec<String>,
    /// Tables and sequences that have been dropped. A migration cannot recover their contents, so restore a backup.
    pub missing: Vec<String>,
}

/// Brings `schema` to the version of this build, and repairs damage that it finds. Safe to call from many processes at
/// once: one migrates, the others wait and find nothing to do (H53). A cancelled call leaves nothing behind. A schema
/// that a newer program has migrated is left as it is, and so is one that is up to date and belongs to another role.
///
/// # Errors
/// [`Error::as_mismatch`]: the server is too old; the schema was altered, or is newer and closed to this build; or the migration needs
/// a table that was dropped, or must replace another role's functions. Nothing is written then. [`Error::as_refusal`]: another session kept a table, or the lock of migrations, for 10 minutes; the
/// error names it.
pub async fn migrate(client: &mut Client, schema: &SchemaName) -> Result<Migrated, Error> {
    migrate_within(client, schema, PATIENCE).await
}

/// As [`migrate`], with a time limit for getting the locks.
///
/// # Errors
/// As for [`migrate`].
pub async fn migrate_within(
    client: &mut Client,
    schema: &SchemaName,
    patience: Duration,
) -> Result<Migrated, Error> {
    let name = schema.as_str();
    let doing = |e| Error::postgres(format!("migrate schema {name:?}"), e);
    let (give_up, mut told) = (Instant::now() + patience, false);
    loop {
        let mut transaction = begin(client).start().await.map_err(doing)?;
        let blocked = match try_migration(&mut transaction, schema).await {
            Ok(Tried::Done(done)) => {
                transaction.commit().await.map_err(Error::of_commit)?;
                if done.applied.is_empty() && done.renewed.is_empty() {
                    // After the commit, so that other migrators don't wait for this one's lock.
                    let replicated = simple_query(client, &migrations::await_standby(name)).await;
                    replicated.map_err(Error::of_commit)?;
                }
                return Ok(done);
            }
            Ok(Tried::Blocked(blocked)) => blocked,
            Err(error) => return Err(abandon(transaction, error).await),
        };
        let Blocked { holder, has_turn } = blocked;
        if Instant::now() >= give_up {
            let error = Error::locked(format!("migrate schema {name:?}"), patience, holder);
            return Err(abandon(transaction, error).await);
        }
        if !std::mem::replace(&mut told, true) {
            tracing::warn!(schema = name, holder, "a migration is waiting for a lock; retrying");
        }
        if has_turn && let Err(error) = transaction.batch_execute(migrations::pause()).await {
            return Err(abandon(transaction, doing(error)).await);
        }
        transaction.rollback().await.map_err(doing)?;
    }
}

/// The result of one transaction, which is still open.
enum Tried {
    Done(Migrated),
    Blocked(Blocked),
}

/// A lock that was not free in time.
struct Blocked {
    holder: String,
    /// Whether the transaction excludes other migrators.
    has_turn: bool,
}

async fn try_migration(
    transaction: &mut Transaction<'_>,
    schema: &SchemaName,
) -> Result<Tried, Error> {
    let name = schema.as_str();
    let doing = |e| Error::postgres(format!("migrate schema {name:?}"), e);
    transaction.batch_execute(migrations::patience()).await.map_err(doing)?;
    transaction.batch_execute(Sql::show_warnings()).await.map_err(doing)?;
    let has_turn = unless_locked(transaction, schema, take_turn).await?.is_some();
    if has_turn && let Some(done) = unless_locked(transaction, schema, attempt).await? {
        return Ok(Tried::Done(done));
    }
    let holder = if has_turn { migrations::holder(name) } else { migrations::migrator(name) };
    let holder = transaction.query_typed(&holder, &[]).await;
    let holder = holder.map_err(doing)?.first().map(|row| row.get::<_, String>(0));
    let holder = holder.unwrap_or_else(|| "the lock has since been released".to_owned());
    Ok(Tried::Blocked(Blocked { holder, has_turn }))
}

/// Rolls back, and returns `error`. A drop would not await the response, so a pooler could lose the caller's next one.
async fn abandon(transaction: Transaction<'_>, error: Error) -> Error {
    if let Err(error) = transaction.rollback().await {
        tracing::debug!(%error, "rollback failed after an error");
    }
    error
}

/// Does a part of a migration. `None`: a lock was not free in time, and the part was rolled back
/// and its locks released.
async fn unless_locked<T>(
    transaction: &mut Transaction<'_>,
    schema: &SchemaName,
    part: impl AsyncFnOnce(&Transaction<'_>, &SchemaName) -> Result<T, Error>,
) -> Result<Option<T>, Error> {
    let doing = |e| Error::postgres(format!("migrate schema {:?}", schema.as_str()), e);
    let savepoint = transaction.savepoint("part").await.map_err(doing)?;
    match part(&savepoint, schema).await {
        Ok(done) => {
            savepoint.commit().await.map_err(doing)?;
            Ok(Some(done))
        }
        Err(error) if is_contention(&error) => {
            tracing::debug!(error = %format_args!("{error:#}"), "a lock is taken");
            savepoint.rollback().await.map_err(doing)?;
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

/// Waits for a running migration, and excludes others until the transaction ends. A role that
/// doesn't own the installation changes nothing, and needs no lock.
async fn take_turn(transaction: &Transaction<'_>, schema: &SchemaName) -> Result<(), Error> {
    let name = schema.as_str();
    let doing = |e| Error::postgres(format!("wait for another migration of schema {name:?}"), e);
    transaction.batch_execute(migrations::turn_waits()).await.map_err(doing)?;
    let installed = migrations::installed(name);
    let look = async || {
        let row = transaction.query_typed_one(&installed, &[]).await.map_err(doing)?;
        Ok::<(bool, bool), Error>((row.get(2), row.get(5)))
    };
    let (mut is_installed, mut is_own) = look().await?;
    if !is_installed {
        transaction.batch_execute(&migrations::lock(name)).await.map_err(doing)?;
        // Another migration may have installed the schema meanwhile.
        (is_installed, is_own) = look().await?;
    }
    if is_installed && is_own {
        transaction.batch_execute(&migrations::lock_installed(name)).await.map_err(doing)?;
    }
    Ok(())
}

/// READ COMMITTED, whatever the role's default is: after a wait, the list of applied migrations
/// must be as current as the catalogs.
fn begin(client: &mut Client) -> TransactionBuilder<'_> {
    client.build_transaction().isolation_level(IsolationLevel::ReadCommitted)
}

/// Whether an attempt failed because of other sessions' locks.
fn is_contention(error: &Error) -> bool {
    let codes = [SqlState::LOCK_NOT_AVAILABLE, SqlState::T_R_DEADLOCK_DETECTED];
    error.sqlstate().is_some_and(|code| codes.contains(code))
}

/// Makes one attempt. Dropped tables fail it only if it needs them, because services migrate when they start.
async fn attempt(transaction: &Transaction<'_>, schema: &SchemaName) -> Result<Migrated, Error> {
    let name = schema.as_str();
    let doing = |e| Error::postgres(format!("migrate schema {name:?}"), e);
    transaction.batch_execute(migrations::short_waits()).await.map_err(doing)?;
    let names = missing(transaction.client(), schema).await?;
    match bring_up(transaction, schema).await {
        // A rebuilt list of migrations may show more.
        Ok(done) => Ok(Migrated { missing: missing(transaction.client(), schema).await?, ..done }),
        Err(error) if !names.is_empty() && concerns_relations(&error) => {
            Err(Error::installation(Mismatch::MissingRelations { schema: name.to_owned(), names }))
        }
        Err(error) => Err(error),
    }
}

/// Without the list of migrations, the first one runs again and finds that its tables exist.
fn concerns_relations(error: &Error) -> bool {
    let codes = [SqlState::UNDEFINED_TABLE, SqlState::DUPLICATE_TABLE];
    error.sqlstate().is_some_and(|code| codes.contains(code))
}

/// Applies all missing parts in order of dependency. New checks or repairs of an
/// installation go to its end.
async fn bring_up(transaction: &Transaction<'_>, schema: &SchemaName) -> Result<Migrated, Error> {
    let name = schema.as_str();
    let doing = |e| Error::postgres(format!("migrate schema {name:?}"), e);
    let run = async |sql: &str| transaction.batch_execute(sql).await.map_err(doing);
    let mut found = observe(transaction.client(), schema).await?;
    let mut done = Migrated {
        from: found.is_installed.then_some(found.version),
        to: found.version,
        known: migrations::LATEST,
        applied: Vec::new(),
        renewed: Vec::new(),
        missing: Vec::new(),
    };
    let is_newer = found.is_newer() || (found.version == 0 && found.has_newer_functions());
    let is_others = found.version == migrations::LATEST && !found.is_own;
    if is_newer || is_others {
        found.check(schema)?;
        return Ok(done);
    }
    if !found.schema_exists {
        run(&migrations::create_schema(name)).await?;
    }
    if !found.is_installed {
        run(&migrations::bootstrap(name)).await?;
    } else if found.version == 0 {
        found.version = list_anew(transaction, schema).await?;
        done.from = Some(found.version);
        done.renewed.push("the list of migrations".to_owned());
    }
    let functions_owner = found.functions_owner.clone().filter(|_| found.lacks_functions());
    if let Some(role) = functions_owner.clone().filter(|_| found.version < migrations::LATEST) {
        // Programs of the new schema version need its functions.
        return Err(Error::installation(Mismatch::FunctionsOwner {
            schema: name.to_owned(),
            role,
        }));
    }
    let replaces_functions = found.lacks_functions() && functions_owner.is_none();
    if found.is_installed && (found.version < migrations::LATEST || replaces_functions) {
        run(&migrations::lock_relations(name, found.version, replaces_functions)).await?;
    }
    for migration in migrations::MIGRATIONS.iter().filter(|m| m.version > found.version) {
        run(&migration.sql(name)).await?;
        run(&migration.record(name)).await?;
        done.applied.push(migration.version);
    }
    done.to = migrations::LATEST;
    if let Some(role) = functions_owner {
        // Programs run on older functions of the same schema version, so this must not stop a service from starting.
        tracing::warn!(
            schema = name,
            role,
            "the functions belong to another role and were not updated: run `awa migrate` once as that role"
        );
    } else if replaces_functions {
        run(&migrations::functions(name)).await?;
        if found.is_installed {
            done.renewed.push("functions and views".to_owned());
        }
    } else if restrict_functions(transaction, name).await.map_err(doing)? {
        done.renewed.push("the privileges of functions".to_owned());
    }
    let restored = restore_rows(transaction, name).await.map_err(doing)?;
    done.renewed.extend(restored.iter().map(|table| format!("the rows of {table}")));
    run(&migrations::default_queue(name)).await?;
    observe(transaction.client(), schema).await?.check(schema)?;
    Ok(done)
}

/// Refills the tables that must have rows and have none, and returns their names.
async fn restore_rows(
    transaction: &Transaction<'_>,
    schema: &str,
) -> Result<Vec<String>, tokio_postgres::Error> {
    let missing = transaction.query_typed(&migrations::missing_rows(schema), &[]).await?;
    if !missing.is_empty() {
        transaction.batch_execute(&migrations::restore_rows(schema)).await?;
    }
    Ok(missing.iter().map(|row| row.get(0)).collect())
}

/// Restricts the functions if a restore has lost their privileges, and returns whether it had.
async fn restrict_functions(
    transaction: &Transaction<'_>,
    schema: &str,
) -> Result<bool, tokio_postgres::Error> {
    let row = transaction.query_typed_one(&migrations::lost_restrictions(schema), &[]).await?;
    let are_lost: bool = row.get(0);
    if are_lost {
        transaction.batch_execute(&migrations::restrict_functions(schema)).await?;
    }
    Ok(are_lost)
}

/// Rebuilds the empty list of migrations from their traces in the schema, and returns the newest.
async fn list_anew(transaction: &Transaction<'_>, schema: &SchemaName) -> Result<u32, Error> {
    let name = schema.as_str();
    let doing = |e| Error::postgres(format!("rebuild the migration list of schema {name:?}"), e);
    let marks = transaction.query_typed(&migrations::marks(name), &[]).await.map_err(doing)?;
    let mut newest = 0;
    for row in marks {
        let version = row.get::<_, i32>(0).cast_unsigned();
        for migration in migrations::MIGRATIONS.iter().filter(|m| m.version == version) {
            transaction.batch_execute(&migration.record(name)).await.map_err(doing)?;
        }
        newest = version;
    }
    Ok(newest)
}

async fn observe(client: &Client, schema: &SchemaName) -> Result<Found, Error> {
    Found::observe(&mut crate::session::borrow(client, &crate::Sql::new(schema.clone()))).await
}

async fn missing(client: &Client, schema: &SchemaName) -> Result<Vec<String>, Error> {
    find_missing(&mut crate::session::borrow(client, &Sql::new(schema.clone()))).await
}

/// Checks that this build can work on `schema`, without writing or locking.
///
/// # Errors
/// [`Error::as_user_error`]: there is no installation; [`Error::as_mismatch`]: it doesn't fit, or is damaged.
pub async fn check(client: &Client, schema: &SchemaName) -> Result<(), Error> {
    // Not in a transaction: a client that freezes between the queries holds no locks.
    observe(client, schema).await?.check(schema)
}

/// Drops the installation in `schema` and the schema with all else that is in it: for tests and
/// demonstrations. A schema that holds no installation is left alone.
///
/// # Errors
/// [`Error::as_user_error`]: there is no installation; or PostgreSQL's.
pub async fn drop_installation(client: &Client, schema: &SchemaName) -> Result<(), Error> {
    let found = client.query_typed_one(&migrations::installed(schema.as_str()), &[]).await;
    let found =
        found.map_err(|e| Error::postgres(format!("observe schema {:?}", schema.as_str()), e))?;
    let installed: bool = found.get(2);
    if !installed {
        let schema = schema.as_str().to_owned();
        return Err(UserError::UnknownSchema { schema }.into());
    }
    let dropped = client.batch_execute(&migrations::drop_schema(schema.as_str())).await;
    dropped.map_err(|e| Error::postgres(format!("drop schema {:?}", schema.as_str()), e))
}
