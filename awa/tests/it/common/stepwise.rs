//! Drives an operation one statement at a time, so that a test can act between any two.

use std::collections::VecDeque;
use std::sync::Arc;

use awa::SchemaName;
use awa::tokio_postgres::Client;
use awa_core::ops::{Replay, Turn};
use awa_core::{Operation, Refusal, Reply, Step};
use awa_driver::{Embedded, Error, Sql};

use super::{Bench, connect_to, wait};

/// An operation under way in a transaction on a connection of its own.
pub struct Stepwise<O: Operation> {
    /// The connection: statements of the test's own run in its transaction.
    pub sql: Arc<Client>,
    pid: i32,
    embedded: Embedded,
    replay: Replay<O>,
    ahead: VecDeque<Step>,
    replies: Vec<Reply>,
    end: Option<End<Result<O::Outcome, Refusal>>>,
}

enum End<O> {
    Commit(O),
    Rollback(O),
}

impl<O: Operation + Clone> Stepwise<O> {
    /// Begins the transaction. Nothing of the operation has run yet.
    pub async fn begin(bench: &Bench, operation: O) -> Self {
        Self::on(Arc::new(connect_to(bench).await), bench, operation).await
    }

    /// Like [`Stepwise::begin`], on an existing connection, whose caches are warm.
    pub async fn on(sql: Arc<Client>, bench: &Bench, operation: O) -> Self {
        let pid = sql.query_one("select pg_backend_pid()", &[]).await.unwrap().get(0);
        // As the driver begins it (sqlgen/sql/session/Begin.sql).
        let begin = "begin isolation level read committed; set local jit = off; \
                     set local max_parallel_workers_per_gather = 0";
        sql.batch_execute(begin).await.unwrap();
        let embedded = Embedded::new(Sql::new(SchemaName::new(&bench.schema).unwrap()));
        let replay = Replay::new(operation);
        let (ahead, replies, end) = (VecDeque::new(), Vec::new(), None);
        let mut new = Self { sql, pid, embedded, replay, ahead, replies, end };
        let turn = new.replay.turn();
        new.take(turn);
        new
    }

    /// The process id of its server process.
    pub fn pid(&self) -> i32 {
        self.pid
    }

    /// The statement that comes next; `None`: only COMMIT or ROLLBACK is left.
    pub fn next(&self) -> Option<&Step> {
        self.ahead.front()
    }

    /// The statements that come before the operation is asked again.
    pub fn ahead(&self) -> impl Iterator<Item = &Step> {
        self.ahead.iter()
    }

    /// Runs the next statement.
    pub async fn step(&mut self) -> Result<(), Error> {
        let step = self.ahead.pop_front().expect("a statement is left");
        match self.embedded.run(&*self.sql, std::slice::from_ref(&step)).await {
            Ok(mut replies) => self.replies.append(&mut replies),
            Err(error) => {
                self.replies.push(Reply::Refused(error.as_refusal().ok_or(error)?));
                self.ahead.clear();
            }
        }
        if self.ahead.is_empty() {
            let replies = std::mem::take(&mut self.replies);
            let turn = self.replay.resume(replies);
            self.take(turn);
        }
        Ok(())
    }

    /// Runs up to the next statement of that name, which must come.
    pub async fn until(&mut self, name: &str) {
        while self.next().unwrap_or_else(|| panic!("no {name}")).name() != name {
            self.step().await.unwrap();
        }
    }

    /// Runs what is left, ends the transaction as the operation wants, and gives the outcome.
    pub async fn finish(&mut self) -> Result<Result<O::Outcome, Refusal>, Error> {
        while self.next().is_some() {
            self.step().await?;
        }
        let (how, outcome) = match self.end.take().expect("not finished before") {
            End::Commit(outcome) => ("commit", outcome),
            End::Rollback(outcome) => ("rollback", outcome),
        };
        self.sql.batch_execute(how).await.map_err(|e| Error::postgres(how, e))?;
        Ok(outcome)
    }

    fn take(&mut self, turn: Turn<Result<O::Outcome, Refusal>>) {
        match turn {
            Turn::Ask(steps) | Turn::Last(steps) => self.ahead = steps.into(),
            Turn::Commit(outcome) => self.end = Some(End::Commit(outcome)),
            Turn::Rollback(outcome) => self.end = Some(End::Rollback(outcome)),
            Turn::Bug(fault) => panic!("{fault}"),
        }
    }
}

/// Every row of every table of an installation.
pub type Picture = std::collections::BTreeMap<String, Vec<String>>;

impl Bench {
    /// Every row of every table, as text: two pictures that are equal show the same state.
    pub async fn picture(&self) -> Picture {
        let tables = "select relname::text from pg_class
             where relnamespace = to_regnamespace($1) and relkind in ('r', 'p') and not relispartition";
        let schema = format!("\"{}\"", self.schema);
        let mut picture = Picture::new();
        for table in self.sql.query(tables, &[&schema]).await.unwrap() {
            let table: String = table.get(0);
            let rows = format!("select to_jsonb(t)::text from S.{table} t order by 1");
            picture.insert(table, self.texts(&rows).await);
        }
        picture
    }

    /// The first column of a query, as texts.
    pub async fn texts(&self, query: &str) -> Vec<String> {
        let rows = self.sql.query(&self.spelled(query), &[]).await.unwrap();
        rows.iter().map(|row| row.get(0)).collect()
    }

    /// Waits until a session waits for `pid`.
    pub async fn blocked_by(&self, pid: i32) {
        let waits = format!(
            "select count(*) from pg_stat_activity where {pid} = any (pg_blocking_pids(pid))"
        );
        self.until(&waits, |n| n > 0).await;
    }

    /// Waits until a query's number fulfils `is_so`.
    #[track_caller]
    pub fn until(&self, query: &str, is_so: impl Fn(i64) -> bool) -> impl Future<Output = ()> {
        wait::until(query, async move || is_so(self.number(query).await))
    }

    /// Like [`Bench::until`], for the effect of a task that runs every 30 s: it polls less often.
    pub async fn until_maintained(&self, query: &str, is_so: impl Fn(i64) -> bool) {
        wait::soon(query, async {
            while !is_so(self.number(query).await) {
                tokio::time::sleep(std::time::Duration::from_millis(250)).await;
            }
        })
        .await;
    }

    /// Ends a session, and waits until it is gone.
    pub async fn kill(&self, pid: i32) {
        self.sql.execute("select pg_terminate_backend($1)", &[&pid]).await.unwrap();
        let left = format!("select count(*) from pg_stat_activity where pid = {pid}");
        self.until(&left, |n| n == 0).await;
    }
}
