//! The lease of leadership, and whether the database is a copy.

use awa_core::runtime::leader::Lease;
use awa_core::{Home, Instant, Reply, Span};

use super::lock::{Key, SessionId};
use super::rows::Installation;
use super::table::{SETTLED, View};
use super::{Done, World};

/// A lease that lasts longer was written before the clock was set back.
const LEASE_MAX: Span = Span::from_secs(60);
const COPIES_EXPECTED_FOR: Span = Span::from_secs(86_400);

impl World {
    /// Turns the database into an unaccepted copy of a database in which a worker has run: a
    /// restored dump, or if `renamed`, a copy of the whole database on the same server.
    pub fn mark_as_copy(&mut self, renamed: bool) {
        let rows = &mut self.tables.installation;
        rows.truncate(SETTLED, |r| matches!(r, Installation::Here | Installation::Original { .. }));
        rows.end(SETTLED, true, None);
        rows.insert(SETTLED, Installation::Original { renamed });
    }

    /// The holder of the lease of leadership, unless the lease has expired.
    #[must_use]
    pub fn leader(&self) -> Option<i64> {
        self.lease(&self.committed()).map(|(holder, _)| holder)
    }

    /// The unexpired lease. PostgreSQL's clock moves between statements, so a lease that ends now is over.
    fn lease(&self, view: &View) -> Option<(i64, Instant)> {
        self.tables.installation.seen(view).find_map(|row| match *row {
            Installation::Leader { holder, expires_at } if expires_at > self.now => {
                Some((holder, expires_at))
            }
            _ => None,
        })
    }

    pub(super) fn take_lease(&mut self, s: SessionId, holder: i64, lease: Span) -> Done<Reply> {
        let view = self.view(s);
        if let Some((other, expires_at)) = self.lease(&view)
            && other != holder
            && expires_at <= self.now.after(LEASE_MAX)
        {
            let left_ms = expires_at.since(self.now).us().unsigned_abs().div_ceil(1000);
            let expires_in = Span::from_ms(left_ms);
            return Ok(Reply::LeaseTaken(Lease::HeldByOther { expires_in }));
        }
        let locked = self.lock(s, Key::Leadership);
        self.bounded(s, locked)?;
        let (by, expires_at) = (self.xid(s), self.now.after(lease));
        self.tables.installation.take(&view, by, |r| matches!(r, Installation::Leader { .. }));
        self.tables.installation.insert(by, Installation::Leader { holder, expires_at });
        Ok(Reply::LeaseTaken(Lease::Granted))
    }

    pub(super) fn check_lease(&self, s: SessionId, holder: i64) -> Reply {
        let leads = self.lease(&self.view(s)).is_some_and(|(leader, _)| leader == holder);
        Reply::LeaseChecked { leads }
    }

    pub(super) fn is_copy(&self, view: &View) -> bool {
        !matches!(self.home(view), Home::Own | Home::Free)
    }

    pub(super) fn home(&self, view: &View) -> Home {
        let (mut original, mut is_expected) = (None, false);
        for row in self.tables.installation.seen(view) {
            match *row {
                Installation::Here => return Home::Own,
                Installation::Original { renamed } => original = Some(renamed),
                Installation::CopiesUntil(until) => is_expected |= until > self.now,
                Installation::Leader { .. } => {}
            }
        }
        match original {
            None => Home::Free,
            Some(_) if is_expected => Home::Expected,
            Some(true) => Home::Renamed,
            Some(false) => Home::Copy,
        }
    }

    pub(super) fn accept_copy(&mut self, s: SessionId) -> Reply {
        if self.home(&self.view(s)) != Home::Own {
            let by = self.xid(s);
            self.tables.installation.insert(by, Installation::Here);
        }
        Reply::Executed
    }

    pub(super) fn expect_copies(&mut self, s: SessionId) -> Reply {
        if self.is_copy(&self.view(s)) {
            return Reply::CopiesExpected(None);
        }
        let (by, until) = (self.xid(s), self.now.after(COPIES_EXPECTED_FOR));
        self.tables.installation.insert(by, Installation::CopiesUntil(until));
        Reply::CopiesExpected(Some(until))
    }
}
