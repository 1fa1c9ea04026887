//! The concurrency that the workers of several installations share. `awa_core::runtime::places` divides it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use awa_driver::core::QueueName;
use awa_driver::core::runtime::places::{Demand, Places};
use tokio::sync::Notify;

/// The places of all queues.
pub(crate) struct SharedPlaces {
    queues: Mutex<BTreeMap<QueueName, Places>>,
    /// For each member, the signal that it was given places.
    dealt: Vec<Notify>,
}

impl SharedPlaces {
    pub(crate) fn new(members: usize) -> Arc<Self> {
        let dealt = (0..members).map(|_| Notify::new()).collect();
        Arc::new(Self { queues: Mutex::default(), dealt })
    }

    pub(crate) fn join(
        self: Arc<Self>,
        member: usize,
        queues: &BTreeMap<QueueName, u32>,
    ) -> Member {
        for (queue, concurrency) in queues {
            self.queues().entry(queue.clone()).or_default().join(member, *concurrency);
        }
        Member { shared: self, member }
    }

    fn queues(&self) -> MutexGuard<'_, BTreeMap<QueueName, Places>> {
        self.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn notify(&self, places: &Places) {
        places.dealt_to().for_each(|member| self.dealt[member].notify_one());
    }
}

/// One worker's part. Dropping it frees its places.
pub(crate) struct Member {
    shared: Arc<SharedPlaces>,
    member: usize,
}

impl Member {
    /// Reports the demand for a queue, and returns how many of its jobs may run.
    pub(super) fn update(&self, queue: &QueueName, demand: Demand) -> u32 {
        self.shared.queues().get_mut(queue).map_or(0, |places| {
            let held = places.update(self.member, demand);
            self.shared.notify(places);
            held
        })
    }

    /// Waits until there may be places to collect.
    pub(super) async fn dealt(&self) {
        self.shared.dealt[self.member].notified().await;
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        for places in self.shared.queues().values_mut() {
            places.leave(self.member);
            self.shared.notify(places);
        }
    }
}
