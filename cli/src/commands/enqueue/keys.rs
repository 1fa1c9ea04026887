//! Locks the unique keys of an input that takes several statements.
//!
//! One statement locks its keys in ascending order. If each chunk locked only its own, two imports
//! that list the same keys in different orders would deadlock. So all keys are locked first,
//! except refresh keys, on which no enqueue blocks.

use std::collections::BTreeSet;
use std::io::{self, BufReader, Read as _};

use awa::tokio_postgres::Transaction;
use awa::{Client, Until};
use awa_core::JobKey;
use awa_core::ask::TakeKeys;
use awa_core::spare::allows_spare;

use super::CHUNK_JOBS;
use super::replay::Spool;
use crate::output::Failed;

/// About this many keys are sorted in memory at a time.
const SORTED_KEYS: u64 = 200_000;
/// How long to wait for each key, as in the library.
const WAIT_MS: u32 = 5_000;

pub(crate) struct Keys {
    spool: Spool,
    count: u64,
}

impl Keys {
    pub(crate) fn new() -> Self {
        Self { spool: Spool::new(), count: 0 }
    }

    pub(crate) fn add(&mut self, keys: &[(JobKey, Until)]) -> io::Result<()> {
        for (key, _) in keys.iter().filter(|(_, until)| !allows_spare(*until, WAIT_MS)) {
            self.spool.write(&key.0)?;
            self.count += 1;
        }
        Ok(())
    }

    /// Sorts the keys in one of `ranges` equal parts of the key space. Keys are digests, so the parts
    /// hold about equally many.
    fn sorted(&mut self, range: u64, ranges: u64) -> io::Result<Vec<JobKey>> {
        let (mut spool, mut found) = (BufReader::new(self.spool.rewound()?), BTreeSet::new());
        for _ in 0..self.count {
            let mut key = [0; 32];
            spool.read_exact(&mut key)?;
            let prefix = u32::from_be_bytes([key[0], key[1], key[2], key[3]]);
            if (u64::from(prefix) * ranges) >> 32 == range {
                found.insert(JobKey(key));
            }
        }
        Ok(found.into_iter().collect())
    }

    pub(crate) async fn lock(
        &mut self,
        client: &Client,
        transaction: &Transaction<'_>,
    ) -> Result<(), Failed> {
        let ranges = self.count.div_ceil(SORTED_KEYS);
        for range in 0..ranges {
            let keys = self.sorted(range, ranges);
            for keys in keys.map_err(|e| Failed::other("sort unique keys", e))?.chunks(CHUNK_JOBS) {
                take(client, transaction, keys.to_vec()).await?;
            }
        }
        Ok(())
    }
}

/// Locks the keys that are free. Returns whether all are.
pub(super) async fn take(
    client: &Client,
    transaction: &Transaction<'_>,
    keys: Vec<JobKey>,
) -> Result<bool, Failed> {
    match client.embedded().drive(transaction, TakeKeys { keys, wait_ms: WAIT_MS }).await {
        Ok(held) => Ok(held.is_empty()),
        Err(error) if error.as_refusal().is_some() => Err(Failed::from(error).with(
            "Another transaction is enqueuing the same unique key or token. Nothing was enqueued; \
             try again once it has ended",
        )),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ranges_have_each_key_once_and_in_order() {
        let kind = awa::Kind::new("k").unwrap();
        let all: Vec<_> =
            (0..500).map(|n| awa::key_digest(&kind, &(n % 300).to_string())).collect();
        let mut keys = Keys::new();
        keys.add(&Vec::from_iter(all.iter().map(|&key| (key, Until::Done)))).unwrap();
        let sorted: Vec<_> = (0..7).flat_map(|range| keys.sorted(range, 7).unwrap()).collect();
        assert_eq!(sorted, Vec::from_iter(BTreeSet::from_iter(all)));
    }
}
