//! A driver that runs Awa on a deadpool-postgres pool, using only public items of `awa`.
//!
//! `docs/internals/drivers.md` explains the interface.

mod listener;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use awa::engine::{
    BoxFuture, ClientError, Connection, Driver, Flush, Flushed, Need, Sql, Subscription, TextRow,
};
use awa::tokio_postgres::Config;
use awa::{Error, Prepared};
use deadpool::managed::Manager as _;
use deadpool_postgres::{ClientWrapper, Object, Pool, PoolError, StatementCache};

/// A driver for `awa::Client::with_driver`.
pub struct Deadpool {
    pool: Pool,
    listens_at: Option<Config>,
    /// Awa's prepared statements for each idle connection. Deadpool has no place for them, so they
    /// are keyed by the connection's own statement cache, which lives as long as it does.
    prepared: Mutex<Vec<(Weak<StatementCache>, Prepared)>>,
}

impl Deadpool {
    /// Borrows connections from `pool`. Workers find new jobs by polling.
    pub fn new(pool: Pool) -> Self {
        Self { pool, listens_at: None, prepared: Mutex::default() }
    }

    /// Makes workers `LISTEN`, without TLS. This needs a configuration of its own, because
    /// deadpool's connections drop notifications.
    pub fn listening_at(self, config: Config) -> Self {
        Self { listens_at: Some(config), ..self }
    }

    fn prepared(&self) -> MutexGuard<'_, Vec<(Weak<StatementCache>, Prepared)>> {
        self.prepared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take_prepared(&self, client: &ClientWrapper) -> Prepared {
        let (mut all, key) = (self.prepared(), Arc::downgrade(&client.statement_cache));
        all.retain(|(connection, _)| connection.strong_count() > 0);
        let found = all.iter().position(|(connection, _)| connection.ptr_eq(&key));
        found.map(|at| all.swap_remove(at).1).unwrap_or_default()
    }
}

impl Driver for Deadpool {
    fn acquire(&self, _: Need) -> BoxFuture<'_, Result<Box<dyn Connection + '_>, Error>> {
        Box::pin(async move {
            let object = self.pool.get().await.map_err(|error| {
                let cause = match error {
                    PoolError::Backend(error) => error.into(),
                    PoolError::Timeout(_) | PoolError::Closed => {
                        ClientError::of_client(true, error)
                    }
                    error => ClientError::of_client(false, error),
                };
                Error::postgres("acquire a connection from the pool", cause)
            })?;
            let prepared = self.take_prepared(&object);
            Ok(Box::new(Held { owner: Owner::Pool(object, self), prepared }) as _)
        })
    }

    /// Uses the pool's manager, which does not run the pool's `post_create` hooks.
    fn connect(&self, _: Duration) -> BoxFuture<'_, Result<Box<dyn Connection>, Error>> {
        Box::pin(async {
            // Otherwise a worker would take a closed pool for an exhausted pool, and bypass it.
            if self.pool.is_closed() {
                let closed = ClientError::of_client(true, PoolError::Closed);
                return Err(Error::postgres("connect", closed));
            }
            let client = connected(self.pool.manager().create()).await?;
            let owner = Owner::Dedicated(client);
            Ok(Box::new(Held { owner, prepared: Prepared::default() }) as _)
        })
    }

    fn listen<'a>(
        &'a self,
        sql: &'a Sql,
    ) -> BoxFuture<'a, Result<Option<Box<dyn Subscription>>, Error>> {
        Box::pin(async {
            let Some(config) = &self.listens_at else { return Ok(None) };
            Ok(Some(Box::new(listener::Listener::start(config, sql).await?) as _))
        })
    }
}

/// Awa limits the time of queries, but connecting is the driver's responsibility.
async fn connected<T>(
    connect: impl Future<Output = Result<T, awa::tokio_postgres::Error>>,
) -> Result<T, Error> {
    let limit = Duration::from_secs(5);
    let connected = tokio::time::timeout(limit, connect).await;
    let connected = connected.map_err(|_| Error::overdue("connect", limit))?;
    connected.map_err(|error| Error::postgres("connect", error))
}

struct Held<'a> {
    owner: Owner<'a>,
    prepared: Prepared,
}

enum Owner<'a> {
    Pool(Object, &'a Deadpool),
    Dedicated(ClientWrapper),
    Closed,
}

impl Owner<'_> {
    fn client(&self) -> Result<&ClientWrapper, ClientError> {
        match self {
            Self::Pool(object, _) => Ok(object),
            Self::Dedicated(client) => Ok(client),
            Self::Closed => Err(ClientError::of_client(true, "the connection was discarded")),
        }
    }
}

impl Connection for Held<'_> {
    fn flush<'a>(&'a mut self, flush: Flush<'a>) -> BoxFuture<'a, Result<Flushed, Error>> {
        Box::pin(async move {
            let client = self.owner.client().map_err(|error| Error::postgres("flush", error))?;
            flush.send(self.prepared.on(&**client)).await
        })
    }

    fn query<'a>(
        &'a mut self,
        script: &'a str,
    ) -> BoxFuture<'a, Result<Vec<TextRow>, ClientError>> {
        Box::pin(async { Ok(TextRow::all(self.owner.client()?.simple_query(script).await?)) })
    }

    fn discard(&mut self) {
        if let Owner::Pool(object, _) = std::mem::replace(&mut self.owner, Owner::Closed) {
            drop(Object::take(object));
        }
    }

    fn is_reusable(&self) -> bool {
        self.owner.client().is_ok_and(|client| !client.is_closed())
    }
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        if let Owner::Pool(object, driver) = &self.owner {
            let key = Arc::downgrade(&object.statement_cache);
            driver.prepared().push((key, std::mem::take(&mut self.prepared)));
        }
    }
}
