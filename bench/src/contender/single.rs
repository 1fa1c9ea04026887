//! Producers of one job at a time, which can have a unique key or a delay.

use std::time::Duration;

use anyhow::Result;
use awa::tokio_postgres::types::ToSql;
use awa::tokio_postgres::{self, Statement};
use awa::{Client, Job, Prepared, Until};
use awa_lab::pool::Pool;
use awa_sqlx::Sqlx;
use sqlx::{Connection as _, PgConnection};

use crate::contender::{Contender, KIND, Ours, Plain, SCHEMA, queue_name};
use crate::lab::{Place, connect, uri};

const INSTALL_KEYS: &str = include_str!("../../sql/plain/install_keys.sql");
const IMMEDIATE: &str = include_str!("../../sql/plain/enqueue_one.sql");
const KEYED: &str = include_str!("../../sql/plain/enqueue_keyed.sql");
const SCHEDULED: &str = include_str!("../../sql/plain/enqueue_scheduled.sql");
const SQL_IMMEDIATE: &str = "select awa.enqueue($1, $2, $3::text::jsonb)";
const SQL_KEYED: &str = "select job_id from awa.enqueue_job($1, $2, $3::text::jsonb, key => $4)";
const SQL_SCHEDULED: &str =
    "select awa.enqueue($1, $2, $3::text::jsonb, run_at => now() + make_interval(secs => $4))";
const DELAY: Duration = Duration::from_secs(3_600);

/// The options of each job.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    Immediate,
    /// A new unique key, held until the job is done.
    Keyed,
    /// Due in an hour.
    Scheduled,
}

/// Who enqueues.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Via {
    Awa,
    /// Awa, with a [`Prepared`] for the caller's connection.
    AwaPrepared,
    /// Awa, with the client and the caller on sqlx.
    AwaSqlx,
    /// Awa's SQL functions, in a prepared statement.
    AwaSql,
    Plain,
}

impl Via {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Awa => Ours::NAME,
            Self::AwaPrepared => "awa, Prepared",
            Self::AwaSqlx => "awa, sqlx",
            Self::AwaSql => "awa, from SQL",
            Self::Plain => Plain::NAME,
        }
    }

    pub(crate) async fn install(self, place: &Place, shape: Shape) -> Result<()> {
        if self != Self::Plain {
            return Ours::install(place, 1).await.map(drop);
        }
        Plain::install(place, 1).await?;
        if shape == Shape::Keyed {
            place.sql.batch_execute(INSTALL_KEYS).await?;
        }
        Ok(())
    }
}

pub(crate) struct SingleProducer {
    shape: Shape,
    caller: Caller,
}

/// The caller's connection, and what it enqueues with.
enum Caller {
    Library(Client, tokio_postgres::Client, Option<Prepared>),
    Sqlx(Client, Box<PgConnection>),
    Sql(tokio_postgres::Client, Statement),
}

impl Caller {
    async fn sql(
        url: &str,
        shape: Shape,
        [immediate, keyed, scheduled]: [&str; 3],
    ) -> Result<Self> {
        let sql = connect(url).await?;
        let text = match shape {
            Shape::Immediate => immediate,
            Shape::Keyed => keyed,
            Shape::Scheduled => scheduled,
        };
        let insert = sql.prepare(text).await?;
        Ok(Self::Sql(sql, insert))
    }

    async fn sqlx(url: &str, client: Client) -> Result<Self> {
        let mut connection = PgConnection::connect(&uri(url)?).await?;
        // Awa uses a connection's statement cache once the application does.
        sqlx::query("select 1").execute(&mut connection).await?;
        Ok(Self::Sqlx(client, Box::new(connection)))
    }
}

impl SingleProducer {
    /// Creates a producer for each task. Awa's share one client.
    pub(crate) async fn connect(
        url: &str,
        via: Via,
        shape: Shape,
        tasks: u64,
    ) -> Result<Vec<Self>> {
        let client = match via {
            Via::Awa | Via::AwaPrepared => Some(Client::connect(url, SCHEMA).await?),
            Via::AwaSqlx => Some(Pool::Sqlx.connect(url).await?),
            Via::AwaSql | Via::Plain => None,
        };
        let mut producers = Vec::new();
        for _ in 0..tasks {
            let caller = match (client.clone(), via) {
                (Some(client), Via::AwaSqlx) => Caller::sqlx(url, client).await?,
                (Some(client), _) => {
                    let prepared = (via == Via::AwaPrepared).then(Prepared::default);
                    Caller::Library(client, connect(url).await?, prepared)
                }
                (None, Via::AwaSql) => {
                    Caller::sql(url, shape, [SQL_IMMEDIATE, SQL_KEYED, SQL_SCHEDULED]).await?
                }
                (None, _) => Caller::sql(url, shape, [IMMEDIATE, KEYED, SCHEDULED]).await?,
            };
            producers.push(Self { shape, caller });
        }
        Ok(producers)
    }

    /// Enqueues a job, alone or between the caller's BEGIN and COMMIT. `number` makes its key unique.
    pub(crate) async fn enqueue(&mut self, number: u64, args: String, within: bool) -> Result<()> {
        let (shape, queue, key) = (self.shape, queue_name(0), format!("order-{number}"));
        let job = |args: String| {
            let job = Job::from_json(KIND, args).queue(&queue);
            match shape {
                Shape::Immediate => job,
                Shape::Keyed => job.key(&key).unique(Until::Done),
                Shape::Scheduled => job.run_in(DELAY),
            }
        };
        match &mut self.caller {
            Caller::Library(client, ..) | Caller::Sqlx(client, _) if !within => {
                client.enqueue(job(args)).await?;
            }
            Caller::Library(client, sql, prepared) => {
                let (enqueue, transaction) = (client.enqueue(job(args)), sql.transaction().await?);
                match prepared {
                    Some(prepared) => enqueue.tx(prepared.on(&transaction)).await?,
                    None => enqueue.tx(&transaction).await?,
                };
                transaction.commit().await?;
            }
            Caller::Sqlx(client, connection) => {
                let mut transaction = connection.begin().await?;
                client.enqueue(job(args)).tx(Sqlx(&mut *transaction)).await?;
                transaction.commit().await?;
            }
            Caller::Sql(sql, insert) => {
                let seconds = DELAY.as_secs_f64();
                let values: &[&(dyn ToSql + Sync)] = match shape {
                    Shape::Immediate => &[&queue, &KIND, &args],
                    Shape::Keyed => &[&queue, &KIND, &args, &key],
                    Shape::Scheduled => &[&queue, &KIND, &args, &seconds],
                };
                if !within {
                    sql.query_opt(&*insert, values).await?;
                    return Ok(());
                }
                let transaction = sql.transaction().await?;
                transaction.query_one(&*insert, values).await?;
                transaction.commit().await?;
            }
        }
        Ok(())
    }
}
