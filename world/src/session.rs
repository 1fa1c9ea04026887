//! Transactions: begin, snapshots, end, and waits for locks.

use std::collections::BTreeMap;

use awa_core::{
    ClaimId, JobId, LaneId, Refusal, Reply, Ring, RunLease, Segment, Slot, Snapshot, Xid,
};

use super::ghost::GhostTxn;
use super::lock::{Key, Mode, Rel, SessionId};
use super::table::View;
use super::{Applied, Done, Mutation, Patience, Stop, World};

/// An open transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Txn {
    pub(crate) xid: Option<Xid>,
    /// Whether the transaction was undone and waits for its ROLLBACK.
    aborted: bool,
    pub(super) repeatable: bool,
    /// The snapshot of the first statement, kept for all others (REPEATABLE READ); or one that
    /// mutation B6 keeps for the claim.
    kept: Option<Snapshot>,
    /// Whether the lock that the transaction waits for is bounded.
    pub(crate) bounded: bool,
    /// The youngest id of a savepoint that was released.
    released: Option<Xid>,
    /// The progress that `LeaveProgress` has named, for the next ends.
    pub(crate) left_progress: BTreeMap<(JobId, RunLease), String>,
    /// The logs that `LeaveLogs` has named, for the next ends.
    pub(crate) left_logs: BTreeMap<(JobId, RunLease), String>,
    /// What `LeaveDoubts` has said.
    pub(crate) left_doubts: BTreeMap<(JobId, RunLease), String>,
    /// The details of `LeaveDetails`.
    pub(crate) left_details: BTreeMap<(JobId, RunLease), String>,
    /// What the steps of a limited claim have noted for its later steps.
    pub(crate) flow_notes: crate::flow::Notes,
    /// The claims that `FenceClaims` has named.
    pub(crate) expected_claims: Vec<ClaimId>,
    /// The leases that the last `WaitBriefly` saw.
    pub(crate) earlier_leases: Option<super::attempt::lease::Deadlines>,
    /// The open receipts of the slot when `CountClaims` last ran.
    pub(crate) earlier_open: Option<Vec<awa_core::ReceiptId>>,
    /// Whether the lane that it was to claim from is paused.
    pub(crate) paused: bool,
    /// The position that the running enqueue allocated before it took its new key.
    pub(crate) reserved: Option<awa_core::LaneSeq>,
    /// Whether it has stopped waiting for a busy key.
    pub(crate) has_given_up: bool,
    /// The spare jobs that it has stored without a twin.
    pub(crate) spares: Vec<(awa_core::JobKey, JobId)>,
    pub(crate) enqueued: i64,
    pub(crate) deleted: i64,
    pub(super) ghost: Option<Box<GhostTxn>>,
}

impl World {
    /// Begins a READ COMMITTED transaction.
    ///
    /// # Panics
    /// The session has one.
    pub fn begin(&mut self, s: SessionId) {
        let before = self.sessions.insert(s, Txn::default());
        assert!(before.is_none(), "{s} has a transaction");
    }

    /// Begins a REPEATABLE READ transaction of a user's: it may read and enqueue. (PostgreSQL
    /// refuses updates of rows that others have changed; the World doesn't model that.)
    ///
    /// # Panics
    /// The session has one.
    pub fn begin_repeatable_read(&mut self, s: SessionId) {
        self.begin(s);
        self.txn(s).repeatable = true;
    }

    /// Whether the session has a transaction.
    #[must_use]
    pub fn is_open(&self, s: SessionId) -> bool {
        self.sessions.contains_key(&s)
    }

    /// Commits.
    ///
    /// # Panics
    /// The session has no transaction, or one that can only be rolled back.
    pub fn commit(&mut self, s: SessionId) {
        self.usable(s);
        self.record_commit(s);
        let txn = self.sessions.remove(&s).unwrap_or_default();
        self.completes(txn.released);
        self.enqueued += txn.enqueued;
        self.deleted += txn.deleted;
        self.finish(s, txn.xid, true);
    }

    /// Rolls back. Positions and batch numbers that the transaction drew stay used.
    ///
    /// # Panics
    /// The session has no transaction.
    pub fn rollback(&mut self, s: SessionId) {
        let txn = self.sessions.remove(&s);
        assert!(txn.is_some(), "{s} has no transaction");
        self.completes(txn.as_ref().and_then(|txn| txn.released));
        self.finish(s, txn.and_then(|txn| txn.xid), false);
    }

    /// The backend dies, between two statements or in the middle of one that waits. Does nothing
    /// to a session without a transaction.
    pub fn crash(&mut self, s: SessionId) {
        if self.is_open(s) {
            self.rollback(s);
        }
    }

    /// Ends the wait of a bounded lock request.
    ///
    /// # Panics
    /// The session doesn't wait for a bounded lock.
    pub fn expire(&mut self, s: SessionId) -> Applied {
        assert!(self.txn(s).bounded, "{s} doesn't wait for a bounded lock");
        self.answer(s, Err(Stop::Refused(Refusal::LockTimeout)))
    }

    pub(crate) fn usable(&mut self, s: SessionId) {
        assert!(!self.txn(s).aborted, "{s} can only be rolled back");
        self.txn(s).bounded = false;
    }

    pub(crate) fn answer(&mut self, s: SessionId, ran: Done<Reply>) -> Applied {
        match ran {
            Ok(reply) => {
                self.locks.goes_on(s);
                Applied::Reply(reply)
            }
            Err(Stop::Waits(on)) if self.locks.waits(s, &on) => Applied::Waits { on },
            // PostgreSQL undoes the transaction that closes the circle.
            Err(Stop::Waits(_)) => self.undo(s, Applied::Reply(Reply::Refused(Refusal::Conflict))),
            Err(Stop::Refused(refusal)) => self.undo(s, Applied::Reply(Reply::Refused(refusal))),
            Err(Stop::Raised(raised)) => self.undo(s, Applied::Raised(raised)),
        }
    }

    /// Undoes a transaction and releases its locks. PostgreSQL does so when a statement fails, not
    /// when the client says ROLLBACK.
    fn undo(&mut self, s: SessionId, says: Applied) -> Applied {
        let xid = self.own(s);
        *self.txn(s) = Txn { aborted: true, ..Txn::default() };
        self.finish(s, xid, false);
        says
    }

    fn finish(&mut self, s: SessionId, xid: Option<Xid>, committed: bool) {
        self.locks.release(s);
        let Some(xid) = xid else { return };
        self.completes(Some(xid));
        let now = self.snapshot(None);
        let kept = self.sessions.values().any(|txn| txn.kept.is_some());
        self.tables.end(xid, committed, (!kept).then_some(&now));
    }

    /// Gives a savepoint an id of its own: younger than the transaction's, and in no snapshot's list.
    pub(crate) fn savepoint(&mut self, s: SessionId, undone: bool) {
        self.xid(s);
        let sub = Some(Xid(self.next_xid));
        self.next_xid += 1;
        if undone { self.completes(sub) } else { self.txn(s).released = sub }
    }

    fn completes(&mut self, id: Option<Xid>) {
        self.latest_completed = self.latest_completed.max(id.map_or(0, |id| id.0));
    }

    pub(crate) fn txn(&mut self, s: SessionId) -> &mut Txn {
        self.sessions.get_mut(&s).unwrap_or_else(|| panic!("{s} has no transaction"))
    }

    /// Which of these transactions are open.
    pub(crate) fn still_open(&self, asked: &[(Xid, Vec<LaneId>)]) -> Reply {
        let is_open = |xid: &Xid| self.sessions.values().any(|txn| txn.xid == Some(*xid));
        Reply::StillOpen(asked.iter().map(|(xid, _)| *xid).filter(is_open).collect())
    }

    pub(crate) fn own(&self, s: SessionId) -> Option<Xid> {
        self.sessions.get(&s).and_then(|txn| txn.xid)
    }

    pub(crate) fn own_xid(&self, s: SessionId) -> Option<Xid> {
        match self.mutation {
            Mutation::XmaxAsWitness => Some(self.snapshot(self.own(s)).xmax),
            _ => self.own(s),
        }
    }

    /// Models `pg_current_snapshot`: `xmax` follows the largest *finished* id, so that ids in
    /// flight may lie beyond it, and the own id holds `xmin` but is not listed.
    fn snapshot(&self, own: Option<Xid>) -> Snapshot {
        let xmax = Xid(self.latest_completed + 1);
        let given = self.sessions.values().filter_map(|txn| txn.xid);
        let mut open: Vec<Xid> = given.filter(|xid| *xid < xmax).collect();
        open.sort();
        let xmin = open.first().copied().unwrap_or(xmax);
        open.retain(|xid| Some(*xid) != own);
        Snapshot { xmin, xmax, open }
    }

    /// The view of the session's next statement.
    pub(crate) fn view(&self, s: SessionId) -> View {
        let own = self.own(s);
        let txn = self.sessions.get(&s).filter(|txn| txn.repeatable);
        let kept = txn.and_then(|txn| txn.kept.clone());
        View { snapshot: kept.unwrap_or_else(|| self.snapshot(own)), own }
    }

    /// The snapshot that a statement outside of any transaction would have now.
    #[must_use]
    pub fn snapshot_now(&self) -> Snapshot {
        self.snapshot(None)
    }

    /// The view of committed rows.
    pub(crate) fn committed(&self) -> View {
        View { snapshot: self.snapshot(None), own: None }
    }

    /// Fixes the snapshot of a REPEATABLE READ transaction at its first statement.
    pub(crate) fn keep_snapshot(&mut self, s: SessionId) {
        if self.txn(s).repeatable && self.txn(s).kept.is_none() {
            let own = self.own(s);
            self.txn(s).kept = Some(self.snapshot(own));
        }
    }

    /// B6: the snapshot of the claiming statement is taken when it asks for the lock.
    pub(crate) fn keep_for_claim(&mut self, s: SessionId) {
        if self.mutation == Mutation::LockInSameStatement {
            self.keep_now(s);
        }
    }

    /// Keeps the snapshot of this moment, unless one is kept already.
    pub(crate) fn keep_now(&mut self, s: SessionId) {
        if self.txn(s).kept.is_none() {
            let own = self.own(s);
            self.txn(s).kept = Some(self.snapshot(own));
        }
    }

    /// The view of a claim, or of a search for the holders of keys.
    pub(crate) fn view_of_claim(&mut self, s: SessionId) -> View {
        let view = self.view(s);
        let kept = if self.txn(s).repeatable { None } else { self.txn(s).kept.take() };
        View { snapshot: kept.unwrap_or(view.snapshot), own: view.own }
    }

    /// The first session, but `s`, that keeps dead rows from being cleaned up.
    pub(crate) fn pinned_by(&self, s: SessionId) -> Option<i64> {
        let pins = |txn: &Txn| txn.xid.is_some() || txn.kept.is_some();
        let mut others = self.sessions.iter().filter(|(other, txn)| **other != s && pins(txn));
        others.next().map(|(other, _)| i64::from(other.0))
    }

    pub(crate) fn lock(&mut self, s: SessionId, key: Key) -> Done<()> {
        self.locks.take(s, key, Mode::Exclusive).map_err(Stop::Waits)
    }

    /// Locks partitions in the mode of the statement that touches them.
    pub(crate) fn hold(&mut self, s: SessionId, rels: &[Rel], slot: Slot, mode: Mode) -> Done<()> {
        for rel in rels {
            self.locks.take(s, Key::Child(*rel, slot), mode).map_err(Stop::Waits)?;
        }
        Ok(())
    }

    pub(crate) fn write(&mut self, s: SessionId, rels: &[Rel], slot: Slot) -> Done<()> {
        self.hold(s, rels, slot, Mode::RowExclusive)
    }

    /// Locks every partition of these parents for reading, the pruned ones included (B11).
    pub(crate) fn read(&mut self, s: SessionId, rels: &[Rel]) -> Done<()> {
        for rel in rels {
            for slot in self.slots_with(*rel) {
                self.hold(s, &[*rel], slot, Mode::AccessShare)?;
            }
        }
        Ok(())
    }

    /// The reply to a lock request with a timeout.
    pub(crate) fn bounded(&mut self, s: SessionId, got: Done<()>) -> Done<Reply> {
        match got {
            Ok(()) => Ok(Reply::Locked),
            Err(Stop::Waits(_)) if self.patience == Patience::None => {
                Err(Stop::Refused(Refusal::LockTimeout))
            }
            Err(stop) => {
                self.txn(s).bounded = matches!(stop, Stop::Waits(_));
                Err(stop)
            }
        }
    }

    /// The slots that are partitions of the table.
    pub(crate) fn slots_with(&self, rel: Rel) -> Vec<Slot> {
        rel.rings().iter().flat_map(|ring| self.slots_of(*ring)).collect()
    }

    pub(crate) fn slots_of(&self, ring: Ring) -> impl Iterator<Item = Slot> + use<> {
        let view = self.committed();
        let cursor = self.tables.cursors.seen(&view).find(|c| c.ring == ring);
        let first = ring.first_slot().0;
        (first..first + cursor.map_or(0, |c| c.slots)).map(Slot)
    }

    pub(crate) fn open(&self, view: &View, ring: Ring) -> Segment {
        let cursor = self.tables.cursors.seen(view).find(|c| c.ring == ring);
        cursor.map(|c| c.current).unwrap_or_else(|| panic!("the {ring} ring has no cursor"))
    }
}
