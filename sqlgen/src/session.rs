//! Statements for session state: LISTEN, locks and the leader's lease (law 17), and for questions about sessions.

use std::borrow::Cow;
use std::sync::LazyLock;

use awa_core::locks::Relation;
use awa_core::{BatchId, Instant, LaneId, NewJob, Ring, Slot, Step, WorkerId};

use crate::names::channel;
use crate::registry::name_in;
use crate::render::{enqueue_mixed, fence_key};
use crate::template::{Words, quoted, quoted_literal, template};
use crate::{Sql, Statement, params};

/// Assumed minimum upload speed of a client, in bytes per second.
const UPLOAD_BYTES_PER_S: usize = 100 << 10;
/// Seconds after which the server undoes a transaction whose client has fallen silent.
const IDLE_S: usize = 10;

fn begin(upload_bytes: usize, avoids_scans: bool) -> Cow<'static, str> {
    fn text(idle_s: usize, avoids_scans: bool) -> String {
        let begin = template!("session/Begin").spell_alone(&[("idle_s", &idle_s)]);
        if !avoids_scans {
            return begin;
        }
        format!("{}; {}", begin.trim_end(), template!("session/AvoidScans").spell_alone(&[]))
    }
    static USUAL: LazyLock<[String; 2]> =
        LazyLock::new(|| [false, true].map(|avoids_scans| text(IDLE_S, avoids_scans)));
    match upload_bytes / UPLOAD_BYTES_PER_S {
        0 => Cow::Borrowed(&USUAL[usize::from(avoids_scans)]),
        upload_s => Cow::Owned(text(IDLE_S + upload_s, avoids_scans)),
    }
}

/// Prepares a query that is sent by itself: names resolve in PostgreSQL's own catalog, whatever the
/// search path is (H85). Several statements in one message are one transaction.
pub(crate) fn question(text: &str) -> String {
    format!("set local search_path = '';\n{text}")
}

/// Wraps statements in a transaction, as one message: nothing stays locked while the server waits for the client.
pub(crate) fn transaction(statements: &[&str]) -> String {
    let begin = template!("session/BeginPlain").spell_alone(&[]);
    format!("{begin};\n{};\ncommit", statements.join(";\n"))
}

impl Sql {
    /// Listens for new jobs.
    #[must_use]
    pub fn listen(&self) -> String {
        let channel = quoted(&channel(self.schema().as_str()));
        template!("session/Listen").spell_with(self.schema(), &[("channel", &channel)])
    }

    /// The lanes that a notification names.
    #[must_use]
    pub fn woken_lanes(payload: &str) -> Vec<LaneId> {
        // Any role may notify on the channel: words that are no lane id are ignored.
        payload.split(' ').filter_map(|word| word.parse().ok().map(LaneId)).collect()
    }

    /// Whether a notification comes from a SQL producer, whose later jobs may go unannounced for 50 ms.
    #[must_use]
    pub fn is_throttled(payload: &str) -> bool {
        payload.ends_with(" throttled")
    }

    /// Whether a throttled notification also stands for lanes that it doesn't name.
    #[doc(hidden)]
    #[must_use]
    pub fn covers_all_lanes(payload: &str) -> bool {
        payload.ends_with(" all throttled")
    }

    /// The statements that listen on a private channel and notify it, to test `LISTEN`.
    #[doc(hidden)]
    #[must_use]
    pub fn listen_probe(nonce: u64) -> [String; 2] {
        let channel = format!("probe_of_awa_{nonce:x}");
        ["listen", "notify"].map(|verb| {
            template!("session/ProbeChannel").spell_alone(&[("verb", &verb), ("channel", &channel)])
        })
    }

    /// The worker that a notification asks to cancel an attempt (`RequestCancel.sql`).
    #[must_use]
    pub fn asked_worker(payload: &str) -> Option<WorkerId> {
        payload.strip_prefix("cancel:")?.parse().ok().map(WorkerId)
    }

    /// Begins one of the engine's own transactions, in which the client sends statements of about
    /// `upload_bytes`: the server counts the time in which it receives a statement as idle.
    #[must_use]
    pub fn begin(upload_bytes: usize) -> Cow<'static, str> {
        begin(upload_bytes, true)
    }

    /// As [`Sql::begin`], for a transaction whose first flush is `steps`. Omits the statement that
    /// disables sequential scans where it is redundant.
    #[must_use]
    pub fn begin_for(steps: &[Step]) -> Cow<'static, str> {
        // A promotion never runs in parallel, so that setting makes way for the one that it needs.
        if let Some(Step::PromoteDue { .. }) = steps.first() {
            let avoid_scans = template!("session/AvoidScans").spell_alone(&[]);
            let no_workers = "set local max_parallel_workers_per_gather = 0";
            return begin(0, false).replace(no_workers, avoid_scans.trim_end()).into();
        }
        let avoids_scans = !steps.first().is_some_and(Step::chooses_own_plans);
        let begin = begin(steps.iter().map(Step::upload_bytes).sum(), avoids_scans);
        // Programs may run such a step by itself. BEGIN then makes the setting in place of a fence.
        if Step::lack_a_fence(steps) {
            return format!("{}; set local awa.fenced = 'on'", begin.trim_end()).into();
        }
        begin
    }

    /// See [`Step::tolerates_failed_begin`].
    #[doc(hidden)]
    #[must_use]
    pub const fn tolerates_failed_begin(step: &Step) -> bool {
        step.tolerates_failed_begin()
    }

    /// Fails on a read-only server. It needs an empty search path, as after [`Sql::begin`].
    #[doc(hidden)]
    #[must_use]
    pub fn check_writable(&self) -> String {
        template!("session/CheckWritable").spell_with(self.schema(), &[])
    }

    /// Applies the settings of a direct session that runs only Awa's statements.
    #[doc(hidden)]
    #[must_use]
    pub const fn prepare_session() -> &'static str {
        include_str!("../sql/session/PrepareSession.sql")
    }

    /// Applies the idle timeout of [`Sql::begin`] to a transaction that is already open.
    #[must_use]
    pub fn limit_idle_time(upload_bytes: usize) -> String {
        let idle_s = IDLE_S + upload_bytes / UPLOAD_BYTES_PER_S;
        template!("session/LimitIdleTime").spell_alone(&[("idle_s", &idle_s)])
    }

    /// Ends the caller's part of a transaction, before an attempt ends in it: see the text.
    #[must_use]
    pub const fn end_own() -> &'static str {
        include_str!("../sql/session/EndOwn.sql")
    }

    /// As [`Sql::begin`], and asks whether `holder` leads: one row, one boolean.
    #[must_use]
    pub fn begin_leading(&self, holder: i64) -> String {
        let leads =
            template!("worker/CheckLease").spell_inline(self.schema(), &[], &[("holder", &holder)]);
        format!("{};\n{leads}", Self::begin(0))
    }

    /// As [`Sql::begin`], for a transaction that can change nothing.
    #[must_use]
    pub fn begin_read_only() -> String {
        format!("{};\n{}", Self::begin(0), template!("session/ReadOnly").spell_alone(&[]))
    }

    /// Takes or renews the lease of leadership for `holder`; 0 ms gives it back. One row: whether
    /// `holder` has the lease now, milliseconds for which the previous one lasts.
    #[must_use]
    pub fn lead(&self, holder: i64, lease_ms: u64) -> String {
        let numbers: &Words<'_> =
            &[("holder", &holder), ("lease_us", &(u128::from(lease_ms) * 1000))];
        let take = template!("worker/TakeLease").spell_inline(self.schema(), &[], numbers);
        transaction(&[&template!("attempt/PrepareLease").spell_alone(&[]), &take])
    }

    /// Locks the schema's name for the session, without waiting. One row: whether the session has
    /// the lock now, a setting.
    #[must_use]
    pub fn hold_schema(&self) -> String {
        question(&template!("session/HoldSchema").spell_with(self.schema(), &[]))
    }

    /// Asks the server process for its identity; `announced` is the process id that the client was given. One row: id,
    /// start in seconds since 1970, age in seconds, start of the server, whether it is a standby, whether it refuses
    /// writes, settings.
    #[must_use]
    pub fn introduce(announced: Option<i32>) -> String {
        let announced = announced.map_or_else(|| "null".to_owned(), |pid| pid.to_string());
        question(&template!("session/Introduce").spell_alone(&[("announced", &announced)]))
    }

    /// Asks which history the server writes. One row: the cluster's number, the timeline in hexadecimal or NULL.
    #[must_use]
    pub fn timeline() -> String {
        question(include_str!("../sql/session/Timeline.sql"))
    }

    /// Tries to take the advisory lock `key` for the transaction. One row: whether it has the lock now.
    #[must_use]
    pub fn try_probe_lock(key: i64) -> String {
        question(&template!("session/TryProbeLock").spell_alone(&[("key", &key)]))
    }

    /// Asks for a server process by its id and start. One row if it is there: its state, or NULL.
    #[must_use]
    pub fn backend_state(pid: i32, started_at: Option<&str>) -> String {
        // Safe to insert: digits and a point, as the server gave them.
        let started_at = started_at.unwrap_or("null");
        let words: &Words<'_> = &[("pid", &pid), ("started_at", &started_at)];
        question(&template!("session/BackendState").spell_alone(words))
    }

    /// Asks which session holds a lane. One row if one does: process id, role, application, seconds since its
    /// statement began, whether its client has taken no data for `stuck_s` seconds.
    #[must_use]
    pub fn lane_holder(&self, lane: LaneId, stuck_s: u64) -> String {
        let words: &Words<'_> = &[("lane", &lane.0), ("stuck_s", &stuck_s)];
        question(&template!("session/LaneHolder").spell_with(self.schema(), words))
    }

    /// Asks which sessions hold locks while their client has been stalled for `stalled_s` seconds. A row
    /// for each: process id, role, application, seconds since its statement began, and when it began.
    /// Each blocks another session, or holds what the asker wants: a lane, fence or ring, or a table.
    #[must_use]
    pub fn stalled_clients(&self, stalled_s: u64, wants_locks: bool, wants_tables: bool) -> String {
        let words: &Words<'_> = &[
            ("stalled_s", &stalled_s),
            ("upload_bytes_per_s", &UPLOAD_BYTES_PER_S),
            ("wants_locks", &wants_locks),
            ("wants_tables", &wants_tables),
        ];
        question(&template!("session/StalledClients").spell_with(self.schema(), words))
    }

    /// Ends a session that [`Sql::stalled_clients`] found, unless its statement is over. One row if it was ended.
    #[must_use]
    pub fn end_stalled(pid: i32, started: &str) -> String {
        let words: &Words<'_> = &[("pid", &pid), ("started", &quoted_literal(started))];
        question(&template!("session/EndStalled").spell_alone(words))
    }

    /// Asks what failed prunes have left. At most one row: the oldest sealed slot, its bytes, the bytes left,
    /// and the bytes of live history in newer slots.
    #[must_use]
    pub fn failed_prunes(&self) -> String {
        question(&template!("session/FailedPrunes").spell_with(self.schema(), &[]))
    }

    /// Asks which sessions hold the fences of these claims, in its own transaction. A row for each: the claim's key
    /// ([`Sql::fence_number`]), process id, role, application, maximum seconds for which the fence has been held.
    #[must_use]
    pub fn fence_holders(&self, claims: &[BatchId]) -> String {
        let keys: Vec<_> =
            claims.iter().map(|claim| Self::fence_number(*claim).to_string()).collect();
        let keys = format!("{{{}}}", keys.join(","));
        let text = template!("session/FenceHolders").spell_with(self.schema(), &[("keys", &keys)]);
        format!("{};\n{text};\ncommit", Self::begin(0))
    }

    /// Asks which session has held table locks for longest: on tables of a slot in any mode, or on
    /// any table against writers. One row if one does: process id, role, application, seconds.
    #[must_use]
    pub fn table_holder(&self, slot: Option<Slot>) -> String {
        self.table_holder_preferring(slot, "")
    }

    /// As [`Sql::table_holder`], but finds this transaction if it still holds such a lock. The fifth
    /// column identifies the transaction that was found.
    #[must_use]
    pub fn table_holder_preferring(&self, slot: Option<Slot>, transaction: &str) -> String {
        self.holder_of(slot.map(|slot| format!("_{}$", slot.0)), transaction)
    }

    /// As [`Sql::table_holder`], for the tables of a slot in one ring.
    #[must_use]
    pub fn slot_holder(&self, ring: Ring, slot: Slot) -> String {
        let tables = Relation::of_ring(ring).iter().map(|table| name_in(*table, Some(slot)));
        self.holder_of(Some(format!("^({})$", Vec::from_iter(tables).join("|"))), "")
    }

    fn holder_of(&self, pattern: Option<String>, transaction: &str) -> String {
        let (tables, modes) = match pattern {
            Some(tables) => {
                (tables, "AccessShareLock,RowShareLock,RowExclusiveLock,ShareUpdateExclusiveLock,")
            }
            None => (String::new(), ""),
        };
        let modes =
            format!("{{{modes}ShareLock,ShareRowExclusiveLock,ExclusiveLock,AccessExclusiveLock}}");
        let preferred = quoted_literal(transaction);
        let words: &Words<'_> =
            &[("tables", &tables), ("modes", &modes), ("preferred", &preferred)];
        question(&template!("session/TableHolder").spell_with(self.schema(), words))
    }

    /// Deletes rows of lanes that no queue has, for the owner of the schema.
    #[must_use]
    pub fn remove_unreachable(&self) -> String {
        template!("session/RemoveUnreachable").spell_with(self.schema(), &[])
    }

    /// The key of a claim's fence as `pg_locks` shows it.
    #[must_use]
    pub fn fence_number(claim: BatchId) -> u32 {
        fence_key(&claim).cast_unsigned()
    }

    /// Ends a session and rolls back its transaction.
    #[must_use]
    pub fn end_backend(pid: i32) -> String {
        question(&template!("session/EndBackend").spell_alone(&[("pid", &pid)]))
    }

    /// Does the work of [`Step::EnqueueReady`] and [`Step::EnqueueDeferred`] in one statement, which
    /// returns the rows of the first and then those of the second.
    #[must_use]
    pub fn enqueue_mixed(&self, ready: &[NewJob], deferred: &[(NewJob, Instant)]) -> Statement {
        enqueue_mixed(&self.texts, ready, deferred)
    }

    /// Whether the step's statement qualifies all names, and so is safe under any search path (H85).
    #[must_use]
    pub const fn ignores_search_path(step: &Step) -> bool {
        step.fits_any_snapshot()
            || step.is_self_contained()
            || matches!(
                step,
                Step::PauseQueue { .. }
                    | Step::ResumeQueue { .. }
                    | Step::AwaitStandby
                    | Step::ReadSchedules { .. }
                    | Step::StoreSchedule { .. }
            )
    }

    /// Makes names resolve in `pg_catalog` alone and applies the engine's planner settings, in a
    /// caller's transaction, until [`Sql::restore_search_path`].
    #[must_use]
    pub const fn clear_search_path() -> &'static str {
        include_str!("../sql/session/ClearSearchPath.sql")
    }

    /// Makes the server send the warning of an unreplicated commit, on a connection without [`Sql::prepare_session`].
    #[doc(hidden)]
    #[must_use]
    pub const fn show_warnings() -> &'static str {
        include_str!("../sql/session/ShowWarnings.sql")
    }

    /// Returns whether commits wait for a synchronous standby, and whether the session hides warnings.
    #[doc(hidden)]
    #[must_use]
    pub const fn find_standby() -> &'static str {
        include_str!("../sql/session/FindStandby.sql")
    }

    /// Restores the search path and planner settings of a caller's transaction.
    #[must_use]
    pub const fn restore_search_path() -> &'static str {
        include_str!("../sql/session/RestoreSearchPath.sql")
    }

    /// Asks which schemas hold an installation. One parameter, text: the prefix of their names.
    /// Rows of one column, text: the name.
    #[must_use]
    pub fn installations() -> &'static str {
        static TEXT: LazyLock<String> = LazyLock::new(|| {
            let template = template!("session/Installations");
            params::numbered(&template.spell_alone(&[]), &template.parameters())
        });
        &TEXT
    }

    /// Asks for the server's clock. One row, one `timestamptz`.
    #[must_use]
    pub const fn clock() -> &'static str {
        include_str!("../sql/session/Clock.sql")
    }

    /// Asks for the isolation level of the transaction that it is sent in. One row, one text. It gives the
    /// transaction neither an id nor a lock.
    #[must_use]
    pub const fn isolation() -> &'static str {
        include_str!("../sql/session/Isolation.sql")
    }
}
