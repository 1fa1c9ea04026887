//! Dumps all tables as text, to be compared with PostgreSQL's.
//!
//! A line is `table: column=value ...`, columns by name, lines sorted. Values are what
//! `jsonb_each_text(to_jsonb(row))` gives, with `null` for NULL; columns of time say `set` or `null`, also
//! where they are arrays, and so does `at` in each of a payload's errors. Secrets and revisions
//! are masked in the same way.

use std::fmt::Display;

use awa_core::flow::{Fairness, Limit, Limits, PARKED_AT, Rate};
use awa_core::limits::SCHEMA_VERSION;
use awa_core::{
    Asked, Instant, JobKey, KindOutcomes, LaneId, QueueName, RequestOutcome, Segment, Span,
};

use super::World;
use super::json::{quoted, without_times};
use super::keys::KEY_STATES;
use super::rates::RateRow;
use super::rows::{Body, FlowRow, Link, Taken};
use super::table::Ranges;

/// The default of the columns `protocol`, which only programs of v063 read.
const PROTOCOL: i16 = 1;

fn or_null<T: Display>(value: Option<T>) -> String {
    value.map_or_else(|| "null".to_owned(), |value| value.to_string())
}

fn set<T>(value: Option<T>) -> &'static str {
    if value.is_some() { "set" } else { "null" }
}

fn hex(key: JobKey) -> String {
    format!("\\x{}", hex::encode(key.0))
}

/// Formats an array. One element stands for all if they are equal.
fn shared(values: impl Iterator<Item = i64>) -> String {
    let mut values: Vec<i64> = values.collect();
    if values.iter().all(|v| *v == values[0]) {
        values.truncate(1);
    }
    array(values)
}

fn array(values: impl IntoIterator<Item = i64>) -> String {
    let shown: Vec<String> = values.into_iter().map(|v| v.to_string()).collect();
    format!("[{}]", shown.join(", "))
}

/// The lines of a dump, and how they show times.
struct Dump {
    lines: Vec<String>,
    masks_times: bool,
}

impl Dump {
    fn push(&mut self, line: String) {
        self.lines.push(line);
    }

    fn time(&self, time: impl Into<Option<Instant>>) -> String {
        match time.into() {
            None => "null".to_owned(),
            Some(_) if self.masks_times => "set".to_owned(),
            Some(time) if time > PARKED_AT => "infinity".to_owned(),
            Some(time) => time.unix_us().to_string(),
        }
    }

    fn times(&self, times: impl Iterator<Item = Instant>) -> String {
        if self.masks_times { "set".to_owned() } else { shared(times.map(Instant::unix_us)) }
    }

    fn payload(&self, payload: Option<&String>) -> String {
        if self.masks_times {
            or_null(payload.map(|text| without_times(text)))
        } else {
            or_null(payload)
        }
    }

    /// The columns that all jobs' bodies have. A narrow row has no body and shows `null`.
    fn body(&self, body: Option<&Body>) -> Vec<(&'static str, String)> {
        let key = body.and_then(|b| b.key);
        let place_of = |until| Some(KEY_STATES.iter().position(|state| *state == until)? + 1);
        vec![
            ("args", or_null(body.map(|b| &b.args))),
            ("created_at", self.time(body.map(|b| b.created_at))),
            ("max_attempts", or_null(body.map(|b| b.max_attempts))),
            ("unique_key", or_null(key.map(|(key, _)| hex(key)))),
            ("unique_states", or_null(key.and_then(|(_, until)| place_of(until)))),
        ]
    }
}

/// Adds a line to a dump: `row! { out, table; column = value, ... }`, in any order.
macro_rules! row {
    ($out:ident, $table:expr; $($column:ident = $value:expr),* $(,)?) => {
        $out.push(line($table, vec![$((stringify!($column), $value.to_string())),*]))
    };
    ($out:ident, $table:expr, $more:expr; $($column:ident = $value:expr),* $(,)?) => {
        $out.push(line($table, [vec![$((stringify!($column), $value.to_string())),*], $more].concat()))
    };
}

fn line(table: &str, mut columns: Vec<(&'static str, String)>) -> String {
    columns.sort();
    let shown: Vec<String> =
        columns.iter().map(|(name, value)| format!("{name}={value}")).collect();
    format!("{table}: {}", shown.join(" "))
}

/// The columns for the place of a row of the queue ring.
fn at(at: Segment, lane: LaneId) -> Vec<(&'static str, String)> {
    let mut columns = ready(at);
    columns.push(("lane_id", lane.0.to_string()));
    columns
}

/// The columns for the segment of the ready row.
fn ready(at: Segment) -> Vec<(&'static str, String)> {
    let (slot, generation) = (at.slot.0.to_string(), at.generation.0.to_string());
    vec![("ready_slot", slot), ("ready_generation", generation)]
}

/// The array columns of a claim batch.
fn arrays(jobs: &[&Taken]) -> Vec<(&'static str, String)> {
    // NULL if the id of each job is its position.
    let own = jobs.iter().all(|t| t.job.0 == t.seq.0);
    let ids = (!own).then(|| array(jobs.iter().map(|t| t.job.0)));
    vec![
        ("lane_seqs", array(jobs.iter().map(|t| t.seq.0))),
        ("job_ids", or_null(ids)),
        ("run_leases", shared(jobs.iter().map(|t| t.run_lease.0))),
        ("attempts", shared(jobs.iter().map(|t| i64::from(t.attempt.0)))),
    ]
}

/// The columns of a report that count outcomes and errors.
fn outcomes((span, of): &(Span, Vec<KindOutcomes>)) -> Vec<(&'static str, String)> {
    let errors =
        || of.iter().zip(1..).flat_map(|(kind, place)| kind.errors.iter().map(move |e| (place, e)));
    let tries = || {
        let each = of.iter().zip(1..);
        each.flat_map(|(kind, place)| kind.try_errors.iter().map(move |e| (place, e)))
    };
    vec![
        ("span_us", span.us().to_string()),
        ("completed", array(of.iter().map(|kind| kind.completed))),
        ("retried", array(of.iter().map(|kind| kind.retried))),
        ("failed", array(of.iter().map(|kind| kind.failed))),
        ("error_places", array(errors().map(|(place, _)| place))),
        ("errors", format!("{:?}", errors().map(|(_, (error, _))| error).collect::<Vec<_>>())),
        ("error_counts", array(errors().map(|(_, (_, count))| *count))),
        ("try_places", array(tries().map(|(place, _)| place))),
        ("try_errors", format!("{:?}", tries().map(|(_, (error, _))| error).collect::<Vec<_>>())),
        ("try_counts", array(tries().map(|(_, (_, count))| *count))),
    ]
}

const LIMIT: [&str; 4] = ["running", "rate", "period_us", "burst"];
const GROUP_LIMIT: [&str; 4] = ["group_running", "group_rate", "group_period_us", "group_burst"];

fn limit(names: [&'static str; 4], limit: Limit) -> Vec<(&'static str, String)> {
    let rate = limit.max_rate();
    let values = [
        or_null(limit.max_running()),
        or_null(rate.map(|rate| rate.count())),
        or_null(rate.map(|rate| rate.period().as_micros())),
        or_null(rate.map(|rate| rate.max_burst())),
    ];
    names.into_iter().zip(values).collect()
}

fn limits(of: &Limits) -> Vec<(&'static str, String)> {
    let fair_by = Some(of.fairness()).filter(|by| *by != Fairness::Turn).map(Fairness::as_str);
    let names = [("group_by", of.group_arg()), ("order_by", of.order_arg()), ("fair_by", fair_by)];
    let mut all = [limit(LIMIT, of.queue_limit()), limit(GROUP_LIMIT, of.group_limit())].concat();
    all.extend(names.map(|(column, name)| (column, or_null(name))));
    all.push(("allow_unordered", or_null(of.allows_unordered().then_some(true))));
    all.push(("halt_on_failure", or_null(of.halts_on_failure().then_some(true))));
    all
}

impl World {
    /// The committed rows: see the module's documentation.
    #[must_use]
    pub fn dump(&self) -> String {
        self.dump_into(Dump { lines: Vec::new(), masks_times: true })
    }

    /// Like [`World::dump`], but shows each time that the World stores, in microseconds since 1970.
    #[must_use]
    pub fn dump_with_times(&self) -> String {
        self.dump_into(Dump { lines: Vec::new(), masks_times: false })
    }

    fn dump_into(&self, mut out: Dump) -> String {
        self.dump_rings(&mut out);
        self.dump_queue_ring(&mut out);
        self.dump_attempts(&mut out);
        self.dump_counts(&mut out);
        self.dump_requests(&mut out);
        self.dump_times(&mut out);
        self.dump_promises(&mut out);
        self.dump_limits(&mut out);
        self.dump_rates(&mut out);
        out.lines.sort();
        out.lines.join("\n") + "\n"
    }

    fn dump_rings(&self, out: &mut Dump) {
        let (t, view) = (&self.tables, self.committed());
        for q in t.queues.seen(&view) {
            row! { out, "queues"; queue = q.queue, shards = q.shards, declared_at = "set" }
            if let Some(finished) = q.removed_with {
                row! { out, "removed_queues"; queue = q.queue, finished = finished }
            }
        }
        for q in t.dead_queues.seen(&view) {
            row! { out, "dead_letter_queues"; queue = q.queue, completed = q.completed }
        }
        for l in t.lanes.seen(&view) {
            row! { out, "queue_lanes"; lane_id = l.lane.0, queue = l.queue, priority = l.priority.0,
            enqueue_shard = l.shard.0 }
        }
        for c in t.cursors.seen(&view) {
            row! { out, &format!("{}_ring_state", c.ring); current_slot = c.current.slot.0,
            generation = c.current.generation.0, slot_count = c.slots, singleton = true }
        }
        for r in t.slots.seen(&view) {
            row! { out, &format!("{}_ring_slots", r.ring); slot = r.slot.0,
            generation = r.generation.0, state = r.state, opened_at = out.time(r.opened_at),
            sealed_at = out.time(r.sealed_at) }
        }
    }

    fn dump_queue_ring(&self, out: &mut Dump) {
        let (t, view) = (&self.tables, self.committed());
        for r in t.ready.seen(&view) {
            row! { out, "ready_entries", [at(r.at, r.lane), out.body(Some(&r.body))].concat();
            lane_seq = r.seq.0, job_id = r.job.0, run_at = out.time(r.body.run_at),
            moved_job_id = or_null((r.job.0 != r.seq.0).then_some(r.job.0)),
            attempt = r.attempt.0, run_lease = r.run_lease.0, kind = r.body.kind,
            rejoins = or_null(r.rejoins.then_some(true)), payload = out.payload(r.body.payload.as_ref()) }
        }
        for r in t.tombstones.seen(&view) {
            row! { out, "ready_tombstones", at(r.at, r.lane); lane_seq = r.seq.0, job_id = r.job.0,
            tombstoned_at = "set" }
        }
        for r in t.hidden.seen(&view) {
            row! { out, "receipt_completion_tombstones", at(r.at, r.lane); lane_seq = r.seq.0,
            job_id = r.job.0, deleted_at = "set" }
        }
        for e in t.evidence.seen(&view) {
            let ranges: Vec<(i64, i64)> = e.ranges.iter().collect();
            row! { out, "ready_claim_attempt_batches", at(e.at, e.lane); n = e.n,
            batch_id = or_null(e.batch.map(|b| b.0)), ranges = e.ranges, spent_at = "set",
            spent_to = e.spent_to.0,
            first_seq = or_null(ranges.first().map(|r| r.0)),
            last_seq = or_null(ranges.last().map(|r| r.1 - 1)) }
        }
        for d in t.done.seen(&view) {
            let differs = d.body.as_ref().map_or(d.payload.as_ref(), |b| b.payload.as_ref());
            row! { out, "done_entries", [at(d.at, d.lane), out.body(d.body.as_deref())].concat();
            lane_seq = d.seq.0, job_id = d.job.0, state = d.state, attempt = d.attempt.0,
            run_lease = d.run_lease.0, attempted_at = out.time(d.attempted_at),
            finalized_at = out.time(d.finalized_at), kind = d.kind, payload = out.payload(differs),
            run_at = out.time(d.body.as_ref().map(|b| b.run_at)) }
        }
        for c in t.compact.seen(&view) {
            let jobs: Vec<&Taken> = c.jobs.iter().map(|(taken, _)| taken).collect();
            row! { out, "receipt_completion_batches", [at(c.at, c.lane), arrays(&jobs)].concat();
            claim_slot = c.claim_slot.0, completed_count = jobs.len(), finalized_at = out.time(c.finalized_at),
            first_seq = or_null(jobs.iter().map(|t| t.seq.0).min()),
            last_seq = or_null(jobs.iter().map(|t| t.seq.0).max()),
            attempted_at = out.times(c.jobs.iter().map(|(_, began)| *began)) }
        }
    }

    fn dump_attempts(&self, out: &mut Dump) {
        let (t, view) = (&self.tables, self.committed());
        for d in t.deferred.seen(&view) {
            let at = d.parked.as_deref();
            row! { out, "deferred_jobs", out.body(Some(&d.body)); job_id = d.job.0, lane_id = d.lane.0,
            attempted_at = out.time(d.attempted_at), run_lease = d.run_lease.0,
            attempt = d.attempt.0, state = d.state, kind = d.body.kind,
            payload = out.payload(d.body.payload.as_ref()), run_at = out.time(d.run_at), due_at = out.time(at.map(|at| at.due_at)),
            flow_queue = or_null(at.map(|at| &at.queue)), flow_group = or_null(at.map(|at| &at.group)),
            flow_order = or_null(at.and_then(|at| at.order.as_ref())), flow_number = or_null(at.map(|at| at.number)),
            flow_priority = or_null(at.and_then(|at| Some(at.priority?.0))) }
        }
        for c in t.claims.seen(&view) {
            if let Some(r) = c.carried {
                row! { out, "lease_claims", at(c.ready, c.lane); claim_slot = c.slot.0,
                issued_slot = r.claim_slot.0, receipt_id = r.id().0, job_id = r.job.0,
                run_lease = r.run_lease.0, attempt = c.jobs[0].attempt.0, lane_seq = c.jobs[0].seq.0,
                claimed_at = out.time(c.claimed_at), deadline_at = out.time(c.deadline_at), worker_id = or_null(c.worker.map(|w| w.0)) }
                continue;
            }
            let jobs: Vec<&Taken> = c.jobs.iter().collect();
            row! { out, "lease_claim_batches", [at(c.ready, c.lane), arrays(&jobs)].concat();
            claim_slot = c.slot.0, n = jobs.len(), batch_id = c.batch.0, claimed_at = out.time(c.claimed_at),
            deadline_at = out.time(c.deadline_at), worker_id = or_null(c.worker.map(|w| w.0)),
            protocol = PROTOCOL }
        }
        for c in t.closure_batches.seen(&view) {
            let receipts = Ranges::of(c.receipts.iter().map(|r| (r.0, r.0 + 1)));
            row! { out, "lease_claim_closure_batches", ready(c.ready); claim_slot = c.slot.0,
            n = c.receipts.len(), batch_id = c.batch.0, receipts = receipts }
        }
        for c in t.closures.seen(&view) {
            row! { out, "lease_claim_closures", ready(c.ready); claim_slot = c.slot.0,
            batch_id = c.batch.0, receipt_id = c.receipt.0, closed_at = "set" }
        }
        for l in t.leases.seen(&view) {
            row! { out, "leases", at(l.ready, l.lane); lease_slot = l.at.slot.0,
            lease_generation = l.at.generation.0, claim_slot = l.claim_slot.0,
            job_id = l.job.0, run_lease = l.run_lease.0, receipt_id = l.receipt.0,
            lane_seq = l.seq.0, state = l.state, heartbeat_at = "set", deadline_at = out.time(l.deadline_at) }
        }
        self.dump_workers(out);
    }

    fn dump_workers(&self, out: &mut Dump) {
        let (t, view) = (&self.tables, self.committed());
        for w in t.workers.seen(&view) {
            let p = &w.process;
            row! { out, "workers"; worker_id = p.worker.0, beat_at = out.time(w.beat_at), started_at = "set",
            process_id = p.process, host = p.host, version = p.version, protocol = PROTOCOL, schema_version = SCHEMA_VERSION,
            queues = format!("{:?}", p.queues), kinds = format!("{:?}", p.kinds), fires_schedules = w.fires_schedules,
            lease_us = or_null(w.lease.map(|lease| lease.us())) }
        }
        for c in t.cancels.seen(&view) {
            let r = c.receipt;
            row! { out, "cancel_requests"; job_id = r.job.0, run_lease = r.run_lease.0,
            claim_slot = r.claim_slot.0, batch_id = r.batch.0, receipt_id = r.id().0,
            worker_id = or_null(c.worker.map(|w| w.0)), grace_us = c.grace.us(), force_at = out.time(c.force_at) }
        }
        for p in t.saved.seen(&view) {
            row! { out, "attempt_progress"; job_id = p.job.0, run_lease = p.run_lease.0,
            worker_id = p.worker.0, value = p.value }
        }
        for p in t.pauses.seen(&view) {
            let queue = p.queue.as_ref().map_or("", QueueName::as_str);
            row! { out, "pauses"; queue = queue, paused_at = out.time(p.paused_at), until = out.time(p.until.unwrap_or(Instant::LAST)),
            paused_by = p.by, reason = p.reason }
        }
        for status in t.schedules.seen(&view) {
            let (of, job) = (&status.schedule, &status.schedule.job);
            row! { out, "schedules"; name = of.name, revision = "set", expression = of.expression, zone = of.zone,
            queue = job.queue, priority = job.priority.0, enqueue_shard = job.shard.0, kind = job.kind, args = job.args,
            max_attempts = job.max_attempts, payload = or_null(job.payload.as_ref()), catch_up = of.catch_up,
            next_at = out.time(of.next_at), paused_by = or_null(of.paused_by.as_ref()), resumed_at = out.time(of.resumed_at),
            last_at = out.time(of.last_at), last_job_id = or_null(of.last_job.map(|job| job.0)), declared_by = of.declared_by,
            declared_at = out.time(of.declared_at), worker_id = of.worker.0, skip_overlap = status.skip_overlap, awaited_job_id = "null",
            skipped = status.skipped, last_skipped_at = out.time(status.last_skipped_at), error = or_null(status.error()),
            job_options = or_null(status.job_options.as_ref()), undeclared_at = out.time(status.undeclared_at),
            offset_s = or_null(status.offset.map(|offset| offset.seconds)), offset_at = out.time(status.offset.map(|offset| offset.at)),
            stopped_at = out.time(status.stopped_at),
            options_job_id = "null" }
        }
        for p in t.progress.seen(&view) {
            row! { out, "attempt_state"; job_id = p.job.0, run_lease = p.run_lease.0,
            heartbeat_at = "set", progress = "null", leased = true }
        }
    }

    fn dump_promises(&self, out: &mut Dump) {
        let (t, view) = (&self.tables, self.committed());
        for r in t.promises.seen(&view) {
            let p = &r.promise;
            let run_lease = (p.name.is_empty() && p.outcome.is_some()).then_some(r.run_lease.0);
            row! { out, "promises"; job_id = p.job.0, name = p.name, kind = p.kind, run_lease = or_null(run_lease),
            secret = set(p.handle), outcome = or_null(p.outcome), value = or_null(p.value.as_ref()),
            check_at = out.time(r.check_at), deadline = out.time(p.deadline), settled_at = out.time(r.settled_at),
            earlier_outcome = or_null(r.earlier), awaited = or_null(r.awaited.map(|job| job.0)),
            is_strict = or_null(r.is_strict.then_some(true)), body = set(r.body.as_ref()),
            is_in_doubt = or_null(r.is_in_doubt.then_some(true)),
            is_deliberate = or_null(r.is_deliberate.then_some(true)), has_run_hook = or_null(r.has_run_hook),
            kept_body = set(r.kept_body.as_ref()), terms = set(r.terms.as_ref()), sent_at = out.time(r.sent_at),
            enqueued_at = out.time(r.body.as_ref().or(r.kept_body.as_ref()).map(|(_, b)| b.created_at)),
            last_sent = or_null(r.inbox.last_sent), last_read = or_null(r.inbox.last_read),
            receiver = or_null(r.inbox.receiver.as_ref()), address = or_null(r.address.as_ref()) }
            for (number, m) in (1..).zip(&r.inbox.messages) {
                row! { out, "messages"; job_id = p.job.0, mailbox = p.name, number = number, id = m.id,
                value = m.value, sent_at = out.time(m.sent_at) }
            }
        }
        for link in t.links.seen(&view) {
            match link {
                Link::Need { job, on, gates, child } => {
                    row! { out, "needs"; job_id = job.0, on_job = on.0, gates = gates, child = or_null(*child) }
                }
                Link::Watch(w) => {
                    let others = (!w.others.is_empty()).then_some(&w.others);
                    let jobs = others.map(|all| array(all.iter().map(|(job, _)| job.0)));
                    let names =
                        others.map(|all| Vec::from_iter(all.iter().map(|(_, name)| quoted(name))));
                    let names = names.map(|names| format!("[{}]", names.join(", ")));
                    row! { out, "watches"; job_id = w.job.0, on_job = w.on_job.0, on_name = w.on_name,
                    other_jobs = or_null(jobs), other_names = or_null(names),
                    run_lease = or_null(w.run_lease.map(|lease| lease.0)) }
                }
                Link::WakeUp(_, jobs) => {
                    row! { out, "wake_ups"; job_ids = array(jobs.iter().map(|job| job.0)) }
                }
                Link::Hook { job, on_cancel, lane, body } => {
                    row! { out, "failure_hooks"; job_id = job.0, lane_id = lane.0, on_cancel = on_cancel, kind = body.kind,
                    args = body.args, max_attempts = body.max_attempts, payload = out.payload(body.payload.as_ref()) }
                }
            }
        }
    }

    fn dump_rates(&self, out: &mut Dump) {
        let period_us = |rate: Rate| rate.period().as_micros();
        for RateRow { named, bucket } in self.tables.rates.seen(&self.committed()) {
            row! { out, "named_rates"; name = named.name, rate = named.rate.count(), period_us = period_us(named.rate),
            burst = named.rate.max_burst(), declared_rate = or_null(named.declared.map(Rate::count)),
            declared_period_us = or_null(named.declared.map(period_us)), declared_burst = or_null(named.declared.map(Rate::max_burst)) }
            row! { out, "rate_buckets"; name = named.name, revision = "set", read_at = out.time(bucket.read_at),
            level = bucket.level, hold_us = bucket.hold_us, held_cost = bucket.held_cost }
        }
    }

    fn dump_limits(&self, out: &mut Dump) {
        for (queue, row) in self.tables.flows.seen(&self.committed()) {
            match row {
                FlowRow::Settings(s) => {
                    row! { out, "queue_limits", limits(&s.limits.clone().unwrap_or_default()); queue = queue,
                    epoch = s.epoch, version = s.version, is_removed = s.limits.is_none() }
                }
                FlowRow::Declared(declared) => {
                    row! { out, "declared_limits", limits(declared); queue = queue }
                }
                FlowRow::Override(group, own) => {
                    row! { out, "group_limits", limit(LIMIT, *own); queue = queue, group_name = group }
                }
                FlowRow::Pause(group, until) => {
                    row! { out, "group_pauses"; queue = queue, group_name = group, until = out.time(*until) }
                }
                FlowRow::Halt(key, halt, _) => {
                    row! { out, "halted_keys"; queue = queue, group_name = key.group, order_name = key.name,
                    job_id = halt.failed_job().map_or(0, |job| job.0), halted_at = "set" }
                }
                FlowRow::Flow(f) => {
                    row! { out, "flow_queues"; queue = queue, revision = "set", epoch = f.epoch, version = f.version,
                    clock = f.clock, read_at = "set", checked_at = f.checked_at, running = f.running, level = f.bucket.level,
                    level_at = f.bucket.at, counter = f.counter, due_from = f.due_from, expires_from = f.expires_from,
                    attempts_from = f.attempts_from.0, rekey_after = or_null(f.rekey_after.map(|job| job.0)),
                    review_from = or_null(f.review_from.as_ref()), sweep_group = f.sweep_from.group, sweep_order = f.sweep_from.name,
                    heads = f.heads }
                }
                FlowRow::Group(g) => {
                    row! { out, "flow_groups"; queue = queue, revision = "set", group_name = g.name, running = g.running,
                    level = g.bucket.level, level_at = g.bucket.at, due = or_null(g.due), expires = or_null(g.expires), turn = g.turn,
                    servings = g.servings, lines = array(g.lines.iter().flat_map(|line| [line.waiting, line.cursor])) }
                }
                FlowRow::Order(o) => {
                    row! { out, "flow_orders"; queue = queue, revision = "set", group_name = o.key.group, order_name = o.key.name,
                    head = o.head.0, running = o.running, after_number = o.cursor }
                }
                FlowRow::Attempt(a) => {
                    row! { out, "flow_attempts"; queue = queue, receipt_id = a.receipt.0, job_id = a.job.0,
                    group_name = a.group, order_name = or_null(a.order.as_ref()) }
                }
            }
        }
    }

    fn dump_times(&self, out: &mut Dump) {
        let (t, view) = (&self.tables, self.committed());
        for r in t.time_reports.seen(&view) {
            let buckets = || {
                r.of.iter()
                    .zip(1..)
                    .flat_map(|(k, place)| k.times.stored().map(move |b| (place, b)))
            };
            row! { out, "time_reports", outcomes(&r.outcomes); is_sampled = r.is_sampled, worker_id = r.worker.0, report = r.report, reported_at = out.time(r.at),
            queues = format!("{:?}", r.of.iter().map(|k| &k.queue).collect::<Vec<_>>()),
            kinds = format!("{:?}", r.of.iter().map(|k| &k.kind).collect::<Vec<_>>()),
            places = array(buckets().map(|(place, _)| place)),
            buckets = array(buckets().map(|(_, (bucket, _, _))| bucket.into())),
            runs = array(buckets().map(|(_, (_, runs, _))| runs)),
            waits = array(buckets().map(|(_, (_, _, waits))| waits)) }
        }
    }

    fn dump_requests(&self, out: &mut Dump) {
        let (t, view) = (&self.tables, self.committed());
        for r in t.requests.seen(&view) {
            let (verb, grace) = match r.asked {
                Asked::Cancel { grace } => ("cancel", Some(grace.us())),
                Asked::Retry => ("retry", None),
            };
            row! { out, "requests"; request_id = r.id, verb = verb, job_id = r.job.0, grace_us = or_null(grace),
            requested_at = "set", is_deliberate = or_null(r.is_deliberate) }
        }
        for r in t.settled.seen(&view) {
            let job = (r.outcome == RequestOutcome::Stopping).then(|| format!(" {}", r.job.0));
            let outcome = format!("{}{}", r.outcome, job.unwrap_or_default());
            row! { out, "request_outcomes"; request_id = r.id, outcome = outcome, settled_at = out.time(r.at) }
        }
    }

    fn dump_counts(&self, out: &mut Dump) {
        let (t, view) = (&self.tables, self.committed());
        for d in t.deltas.seen(&view) {
            row! { out, "queue_terminal_count_deltas", at(d.at, d.lane);
            counter_bucket = d.bucket.0, state = d.state, delta = d.delta }
        }
        for c in t.folded.seen(&view) {
            row! { out, "queue_terminal_live_counts"; ready_slot = c.slot.0, lane_id = c.lane.0,
            counter_bucket = c.bucket.0, state = c.state, count = c.count }
        }
        for r in t.retentions.seen(&view) {
            if r.jobs == super::rows::Retention::COMPLETED {
                row! { out, "completed_retention"; singleton = true, retention_us = r.span.us() }
            } else {
                row! { out, "retentions"; jobs = r.jobs, retention_us = r.span.us() }
            }
        }
        for y in t.yields.seen(&view) {
            row! { out, "prune_yields"; singleton = true, dump_since = set(y.dump), dump_seen_at = set(y.dump),
            dump_bytes = or_null(y.dump.map(|d| d.bytes)), standby_since = set(y.standby),
            standby_seen_at = set(y.standby), standby_bytes = or_null(y.standby.map(|d| d.bytes)),
            mark_xmin = or_null(y.mark.map(|m| m.xmin.0)), marked_at = set(y.mark) }
        }
        for count in t.truncations.seen(&view) {
            row! { out, "truncations"; singleton = true, count = count }
        }
        for r in t.rollups.seen(&view) {
            row! { out, "queue_terminal_rollups"; lane_id = r.lane.0,
            pruned_completed_count = r.other, pruned_failed_count = r.failed }
        }
        for r in t.restored.seen(&view) {
            row! { out, "queue_restored_counts"; lane_id = r.lane.0, last_seq = r.last_seq.0,
            failed = r.failed, cancelled = r.cancelled }
        }
        for r in t.open_retries.seen(&view) {
            row! { out, "open_retries"; selection = r.selection, opened_at = out.time(r.opened_at),
            job_ids = array(r.roots.iter().map(|job| job.0)) }
        }
        for k in t.keys.seen(&view) {
            row! { out, "job_keys"; key = hex(k.key), job_id = or_null(k.job.map(|j| j.0)),
            lane_id = or_null(k.lane.map(|l| l.0)), until = k.until, free_at = out.time(k.free_at),
            digest = or_null(k.call.as_ref().map(|(digest, _)| hex(JobKey(digest.0)))),
            jobs = or_null(k.call.as_ref().map(|(_, jobs)| array(jobs.iter().map(|job| job.0)))),
            turn_slot = or_null(k.turn.map(|(slot, _)| slot.0)), turn_receipt = or_null(k.turn.map(|(_, r)| r.0)) }
        }
        for trust in t.trust.seen(&view) {
            row! { out, "terminal_count_trust"; singleton = true, trusted = trust.trusted }
        }
    }
}
