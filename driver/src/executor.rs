//! Sends statements over a PostgreSQL client. Over tokio-postgres all of a flush are sent before the
//! first answer is read.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;

use awa_connect::response::{Response, simple_query};
use awa_sqlgen::{Answer, Mode, Row, Statement};
use bytes::{Bytes, BytesMut};
use futures_util::SinkExt as _;
use futures_util::future::join;
use tokio_postgres::types::{FromSql, IsNull, ToSql, Type, to_sql_checked};
use tokio_postgres::{Client, GenericClient, ToStatement};

use crate::error::ClientError;
use crate::interface::{Connection, TextRow};

/// Bytes of a COPY's data that are sent as one message.
const COPY_BYTES: usize = 1 << 20;

/// A connection, transaction or savepoint that can execute statements. Implementing this trait is
/// all that a PostgreSQL client library needs in order to run Awa's operations.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a transaction that Awa can use",
    note = "pass `&transaction` of tokio-postgres, `&*transaction` of deadpool-postgres, or `awa_sqlx::Sqlx(&mut *transaction)` of sqlx"
)]
pub trait Executor: Send {
    /// A result row.
    type Row: Row + Send;

    /// Executes `statements` in order and returns their results, stopping at the first error. A
    /// client that pipelines statements needs only one round trip.
    fn execute(
        &mut self,
        statements: Vec<Statement>,
    ) -> impl Future<Output = Answers<Self::Row>> + Send;

    /// Whether [`Mode::Bind`] statements are prepared once per connection. If not, an enqueue calls
    /// a function, whose plan the server caches.
    fn prepares(&self) -> bool {
        true
    }

    /// Whether `statement` needs an explicit transaction even by itself, because it takes several
    /// round trips that a transaction pooler could send to different backends.
    fn needs_transaction(&self, _statement: &Statement) -> bool {
        false
    }

    /// Whether [`Executor::execute`] sends all statements before it awaits the first result. If not, frequent
    /// transactions are combined into one statement, and [`Executor::send_script`] must be implemented.
    fn pipelines(&self) -> bool {
        true
    }

    /// Sends `script`, which may have several statements and may commit, as one simple query. Returns all their rows.
    /// Only called on an executor that does not [pipeline](Executor::pipelines).
    fn send_script(
        &mut self,
        _script: &str,
    ) -> impl Future<Output = Result<Vec<TextRow>, ClientError>> + Send {
        async {
            Err(ClientError::of_client(
                false,
                "an executor that does not pipeline must implement send_script",
            ))
        }
    }

    /// The connection of a transaction in a model of the database, which runs steps instead of SQL.
    fn as_model(&mut self) -> Option<&mut dyn Connection> {
        None
    }
}

impl<E: Executor> Executor for &mut E {
    type Row = E::Row;

    fn execute(
        &mut self,
        statements: Vec<Statement>,
    ) -> impl Future<Output = Answers<Self::Row>> + Send {
        (**self).execute(statements)
    }

    fn prepares(&self) -> bool {
        (**self).prepares()
    }

    fn needs_transaction(&self, statement: &Statement) -> bool {
        (**self).needs_transaction(statement)
    }

    fn pipelines(&self) -> bool {
        (**self).pipelines()
    }

    fn send_script(
        &mut self,
        script: &str,
    ) -> impl Future<Output = Result<Vec<TextRow>, ClientError>> + Send {
        (**self).send_script(script)
    }

    fn as_model(&mut self) -> Option<&mut dyn Connection> {
        (**self).as_model()
    }
}

/// The answers to statements that were sent together.
#[derive(Debug)]
pub struct Answers<R> {
    /// The answers up to the first error.
    pub given: Vec<Answer<R>>,
    /// The number of the statement that failed, from 0, and the reason.
    pub failed: Option<(usize, ClientError)>,
}

impl<R> Answers<R> {
    fn add<E: Into<ClientError>>(&mut self, answer: Result<Answer<R>, E>) {
        match answer {
            Ok(answer) if self.failed.is_none() => self.given.push(answer),
            Err(error) if self.failed.is_none() => {
                self.failed = Some((self.given.len(), error.into()));
            }
            // PostgreSQL ignores what follows an error.
            Ok(_) | Err(_) => {}
        }
    }
}

/// Executes statements in a caller's transaction of tokio-postgres. They have no names, so that
/// a transaction pooler may stand before the server.
impl<C: GenericClient + Sync> Executor for &C {
    type Row = PostgresRow;

    async fn execute(&mut self, statements: Vec<Statement>) -> Answers<PostgresRow> {
        Pipeline { client: *self, named: None }.execute(statements).await
    }

    fn prepares(&self) -> bool {
        false
    }
}

/// A cache of Awa's prepared statements for one tokio-postgres connection. Keep one with each
/// connection, so that an enqueue is parsed and planned once per connection instead of once per
/// transaction.
#[derive(Default)]
pub struct Prepared(BTreeMap<Arc<str>, tokio_postgres::Statement>);

impl Prepared {
    /// Pairs the cache with a transaction on its connection, as in
    /// `client.enqueue_many(jobs).tx(prepared.on(&transaction))`. This does not work behind a
    /// transaction pooler.
    pub fn on<'a, C: GenericClient + Sync>(&'a mut self, transaction: &'a C) -> impl Executor + 'a {
        Pipeline { client: transaction, named: Some(self) }
    }
}

impl fmt::Debug for Prepared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Prepared").field("statements", &self.0.len()).finish()
    }
}

/// Sends all statements before it reads the first answer.
pub(crate) struct Pipeline<'a, C> {
    pub(crate) client: &'a C,
    /// Statements are prepared by name, and planned once, except for those that must be planned each
    /// time. `None`: no statement has a name.
    pub(crate) named: Option<&'a mut Prepared>,
}

impl<C: GenericClient + Sync> Executor for Pipeline<'_, C> {
    type Row = PostgresRow;

    async fn execute(&mut self, statements: Vec<Statement>) -> Answers<PostgresRow> {
        let mut answers = Answers { given: Vec::with_capacity(statements.len()), failed: None };
        if let Some(named) = self.named.as_deref_mut() {
            prepare(self.client, named, &statements, &mut answers).await;
        }
        let named = self.named.as_deref();
        // A COPY that isn't prepared yet is sent only once it is: later statements must wait for it.
        let is_late = |s: &Statement| named.is_none() && matches!(s.mode, Mode::CopyIn(_));
        let mut unsent = statements.len() - answers.given.len();
        for piece in statements[answers.given.len()..].split_inclusive(is_late) {
            if answers.failed.is_some() {
                break;
            }
            if !self.client.client().is_closed() {
                unsent -= piece.len();
            }
            let sent =
                piece.iter().map(|s| -> Sent<'_, _> { Box::pin(send(self.client, named, s)) });
            for answer in in_order(sent.collect()).await {
                answers.add(answer);
            }
        }
        if let Some((_, error)) = answers.failed.as_mut().filter(|_| unsent > 0) {
            error.set_before_commit();
        }
        answers
    }
}

/// A request that is sent when it is first polled.
type Sent<'a, T> = Pin<Box<dyn Future<Output = Result<T, tokio_postgres::Error>> + Send + 'a>>;

/// Prepares those of `statements` that are new, in one round trip. PostgreSQL resolves names when it
/// parses a statement, so a script that comes first is sent before: it sets the search path (H85).
async fn prepare<C: GenericClient + Sync>(
    client: &C,
    named: &mut Prepared,
    statements: &[Statement],
    answers: &mut Answers<PostgresRow>,
) {
    let types = |statement: &Statement| -> Option<Vec<Type>> {
        match &statement.mode {
            Mode::Bind(values) => Some(values.iter().map(|(ty, _)| ty.clone()).collect()),
            Mode::CopyIn(_) => Some(Vec::new()),
            Mode::PlanAndBind(_) | Mode::Script => None,
        }
    };
    let new = statements.iter().enumerate().filter(|(_, s)| !named.0.contains_key(&s.sql));
    let new: Vec<_> = new.filter_map(|(at, s)| Some((at, &s.sql, types(s)?))).collect();
    if new.is_empty() {
        return;
    }
    let first = statements.first().filter(|s| matches!(s.mode, Mode::Script));
    let first = first.map(|s| -> Sent<'_, _> { Box::pin(send(client, None, s)) });
    let parsed = new
        .iter()
        .map(|(_, sql, types)| -> Sent<'_, _> { Box::pin(client.prepare_typed(sql, types)) });
    let (first, parsed) =
        join(in_order(first.into_iter().collect()), in_order(parsed.collect())).await;
    for answer in first {
        answers.add(answer);
    }
    for ((at, sql, _), parsed) in new.into_iter().zip(parsed) {
        match parsed {
            Ok(statement) => drop(named.0.insert(Arc::clone(sql), statement)),
            Err(error) if answers.failed.is_none() => answers.failed = Some((at, error.into())),
            Err(_) => {}
        }
    }
}

async fn send<C: GenericClient + Sync>(
    client: &C,
    named: Option<&Prepared>,
    statement: &Statement,
) -> Result<Answer<PostgresRow>, tokio_postgres::Error> {
    let (sql, prepared) = (&*statement.sql, named.and_then(|named| named.0.get(&statement.sql)));
    let rows = match (&statement.mode, prepared) {
        (Mode::Script, _) => return simple_query(client.client(), sql).await.map(|_| Answer::Done),
        (Mode::CopyIn(data), Some(copy)) => return copy_in(client.client(), copy, data).await,
        (Mode::CopyIn(data), None) => return copy_in(client.client(), sql, data).await,
        (Mode::Bind(values) | Mode::PlanAndBind(values), Some(prepared)) => {
            let values: Vec<_> = values.iter().map(|(_, value)| Raw(value)).collect();
            client.client().query_raw(prepared, values).await?
        }
        (Mode::Bind(values) | Mode::PlanAndBind(values), None) => {
            let typed: Vec<_> = values.iter().map(|(ty, value)| (Raw(value), ty.clone())).collect();
            client.client().query_typed_raw(sql, typed).await?
        }
    };
    let rows = Response::read(rows).await.into_result()?;
    Ok(Answer::Rows(rows.into_iter().map(PostgresRow).collect()))
}

async fn copy_in(
    client: &Client,
    statement: &(impl ToStatement + ?Sized),
    data: &Bytes,
) -> Result<Answer<PostgresRow>, tokio_postgres::Error> {
    let (mut sink, mut data) = (Box::pin(client.copy_in(statement).await?), data.clone());
    // Split, because a message must be smaller than 1 GiB, and a call's jobs may be larger.
    while !data.is_empty() {
        sink.send(data.split_to(data.len().min(COPY_BYTES))).await?;
    }
    sink.as_mut().finish().await.map(Answer::Copied)
}

/// Polls all futures in order until all are done. tokio-postgres sends a statement when its future
/// is first polled, so this keeps the statements of a flush in order.
async fn in_order<T>(mut futures: Vec<Sent<'_, T>>) -> Vec<Result<T, tokio_postgres::Error>> {
    let mut done: Vec<Option<_>> = futures.iter().map(|_| None).collect();
    std::future::poll_fn(|context| {
        let mut waiting = false;
        for (future, slot) in futures.iter_mut().zip(&mut done) {
            if slot.is_none() {
                match future.as_mut().poll(context) {
                    Poll::Ready(value) => *slot = Some(value),
                    Poll::Pending => waiting = true,
                }
            }
        }
        if waiting { Poll::Pending } else { Poll::Ready(()) }
    })
    .await;
    done.into_iter().flatten().collect()
}

/// Bytes as they are, both ways; `None` is NULL.
#[derive(Debug)]
struct Raw<'a>(Option<&'a [u8]>);

impl ToSql for Raw<'_> {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, Box<dyn Error + Sync + Send>> {
        let Some(bytes) = self.0 else { return Ok(IsNull::Yes) };
        out.extend_from_slice(bytes);
        Ok(IsNull::No)
    }
    fn accepts(_: &Type) -> bool {
        true
    }
    to_sql_checked!();
}

impl<'a> FromSql<'a> for Raw<'a> {
    fn from_sql(_: &Type, raw: &'a [u8]) -> Result<Self, Box<dyn Error + Sync + Send>> {
        Ok(Self(Some(raw)))
    }
    fn from_sql_null(_: &Type) -> Result<Self, Box<dyn Error + Sync + Send>> {
        Ok(Self(None))
    }
    fn accepts(_: &Type) -> bool {
        true
    }
}

/// A row of tokio-postgres.
#[derive(Debug)]
pub struct PostgresRow(tokio_postgres::Row);

impl Row for PostgresRow {
    fn place(&self, name: &str) -> Option<usize> {
        self.0.columns().iter().position(|column| column.name() == name)
    }

    fn raw(&self, place: usize) -> Result<(Type, Option<&[u8]>), Box<dyn Error + Sync + Send>> {
        let Raw(bytes) = self.0.try_get(place)?;
        Ok((self.0.columns()[place].type_().clone(), bytes))
    }
}
