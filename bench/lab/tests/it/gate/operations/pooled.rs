//! Claims and polls behind a pooler, which must not get more expensive as the lane's evidence grows.

use anyhow::{Context, Result, ensure};
use awa::{Client, ClientOptions};
use awa_core::Window;
use awa_core::ask::ReadHistory;
use awa_core::ops::LanePoll;
use awa_lab::jobs::SCHEMA;

use super::{Gate, TIMES};

/// Claims between the two measurements. Each adds a row of evidence.
const EARLIER_CLAIMS: u64 = 300;

impl Gate<'_> {
    pub(super) async fn pooled(&mut self) -> Result<()> {
        // A backlog that is older than the window would make claims search every slot.
        self.empty().await?;
        let options = ClientOptions { behind_pooler: true, ..ClientOptions::default() };
        let pooled = Client::connect_with(&self.observer.place.url, SCHEMA, options).await?;
        let direct = std::mem::replace(&mut self.observer.client, pooled.clone());
        let history = self.observer.run(ReadHistory { creates: true }).await?;
        self.history = Some(history.context("the server's history has no identity")?);
        self.window = Window::default();

        self.pooled_claims("pooled claim 1").await?;
        // On the direct connection, which is faster.
        self.observer.client = direct;
        for _ in 0..EARLIER_CLAIMS {
            self.enqueue(1).await?;
            ensure!(self.claim(1, None).await?.len() == 1, "the lane has a job");
        }
        self.observer.client = pooled;
        self.pooled_claims(&format!("pooled claim 1 after {EARLIER_CLAIMS} claims")).await?;

        self.empty().await?;
        self.repeat("pooled poll of an empty lane", TIMES, 1, async |gate| {
            let poll = LanePoll::new(vec![(gate.lane, gate.window.clone())]);
            let polled = gate.observer.run(poll.verifying(gate.history)).await?;
            ensure!(polled.is_some_and(|polled| polled.holding.is_empty()), "the lane is empty");
            Ok(1)
        })
        .await
    }

    async fn pooled_claims(&mut self, name: &str) -> Result<()> {
        // The first claims of a new window search every slot.
        for _ in 0..3 {
            self.enqueue(1).await?;
            self.claim(1, None).await?;
        }
        self.fill(TIMES + 1).await?;
        self.repeat(name, TIMES, 1, async |gate| Ok(gate.claim(1, None).await?.len())).await
    }
}
