//! Runs an operation one statement at a time, until its backend is killed.

use awa::tokio_postgres::Client;
use awa_core::ops::{End, Ended, Lost, Stop};
use awa_core::{Operation, Reply, Step, Transaction};
use awa_model_tests::history::Acts;

/// The server process of a connection, which is killed when it runs out of acts.
pub(super) struct Backend<'a> {
    pub(super) admin: &'a Client,
    pub(super) pid: i32,
    pub(super) acts: &'a mut Acts,
    pub(super) is_dead: bool,
}

impl Backend<'_> {
    async fn spend(&mut self) -> Result<(), Lost> {
        if self.acts.spend() {
            return Ok(());
        }
        // Waits until the backend and its locks are gone.
        let kill = "select pg_terminate_backend($1, 10000)";
        let is_gone: bool = self.admin.query_one(kill, &[&self.pid]).await.expect(kill).get(0);
        assert!(is_gone, "backend {} does not exit", self.pid);
        self.is_dead = true;
        Err(Lost)
    }
}

pub(super) struct Doomed<'a, 'b, O> {
    pub(super) operation: O,
    pub(super) backend: &'a mut Backend<'b>,
}

impl<O: Operation> Operation for Doomed<'_, '_, O> {
    type Outcome = O::Outcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<O::Outcome> {
        let mut stepwise = Stepwise { tx, backend: self.backend, is_open: false };
        let ended = self.operation.run(&mut stepwise).await;
        // The final COMMIT or ROLLBACK is an act too.
        if stepwise.is_open && stepwise.backend.spend().await.is_err() {
            return Err(End::Stop(Stop::Lost));
        }
        ended
    }
}

struct Stepwise<'a, 'b, T> {
    tx: &'a mut T,
    backend: &'a mut Backend<'b>,
    /// Whether the last flush succeeded without committing.
    is_open: bool,
}

impl<T: Transaction> Transaction for Stepwise<'_, '_, T> {
    async fn flush(&mut self, steps: Vec<Step>, commits: bool) -> Result<Vec<Reply>, Lost> {
        self.is_open = false;
        let mut replies = Vec::new();
        for step in steps {
            self.backend.spend().await?;
            replies.extend(self.tx.flush(vec![step], false).await?);
            if let Some(Reply::Refused(_)) = replies.last() {
                return Ok(replies);
            }
        }
        if commits {
            self.backend.spend().await?;
            self.tx.flush(Vec::new(), true).await?;
        }
        self.is_open = !commits;
        Ok(replies)
    }
}
