//! The ordering keys that a claim has read, and their heads.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::{count, missing};
use crate::fault::Fault;
use crate::flow::{Arrival, Halt, NO_HEAD, Order, OrderKey, OrderRead};
use crate::ids::JobId;
use crate::maps::map_of;

pub(super) struct Heads {
    stored: BTreeMap<OrderKey, Order>,
    current: BTreeMap<OrderKey, Order>,
    halts: BTreeMap<OrderKey, Halt>,
    /// Failed heads that were retried, which ends their halts.
    pub(super) retried: Vec<(OrderKey, JobId)>,
}

/// The rows of ordering keys to write.
pub(super) struct HeadChanges {
    pub(super) changed: Vec<Order>,
    pub(super) ended: Vec<OrderKey>,
    /// How the number of keys changes.
    pub(super) growth: i64,
}

impl Heads {
    /// `of_lines` are the keys of the parked jobs that were read.
    pub(super) fn load<'a>(
        of_lines: impl Iterator<Item = &'a Order>,
        searched: &'a [OrderRead],
    ) -> Self {
        let orders = searched.iter().filter(|read| !read.is_new).map(|read| &read.order);
        let stored = map_of(of_lines.chain(orders).map(|order| (order.key.clone(), order.clone())));
        let halts =
            map_of(searched.iter().filter_map(|read| Some((read.order.key.clone(), read.halt?))));
        Self { current: stored.clone(), stored, halts, retried: Vec::new() }
    }

    /// The row of a key, which gets `head` if it has no row yet. `counter` is the last arrival number.
    pub(super) fn begin(&mut self, key: OrderKey, head: JobId, counter: i64) -> &mut Order {
        self.current.entry(key.clone()).or_insert(Order::new(key, head, 0, counter))
    }

    /// Makes `job` the head of a key that has none, and returns whether it is the head. A halted key accepts only the job
    /// whose failure has halted it.
    pub(super) fn offer(&mut self, key: OrderKey, job: JobId, counter: i64) -> bool {
        let Some(&halt) = self.halts.get(&key) else {
            return self.begin(key, job, counter).head == job;
        };
        let order = self.begin(key.clone(), NO_HEAD, counter);
        if ![NO_HEAD, job].contains(&order.head) || halt != Halt::Failed(job) {
            return order.head == job;
        }
        order.head = job;
        self.retried.push((key, job));
        true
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
            let Order { key, cursor, .. } = &read.order;
            if self.current.get(key).is_some_and(|order| order.running > 0) {
                continue;
            }
            self.current.remove(key);
            let Some(next) = &read.successor else { continue };
            if self.halts.contains_key(key) {
                // The sweep of heads finds this row once the key is resumed.
                self.begin(key.clone(), NO_HEAD, *cursor);
            } else {
                self.begin(key.clone(), next.arrival.job, next.number);
                successors.push(next.arrival.clone());
            }
        }
        successors
    }

    pub(super) fn into_changes(self) -> HeadChanges {
        let Self { stored, current, .. } = self;
        let growth = current.len() as i64 - stored.len() as i64;
        let ended = stored.keys().filter(|key| !current.contains_key(key)).cloned().collect();
        let is_changed = |order: &Order| stored.get(&order.key) != Some(order);
        HeadChanges { changed: current.into_values().filter(is_changed).collect(), ended, growth }
    }
}
