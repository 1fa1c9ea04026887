//! The ordering keys that a claim has read, and their heads.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::{count, missing};
use crate::fault::Fault;
use crate::flow::{Arrival, Order, OrderKey, OrderRead};
use crate::ids::JobId;
use crate::maps::map_of;

pub(super) struct Heads {
    stored: BTreeMap<OrderKey, Order>,
    current: BTreeMap<OrderKey, Order>,
}

/// The rows of ordering keys to write.
pub(super) struct HeadChanges {
    pub(super) changed: Vec<Order>,
    pub(super) ended: Vec<OrderKey>,
    /// How the number of keys changes.
    pub(super) growth: i64,
}

impl Heads {
    pub(super) fn load<'a>(orders: impl Iterator<Item = &'a Order>) -> Self {
        let stored = map_of(orders.map(|order| (order.key.clone(), order.clone())));
        Self { current: stored.clone(), stored }
    }

    /// Makes `job` the head of a key that has none, and returns whether it is the head. `counter` is the last arrival number.
    pub(super) fn offer(&mut self, key: OrderKey, job: JobId, counter: i64) -> bool {
        let order = Order::new(key.clone(), job, 0, counter);
        self.current.entry(key).or_insert(order).head == job
    }

    pub(super) fn count_attempts(&mut self, key: &OrderKey, change: i64) -> Result<(), Fault> {
        let order =
            self.current.get_mut(key).ok_or_else(|| missing("rows read of an ordering key"))?;
        count("attempts of an ordering key", &mut order.running, change)
    }

    /// Replaces each head that neither runs nor waits, and returns the new heads. Each must join its line under a new
    /// number, because the line's cursor may have passed its old one.
    pub(super) fn replace_ended(&mut self, searched: &[OrderRead]) -> Vec<Arrival> {
        let mut successors = Vec::new();
        for read in searched.iter().filter(|read| read.head_has_left) {
            let key = &read.order.key;
            if self.current.get(key).is_some_and(|order| order.running > 0) {
                continue;
            }
            self.current.remove(key);
            if let Some(next) = &read.successor {
                self.offer(key.clone(), next.arrival.job, next.number);
                successors.push(next.arrival.clone());
            }
        }
        successors
    }

    pub(super) fn into_changes(self) -> HeadChanges {
        let Self { stored, current } = self;
        let growth = current.len() as i64 - stored.len() as i64;
        let ended = stored.keys().filter(|key| !current.contains_key(key)).cloned().collect();
        let is_changed = |order: &Order| stored.get(&order.key) != Some(order);
        HeadChanges { changed: current.into_values().filter(is_changed).collect(), ended, growth }
    }
}
