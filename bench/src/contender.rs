//! Contenders to compare: Awa, a plain table, and the floor, behind traits of the few calls that each has.

mod clocked;
mod floor;
mod ours;
mod peer;
mod plain;
mod single;
mod task;

use std::future::Future;

use anyhow::Result;

pub(crate) use awa_lab::jobs::{ERROR, KIND, SCHEMA, args, lane, queue_name};
pub(crate) use awa_lab::pool::Pool;
pub(crate) use clocked::Clocked;
pub(crate) use floor::Floor;
pub(crate) use ours::{Ours, failure};
pub(crate) use peer::{Peer, PeerProducer, RIVER};
pub(crate) use plain::{NOTIFYING_ENQUEUE, Notifying, Plain, PlainWorker};
pub(crate) use single::{Shape, SingleProducer, Via};
pub(crate) use task::{Task, TaskProducer};

use crate::lab::Place;
use crate::route::Link;

/// The queue that worker processes run.
#[derive(Clone, Copy)]
pub(crate) enum System<'a> {
    Awa,
    Plain,
    Peer(&'a Peer),
}

impl System<'_> {
    /// Its connection string. Awa uses prepared statements if the link's pooler supports them.
    pub(crate) fn url(self, link: &Link) -> String {
        match self {
            Self::Awa if link.tracks_statements() => {
                format!("{} prepared_statements=true", link.url)
            }
            Self::Awa | Self::Plain | Self::Peer(_) => link.url.clone(),
        }
    }
}

/// One way to keep a queue in PostgreSQL.
pub(crate) trait Contender: Clone + Send + Sync + Sized + 'static {
    /// Its name in tables and charts.
    const NAME: &'static str;
    /// Jobs that a claim returned.
    type Taken: Send + 'static;
    /// Enqueues jobs.
    type Producer: Producer;
    /// Claims jobs.
    type Claimer: Claimer<Self::Taken>;
    /// Completes jobs.
    type Completer: Completer<Self::Taken>;

    /// Creates the contender's tables and `queues` queues.
    fn install(place: &Place, queues: usize) -> impl Future<Output = Result<Self>> + Send;
    /// Does the maintenance that an owner would do after a bulk load. Awa needs none.
    fn settle(place: &Place) -> impl Future<Output = Result<()>> + Send;
    /// One more producer.
    fn producer(&self) -> impl Future<Output = Result<Self::Producer>> + Send;
    /// Makes `count` producers: each a process of its own, or all of one process, sharing what a
    /// service would share.
    fn producers(
        &self,
        count: usize,
        one_process: bool,
    ) -> impl Future<Output = Result<Vec<Self::Producer>>> + Send;
    /// A claimer for each queue; all share one connection, as in a worker.
    fn claimers(&self, queues: usize) -> impl Future<Output = Result<Vec<Self::Claimer>>> + Send;
    /// One more completer.
    fn completer(&self) -> impl Future<Output = Result<Self::Completer>> + Send;
}

/// Appends jobs: each call is a transaction.
pub(crate) trait Producer: Send + 'static {
    /// Appends jobs with these args to a queue.
    fn enqueue(
        &mut self,
        queue: usize,
        args: Vec<String>,
    ) -> impl Future<Output = Result<()>> + Send;
    /// Appends jobs with these args by COPY.
    fn copy(&mut self, queue: usize, args: Vec<String>) -> impl Future<Output = Result<()>> + Send;
    /// Appends jobs with these args in a transaction that the producer begins and commits itself.
    fn within(
        &mut self,
        queue: usize,
        args: Vec<String>,
    ) -> impl Future<Output = Result<()>> + Send;
}

/// Claims jobs of one queue: each call is a transaction.
pub(crate) trait Claimer<Taken>: Send + 'static {
    /// Up to `limit` jobs with their args; `None` if there are none.
    fn claim(
        &mut self,
        limit: usize,
    ) -> impl Future<Output = Result<Option<(Taken, usize)>>> + Send;
}

/// Completes claimed jobs: each call is a transaction.
pub(crate) trait Completer<Taken>: Send + 'static {
    /// Completes all jobs of a claim.
    fn complete(&mut self, taken: Taken) -> impl Future<Output = Result<()>> + Send;
}

/// Makes a connection for each producer, for contenders that share nothing else within a process.
async fn apart<C: Contender>(contender: &C, count: usize) -> Result<Vec<C::Producer>> {
    let mut producers = Vec::new();
    for _ in 0..count {
        producers.push(contender.producer().await?);
    }
    Ok(producers)
}
