//! Named rates. A [`RateRow`] stands for a row of `named_rates` and its row of `rate_buckets`.

mod bucket;

use awa_core::flow::Rate;
use awa_core::rates::{NamedRate, Reservation};
use awa_core::{RateName, Reply, Span};

use crate::lock::{Key, SessionId};
use crate::{Done, World};
use bucket::Bucket;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct RateRow {
    pub(crate) named: NamedRate,
    pub(crate) bucket: Bucket,
}

impl World {
    fn find_rate(&self, s: SessionId, name: &RateName) -> Option<RateRow> {
        self.tables.rates.one(&self.view(s), |row| row.named.name == *name)
    }

    /// A rate that does not exist has no row to lock.
    fn lock_rate(&mut self, s: SessionId, name: &RateName) -> Done<Option<RateRow>> {
        let found = self.find_rate(s, name);
        if found.is_some() {
            self.lock(s, Key::Rate(name.clone()))?;
        }
        Ok(found)
    }

    fn replace_rate(&mut self, s: SessionId, name: &RateName, new: Option<RateRow>) {
        let by = self.xid(s);
        let view = self.view(s);
        self.tables.rates.take(&view, by, |row| row.named.name == *name);
        if let Some(row) = new {
            self.tables.rates.insert(by, row);
        }
    }

    pub(crate) fn read_rates(&self, s: SessionId, name: Option<&RateName>) -> Reply {
        let view = self.view(s);
        let all = self.tables.rates.seen(&view).map(|row| &row.named);
        let wanted = all.filter(|named| name.is_none_or(|name| named.name == *name));
        Reply::RatesRead(wanted.cloned().collect())
    }

    pub(crate) fn set_rate(&mut self, s: SessionId, name: &RateName, rate: Rate) -> Done<Reply> {
        self.lock(s, Key::Rate(name.clone()))?;
        let mut row = self.find_rate(s, name).unwrap_or_else(|| RateRow {
            named: NamedRate::new(name.clone(), rate, None),
            bucket: Bucket::empty(self.now),
        });
        row.bucket.drain(row.named.rate, self.now);
        if row.named.rate != rate {
            row.bucket.convert(row.named.rate, rate);
            row.named.rate = rate;
        }
        self.replace_rate(s, name, Some(row));
        Ok(Reply::Executed)
    }

    pub(crate) fn mark_rate_declared(&mut self, s: SessionId, name: &RateName) -> Done<Reply> {
        if let Some(mut row) = self.lock_rate(s, name)? {
            row.named.declared = Some(row.named.rate);
            self.replace_rate(s, name, Some(row));
        }
        Ok(Reply::Executed)
    }

    pub(crate) fn remove_rate(&mut self, s: SessionId, name: &RateName) -> Done<Reply> {
        let existed = self.lock_rate(s, name)?.is_some();
        if existed {
            self.replace_rate(s, name, None);
        }
        Ok(Reply::RateRemoved(existed))
    }

    pub(crate) fn reserve_rate(
        &mut self,
        s: SessionId,
        name: &RateName,
        cost: u32,
        max_wait: Span,
    ) -> Done<Reply> {
        let Some(mut row) = self.lock_rate(s, name)? else {
            return Ok(Reply::RateReserved(Reservation::Unknown));
        };
        let rate = row.named.rate;
        if cost > rate.max_burst() {
            // The row lock has needed a transaction id.
            self.xid(s);
            return Ok(Reply::RateReserved(Reservation::AboveBurst { burst: rate.max_burst() }));
        }
        row.bucket.drain(rate, self.now);
        let reservation = row.bucket.reserve(rate, cost, max_wait);
        self.replace_rate(s, name, Some(row));
        Ok(Reply::RateReserved(reservation))
    }
}
