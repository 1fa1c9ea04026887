//! Carries statements and answers as bytes over each supported version of `sqlx`.

/// Defines the adapter for one version of `sqlx`; `$text` makes a statement's text acceptable to it.
macro_rules! adapter {
    ($module:ident, $core:ident, $postgres:ident, |$sql:ident| $text:expr) => {
        pub(crate) mod $module {
            use std::error::Error as StdError;

            use awa_driver::tokio_postgres::{error::SqlState, types::Type};
            use awa_driver::{
                Answer, Answers, Begin, Begun, ClientError, Error as AwaError, Executor, Mode, Row,
                ServerError, Sql, Statement, TextRow,
            };
            use $core::column::Column as _;
            use $core::connection::Connection as _;
            use $core::encode::{Encode, IsNull};
            use $core::executor::Executor as _;
            use $core::row::Row as _;
            use $core::transaction::Transaction;
            use $core::value::ValueRef as _;
            use $core::{Error, arguments::Arguments as _, query::query_with, raw_sql::raw_sql};
            use $postgres::PgSeverity;
            use $postgres::types::Oid;
            use $postgres::{
                PgArgumentBuffer, PgArguments, PgConnection, PgDatabaseError, PgPool, PgRow,
                PgTypeInfo, Postgres,
            };

            use crate::begin::$module::{on_connection, on_pool};
            use crate::probe::$module::{caches, hides_cancelled_wait, keeps_backend};
            use crate::standby::replicated;
            use crate::{Sqlx, SqlxRow, SqlxTransaction};

            type Cause = Box<dyn StdError + Send + Sync>;

            /// The type of a parameter, and its bytes; NULL has none.
            struct Encoded<'a>(Oid, Option<&'a [u8]>);

            impl $core::types::Type<Postgres> for Encoded<'_> {
                /// Never asked for, since `produces` answers.
                fn type_info() -> PgTypeInfo {
                    PgTypeInfo::with_oid(Oid(0))
                }
            }

            impl<'q> Encode<'q, Postgres> for Encoded<'_> {
                fn encode_by_ref(&self, out: &mut PgArgumentBuffer) -> Result<IsNull, Cause> {
                    let Some(bytes) = self.1 else { return Ok(IsNull::Yes) };
                    out.extend_from_slice(bytes);
                    Ok(IsNull::No)
                }

                /// By OID: for a name, `sqlx` would ask the server.
                fn produces(&self) -> Option<PgTypeInfo> {
                    Some(PgTypeInfo::with_oid(self.0))
                }
            }

            impl Row for SqlxRow<PgRow> {
                fn place(&self, name: &str) -> Option<usize> {
                    self.0.columns().iter().position(|column| column.name() == name)
                }

                fn raw(&self, place: usize) -> Result<(Type, Option<&[u8]>), Cause> {
                    let value = self.0.try_get_raw(place)?;
                    let ty = value.type_info().oid().and_then(|oid| Type::from_oid(oid.0));
                    let bytes = if value.is_null() { None } else { Some(value.as_bytes()?) };
                    Ok((ty.ok_or("a column whose type is not built into PostgreSQL")?, bytes))
                }
            }

            /// Each statement costs a round trip, and one more unless it is cached.
            impl Executor for Sqlx<&mut PgConnection> {
                type Row = SqlxRow<PgRow>;

                async fn execute(&mut self, statements: Vec<Statement>) -> Answers<Self::Row> {
                    let may_commit = !self.0.is_in_transaction();
                    let mut sender =
                        Sender { connection: self.0, may_autocommit: true, may_commit };
                    sender.execute(statements).await
                }

                fn prepares(&self) -> bool {
                    caches(self.0)
                }

                fn needs_transaction(&self, statement: &Statement) -> bool {
                    is_unnamed(self.0, statement)
                }

                fn pipelines(&self) -> bool {
                    false
                }

                async fn send_script(&mut self, text: &str) -> Result<Vec<TextRow>, ClientError> {
                    text_rows(self.0, text).await
                }
            }

            pub(crate) struct Sender<'a> {
                pub(crate) connection: &'a mut PgConnection,
                /// Whether a statement that needs a transaction may arrive outside one.
                pub(crate) may_autocommit: bool,
                /// Whether the last statement may commit a change.
                pub(crate) may_commit: bool,
            }

            impl Sender<'_> {
                async fn send(
                    &mut self,
                    statement: Statement,
                ) -> Result<Answer<SqlxRow<PgRow>>, ClientError> {
                    let is_at_risk = self.may_autocommit && self.needs_transaction(&statement);
                    let is_at_risk = is_at_risk
                        && !keeps_backend(self.connection).await.map_err(client_error)?;
                    let needs_warnings = self.may_autocommit
                        && !matches!(statement.mode, Mode::Script)
                        && hides_cancelled_wait(self.connection).await.map_err(client_error)?;
                    if !is_at_risk && !needs_warnings {
                        return send(self.connection, statement).await.map_err(client_error);
                    }
                    let mut transaction =
                        on_connection(self.connection).await.map_err(client_error)?;
                    let answer = async {
                        if needs_warnings {
                            script(&mut transaction, Sql::show_warnings()).await?;
                        }
                        send(&mut transaction, statement).await
                    };
                    let answer = answer.await.map_err(client_error);
                    // After an error this rolls back. A drop would only queue the rollback, and
                    // keep the pooler's backend until the connection is next used.
                    let ended = transaction.commit().await.map_err(|e| client_error(e).of_commit());
                    answer.and_then(|answer| ended.map(|()| answer))
                }
            }

            impl Executor for Sender<'_> {
                type Row = SqlxRow<PgRow>;

                async fn execute(&mut self, statements: Vec<Statement>) -> Answers<Self::Row> {
                    let count = statements.len();
                    let mut given = Vec::with_capacity(count);
                    for (at, statement) in statements.into_iter().enumerate() {
                        let is_last = at + 1 == count;
                        let may_commit = self.may_commit && is_last;
                        let sent = self.send(statement);
                        let answer = if may_commit { replicated(sent).await } else { sent.await };
                        match answer {
                            Ok(answer) => given.push(answer),
                            Err(mut error) => {
                                if !is_last {
                                    error.set_before_commit();
                                }
                                return Answers { given, failed: Some((at, error)) };
                            }
                        }
                    }
                    Answers { given, failed: None }
                }

                fn needs_transaction(&self, statement: &Statement) -> bool {
                    is_unnamed(self.connection, statement)
                }

                fn pipelines(&self) -> bool {
                    false
                }

                async fn send_script(&mut self, text: &str) -> Result<Vec<TextRow>, ClientError> {
                    text_rows(self.connection, text).await
                }
            }

            fn is_unnamed(connection: &PgConnection, statement: &Statement) -> bool {
                match statement.mode {
                    Mode::Bind(_) => !caches(connection),
                    Mode::PlanAndBind(_) => true,
                    Mode::Script | Mode::CopyIn(_) => false,
                }
            }

            impl<'a> Begin for Sqlx<&'a mut PgConnection> {
                type Transaction = SqlxTransaction<Transaction<'a, Postgres>>;

                async fn begin(self) -> Result<Self::Transaction, AwaError> {
                    begun(on_connection(self.0).await)
                }
            }

            impl Begin for Sqlx<&PgPool> {
                type Transaction = SqlxTransaction<Transaction<'static, Postgres>>;

                async fn begin(self) -> Result<Self::Transaction, AwaError> {
                    begun(on_pool(self.0).await)
                }
            }

            fn begun<T>(transaction: Result<T, Error>) -> Result<SqlxTransaction<T>, AwaError> {
                let failed = |error| AwaError::postgres("begin", client_error(error));
                transaction.map(SqlxTransaction).map_err(failed)
            }

            impl Begun for SqlxTransaction<Transaction<'_, Postgres>> {
                type Client = PgConnection;

                fn client(&self) -> &PgConnection {
                    &self.0
                }

                fn client_mut(&mut self) -> &mut PgConnection {
                    &mut self.0
                }

                fn executor(&mut self) -> impl Executor {
                    Sqlx(&mut *self.0)
                }

                async fn commit(self) -> Result<(), AwaError> {
                    let commit = async { self.0.commit().await.map_err(client_error) };
                    replicated(commit).await.map_err(AwaError::of_commit)
                }

                async fn rollback(self) -> Result<(), AwaError> {
                    let failed = |error| AwaError::postgres("rollback", client_error(error));
                    self.0.rollback().await.map_err(failed)
                }
            }

            async fn send(
                connection: &mut PgConnection,
                statement: Statement,
            ) -> Result<Answer<SqlxRow<PgRow>>, Error> {
                let $sql = &*statement.sql;
                let is_named = !is_unnamed(connection, &statement);
                let values = match &statement.mode {
                    Mode::Bind(values) | Mode::PlanAndBind(values) => values,
                    Mode::Script => return script(connection, $sql).await.map(|_| Answer::Done),
                    Mode::CopyIn(data) => {
                        let mut copy = connection.copy_in_raw($sql).await?;
                        copy.send(&data[..]).await?;
                        return copy.finish().await.map(Answer::Copied);
                    }
                };
                let mut arguments = PgArguments::default();
                for (ty, value) in values.iter() {
                    arguments.add(Encoded(Oid(ty.oid()), value)).map_err(Error::Encode)?;
                }
                // `sqlx` looks up even a non-persistent query in its cache, so the text must differ.
                let uncached = (!is_named).then(|| format!("{} ", $sql));
                let $sql = uncached.as_deref().unwrap_or($sql);
                let query = query_with::<Postgres, _>($text, arguments).persistent(is_named);
                let rows = connection.fetch_all(query).await?;
                Ok(Answer::Rows(rows.into_iter().map(SqlxRow).collect()))
            }

            /// Sends a simple query, whose rows are in text format.
            pub(crate) async fn script(
                connection: &mut PgConnection,
                $sql: &str,
            ) -> Result<Vec<PgRow>, Error> {
                connection.fetch_all(raw_sql($text)).await
            }

            /// Sends a simple query that may commit.
            pub(crate) async fn text_rows(
                connection: &mut PgConnection,
                text: &str,
            ) -> Result<Vec<TextRow>, ClientError> {
                let text_row = |row: &PgRow| -> Result<TextRow, Error> {
                    (0..row.len()).map(|column| row.try_get_unchecked(column)).collect()
                };
                let rows = async {
                    let rows = script(connection, text).await;
                    rows.and_then(|rows| rows.iter().map(text_row).collect()).map_err(client_error)
                };
                replicated(rows).await
            }

            pub(crate) fn client_error(error: Error) -> ClientError {
                let Some(server) = error.as_database_error() else {
                    let is_lost =
                        matches!(error, Error::Io(_) | Error::Tls(_) | Error::WorkerCrashed);
                    return ClientError::of_client(is_lost, error);
                };
                let server = server.downcast_ref::<PgDatabaseError>();
                let server = ServerError {
                    code: SqlState::from_code(server.code()),
                    ends_session: matches!(
                        server.severity(),
                        PgSeverity::Fatal | PgSeverity::Panic
                    ),
                    message: server.message().to_owned(),
                    table: server.table().map(str::to_owned),
                    column: server.column().map(str::to_owned),
                    constraint: server.constraint().map(str::to_owned),
                };
                ClientError::of_server(server, error)
            }
        }
    };
}

#[cfg(feature = "sqlx-0-8")]
adapter!(v0_8, sqlx_core_0_8, sqlx_postgres_0_8, |sql| sql);
#[cfg(feature = "sqlx-0-9")]
adapter!(v0_9, sqlx_core_0_9, sqlx_postgres_0_9, |sql| {
    sqlx_core_0_9::sql_str::AssertSqlSafe(sql.to_owned())
});
