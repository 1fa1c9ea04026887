//! Creates, finds, locks and drops installations, and opens single connections to them.

use awa_driver::core::SchemaName;
use awa_driver::tokio_postgres::{self, types::Type};
use awa_driver::{BoxFuture, Connector, Error, Migrated, SchemaLock, Sql, sequences};

use super::connector;

/// Opens a tokio-postgres connection, for example for use with [`crate::Enqueue::tx`].
///
/// It connects the same way as [`crate::Client::connect`], and a background task drives the
/// connection until it closes. `place` is a connection string (see [`Connector::from_text`]) or a
/// [`Connector`].
///
/// # Errors
/// Fails if `place` is invalid, or if the server is unreachable or rejects the connection. The
/// error names the server.
pub async fn connect(
    place: impl TryInto<Connector, Error: Into<Error>>,
) -> Result<tokio_postgres::Client, Error> {
    Ok(connector(place)?.connect().await?.into_client())
}

/// Creates or upgrades Awa's schema, connecting as [`connect`] does. Idempotent, and safe to call
/// from many processes at once.
///
/// # Errors
/// Fails if the server is unreachable or too old, if the schema is too new for this version of Awa,
/// or if the schema name is invalid.
pub async fn migrate(
    place: impl TryInto<Connector, Error: Into<Error>>,
    schema: &str,
) -> Result<Migrated, Error> {
    migrate_at(connector(place)?, schema).await
}

/// Boxed, so that callers' crates don't compile the migrator again.
fn migrate_at(connector: Connector, schema: &str) -> BoxFuture<'_, Result<Migrated, Error>> {
    let connector = connector.for_engine();
    Box::pin(async move { connector.with(async |client| migrate_on(client, schema).await).await })
}

/// Like [`migrate`], on an existing connection.
///
/// # Errors
/// See [`migrate`].
pub async fn migrate_on(
    client: &mut tokio_postgres::Client,
    schema: &str,
) -> Result<Migrated, Error> {
    let schema = SchemaName::new(schema)?;
    let migrated = awa_driver::migrate(client, &schema).await?;
    if !migrated.missing.is_empty() {
        tracing::warn!(
            schema = schema.as_str(),
            missing = migrated.missing.join(", "),
            "tables or sequences have been dropped, and a migration cannot recover their contents: restore the schema from a backup"
        );
    }
    sequences::report_behind(client, &Sql::new(schema)).await;
    Ok(migrated)
}

/// Drops an installation's schema and everything in it. Intended for tests and demos.
///
/// # Errors
/// Fails if the schema contains no installation, or on a database error.
pub async fn drop_installation(
    place: impl TryInto<Connector, Error: Into<Error>>,
    schema: &SchemaName,
) -> Result<(), Error> {
    connector(place)?.with(async |client| awa_driver::drop_installation(client, schema).await).await
}

/// Lists the schemas whose names start with `prefix` and that contain an installation of any
/// version. Schemas whose names are no longer valid are omitted; rename and then migrate them.
///
/// # Errors
/// Fails on a database error.
pub async fn installations(
    place: impl TryInto<Connector, Error: Into<Error>>,
    prefix: &str,
) -> Result<Vec<SchemaName>, Error> {
    let find = async |client: &mut tokio_postgres::Client| {
        let found = client.query_typed(Sql::installations(), &[(&prefix, Type::TEXT)]).await;
        found.map_err(|e| Error::postgres("look for installations", e))
    };
    let found = connector(place)?.with(find).await?;
    Ok(found.iter().filter_map(|row| SchemaName::new(row.get(0)).ok()).collect())
}

/// Takes an advisory lock on the name `schema`, which need not exist yet. Returns `None` if another
/// session holds the lock.
///
/// The lock does not restrict use of the installation. It is released when the returned value is
/// dropped or the process exits, so it shows that its holder is alive.
///
/// # Errors
/// Fails on a database error, or behind a transaction pooler, which cannot hold session locks.
pub async fn lock_schema_name(
    place: impl TryInto<Connector, Error: Into<Error>>,
    schema: &SchemaName,
) -> Result<Option<SchemaLock>, Error> {
    let connector = connector(place)?;
    SchemaLock::try_acquire(&connector, &Sql::new(schema.clone())).await
}
