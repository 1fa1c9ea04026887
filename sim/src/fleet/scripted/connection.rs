//! A handler's own connection, which can break at `COMMIT`.

use awa::Error;
use awa::engine::{Begin, Begun, Executor};
use awa::testing::{Memory, MemoryTransaction};

use crate::fleet::network::{Loss, reset};

pub(super) struct Connection {
    pub(super) memory: Memory,
    pub(super) loses: Option<Loss>,
}

pub(super) struct Transaction {
    inner: MemoryTransaction,
    loses: Option<Loss>,
}

impl Begin for Connection {
    type Transaction = Transaction;

    async fn begin(self) -> Result<Transaction, Error> {
        Ok(Transaction { inner: self.memory.transaction().await, loses: self.loses })
    }
}

impl Begun for Transaction {
    type Client = MemoryTransaction;

    fn client(&self) -> &MemoryTransaction {
        &self.inner
    }

    fn client_mut(&mut self) -> &mut MemoryTransaction {
        &mut self.inner
    }

    fn executor(&mut self) -> impl Executor {
        &mut self.inner
    }

    async fn commit(self) -> Result<(), Error> {
        if self.loses != Some(Loss::Request) {
            self.inner.commit()?;
        }
        self.loses.map_or(Ok(()), |_| Err(Error::unknown("commit", reset())))
    }

    async fn rollback(self) -> Result<(), Error> {
        Ok(())
    }
}
