//! Producers of one job at a time, which can have a unique key or a delay.

use std::time::Duration;

use anyhow::Result;
use awa::tokio_postgres::types::ToSql;
use awa::tokio_postgres::{self, Statement};
use awa::{Client, Job, Prepared, Until};

use crate::contender::{Contender, KIND, Ours, Plain, SCHEMA, queue_name};
use crate::lab::{Place, connect};

const INSTALL_KEYS: &str = include_str!("../../sql/plain/install_keys.sql");
const IMMEDIATE: &str = include_str!("../../sql/plain/enqueue_one.sql");
const KEYED: &str = include_str!("../../sql/plain/enqueue_keyed.sql");
const SCHEDULED: &str = include_str!("../../sql/plain/enqueue_scheduled.sql");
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
    Plain,
}

impl Via {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Awa => Ours::NAME,
            Self::AwaPrepared => "awa, Prepared",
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
    /// The caller's connection.
    sql: tokio_postgres::Client,
    library: Library,
}

enum Library {
    Awa(Client, Option<Prepared>),
    Plain(Statement),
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
            Via::Plain => None,
        };
        let mut producers = Vec::new();
        for _ in 0..tasks {
            let sql = connect(url).await?;
            let library = match (&client, shape) {
                (None, Shape::Immediate) => Library::Plain(sql.prepare(IMMEDIATE).await?),
                (None, Shape::Keyed) => Library::Plain(sql.prepare(KEYED).await?),
                (None, Shape::Scheduled) => Library::Plain(sql.prepare(SCHEDULED).await?),
                (Some(client), _) => {
                    Library::Awa(client.clone(), (via == Via::AwaPrepared).then(Prepared::default))
                }
            };
            producers.push(Self { shape, sql, library });
        }
        Ok(producers)
    }

    /// Enqueues a job, alone or between the caller's BEGIN and COMMIT. `number` makes its key unique.
    pub(crate) async fn enqueue(&mut self, number: u64, args: String, within: bool) -> Result<()> {
        let (queue, key) = (queue_name(0), format!("order-{number}"));
        match &mut self.library {
            Library::Awa(client, prepared) => {
                let job = Job::from_json(KIND, args).queue(&queue);
                let enqueue = client.enqueue(match self.shape {
                    Shape::Immediate => job,
                    Shape::Keyed => job.key(&key).unique(Until::Done),
                    Shape::Scheduled => job.run_in(DELAY),
                });
                if !within {
                    enqueue.await?;
                    return Ok(());
                }
                let transaction = self.sql.transaction().await?;
                match prepared {
                    Some(prepared) => enqueue.tx(prepared.on(&transaction)).await?,
                    None => enqueue.tx(&transaction).await?,
                };
                transaction.commit().await?;
            }
            Library::Plain(insert) => {
                let seconds = DELAY.as_secs_f64();
                let values: &[&(dyn ToSql + Sync)] = match self.shape {
                    Shape::Immediate => &[&queue, &KIND, &args],
                    Shape::Keyed => &[&queue, &KIND, &args, &key],
                    Shape::Scheduled => &[&queue, &KIND, &args, &seconds],
                };
                if !within {
                    self.sql.query_opt(&*insert, values).await?;
                    return Ok(());
                }
                let transaction = self.sql.transaction().await?;
                transaction.query_one(&*insert, values).await?;
                transaction.commit().await?;
            }
        }
        Ok(())
    }
}
