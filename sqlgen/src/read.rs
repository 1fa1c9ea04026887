//! Reads a step's reply from the server's answer, by the columns that its `.sql` file declares.
//!
//! [`Row::get`] compares the name with each column's. Answers with a row for each job use [`Row::at`] instead, with a place that the
//! compiler finds in the declaration.

pub(crate) mod claimed;
mod deaths;
mod installation;
mod jobs;
mod limits;
mod promises;
mod rates;
mod schedules;
mod yielding;

use awa_core::reply::Polled;
use awa_core::reply::answers::Kind;
use awa_core::{
    Generation, Instant, JobId, JobTimes, KindTimes, Lane, LaneId, LaneSeq, ListedQueue,
    ListedWorker, Miscount, OldestJob, Opening, Pause, Priority, QueueCounts, QueueName, ReceiptId,
    Reply, RequestId, Ring, RingView, Segment, Shard, SilentWorker, Slot, SlotLoad, SlotState,
    SlotView, Snapshot, Span, Step, TerminalSurvey, WaitingJobs, WorkerId, WorkerProcess, Xid,
};

use crate::row::{Answer, Misshapen, Row, Timestamptz, Xid8};
use crate::template::template;

/// Reads the reply to `step`: one match arm per kind of answer.
///
/// # Errors
/// The answer doesn't have the columns or rows that the step's `.sql` file promises.
#[allow(clippy::too_many_lines, reason = "one arm a kind of answer")]
pub fn read<R: Row>(step: &Step, answer: Answer<R>) -> Result<Reply, Misshapen> {
    let rows = match answer {
        Answer::Rows(rows) => rows,
        Answer::Copied(rows) => return Ok(Reply::Copied(rows)),
        Answer::Done => Vec::new(),
    };
    let rows = &rows[..];
    // See leaf/is_read_committed.sql.
    let is_rejected = rows.is_empty() && step.is_self_contained() && step.is_read();
    Ok(match if is_rejected { Kind::IsolationRejected } else { step.answer() } {
        Kind::Locked => Reply::Locked,
        Kind::Tried => Reply::Tried { locked: only(rows)?.get("locked")? },
        Kind::Truncated => Reply::Truncated,
        Kind::Woken => Reply::Woken,
        Kind::Copied => return Err(Misshapen::new("a copy that counted no rows")),
        Kind::Marked => marked(only(rows)?)?,
        Kind::RingObserved => Reply::RingObserved(ring_view(rows)?),
        Kind::Probed => Reply::Probed { held_by: only(rows)?.get("held_by")? },
        Kind::ClaimsCounted => Reply::ClaimsCounted { claims: only(rows)?.get("claims")? },
        Kind::EvidenceCounted => Reply::EvidenceCounted { rows: only(rows)?.get("rows")? },
        Kind::WaitingMeasured => Reply::WaitingMeasured(optional(rows, waiting_jobs)?),
        Kind::Surveyed => Reply::Surveyed(terminal_survey(only(rows)?)?),
        Kind::Carried => {
            let row = only(rows)?;
            Reply::Carried { rows: row.get("rows")?, deltas: row.get("deltas")? }
        }
        Kind::WaitingCarried => {
            let row = only(rows)?;
            Reply::WaitingCarried { rows: row.get("rows")?, passed_over: row.get("passed_over")? }
        }
        Kind::Folded => {
            let row = only(rows)?;
            Reply::Folded { other: row.get("other")?, failed: row.get("failed")? }
        }
        Kind::FailuresCounted => Reply::FailuresCounted(each(rows, |row| {
            Ok((LaneId(row.get("lane_id")?), row.get("failures")?))
        })?),
        Kind::WasteMeasured => {
            let row = only(rows)?;
            Reply::WasteMeasured { bytes: row.get("bytes")?, dead_bytes: row.get("dead_bytes")? }
        }
        Kind::LoadsObserved => Reply::LoadsObserved(each(rows, slot_load)?),
        Kind::SlotsFound => Reply::SlotsFound(each(rows, |row| Ok(Slot(row.get("slot")?)))?),
        Kind::DeltasFolded => {
            let row = only(rows)?;
            Reply::DeltasFolded { rows: row.get("rows")?, sum: row.get("sum")? }
        }
        Kind::Rebuilt => {
            let (row, miscounts) = (only(rows)?, miscounts(only(rows)?)?);
            Reply::Rebuilt { rows: row.get("rows")?, sum: row.get("sum")?, miscounts }
        }
        Kind::Counted => Reply::Counted(optional(rows, queue_counts)?),
        Kind::ManyCounted => {
            Reply::ManyCounted(each(rows, |row| Ok((queue_name(row)?, queue_counts(row)?)))?)
        }
        Kind::PrunedFailed => Reply::PrunedFailed(optional(rows, |row| row.get("pruned_failed"))?),
        Kind::LanesFound => Reply::LanesFound(each(rows, lane)?),
        Kind::Enqueued => {
            let xid = rows.first().map(|row| row.get("xid")).transpose()?;
            Reply::Enqueued { jobs: enqueued(rows)?, xid: xid.map(|Xid8(xid)| xid) }
        }
        Kind::KeyedEnqueued => {
            let first = rows.first().ok_or_else(|| Misshapen::new("no job was enqueued"))?;
            let Xid8(xid) = first.get("xid")?;
            let ids = each(rows, |row| Ok(row.get::<Option<i64>>("job_id")?.map(JobId)))?;
            Reply::KeyedEnqueued { jobs: ids.into_iter().flatten().collect(), xid }
        }
        Kind::UniqueEnqueued => Reply::UniqueEnqueued(jobs::unique_enqueue(step, only(rows)?)?),
        Kind::TokenRead => Reply::TokenRead(optional(rows, jobs::token)?),
        Kind::KeysRetaken => Reply::KeysRetaken(each(rows, jobs::retaken_key)?),
        Kind::JobsSurveyed => Reply::JobsSurveyed(each(rows, jobs::surveyed)?),
        Kind::SuccessesRead => Reply::SuccessesRead(each(rows, jobs::success)?),
        Kind::HoldersFound => Reply::HoldersFound(each(rows, jobs::holder)?),
        Kind::TurnTaken => {
            let (row, newest) = (only(rows)?, only(rows)?.get::<Option<i64>>("newest")?);
            Reply::TurnTaken { taken: row.get("taken")?, newest: newest.map(JobId) }
        }
        Kind::KeysForgotten => {
            let (row, last) = (only(rows)?, jobs::key(only(rows)?, "last")?);
            Reply::KeysForgotten { forgotten: row.get("forgotten")?, last }
        }
        Kind::CursorRead => Reply::CursorRead(segment(only(rows)?)?),
        Kind::Promoted => Reply::Promoted(each(rows, job_and_lane)?),
        Kind::NextDue => {
            let due = instant(only(rows)?, "due")?;
            let row = only(rows)?;
            let now = row.get::<Timestamptz>("now")?.0;
            Reply::NextDue { now, due, requests: row.get("asked")? }
        }
        Kind::PositionRead => {
            let row = only(rows)?;
            let open = Opening { segment: segment(row)?, strays: row.get("strays")? };
            let (last, paused) = (LaneSeq(row.get("position")?), row.get("paused")?);
            Reply::PositionRead { last, open, paused, requests: row.get("asked")? }
        }
        Kind::Claimed => Reply::Claimed(claimed::claimed(rows)?),
        Kind::OwnXid => {
            let id: Option<i64> = only(rows)?.get("xid")?;
            Reply::OwnXid(id.map(|id| Xid(id.cast_unsigned())))
        }
        Kind::ClaimConfirmed => Reply::ClaimConfirmed(only(rows)?.get::<Timestamptz>("now")?.0),
        Kind::HistoryRead => {
            let id: Option<i64> = only(rows)?.get("history")?;
            Reply::HistoryRead(id.map(awa_core::HistoryId::new))
        }
        Kind::StillOpen => {
            let open = |row: &R| {
                let xid: i64 = row.get("xid")?;
                let is_open: Option<bool> = row.get("open")?;
                Ok((is_open == Some(true)).then_some(Xid(xid.cast_unsigned())))
            };
            Reply::StillOpen(each(rows, open)?.into_iter().flatten().collect())
        }
        Kind::Polled => Reply::Polled(polled(only(rows)?)?),
        Kind::OpenPolled => {
            let row = only(rows)?;
            let open = Opening { segment: segment(row)?, strays: row.get("strays")? };
            let xid = row.get::<Option<i64>>("xid")?.map(|id| Xid(id.cast_unsigned()));
            Reply::OpenPolled {
                polled: polled(row)?,
                position: LaneSeq(row.get("position")?),
                open,
                xid,
            }
        }
        Kind::WorkChecked => {
            let row = only(rows)?;
            Reply::WorkChecked(awa_core::ops::DueWork {
                now: row.get::<Timestamptz>("now")?.0,
                due: instant(row, "due")?,
                requests: row.get("requests")?,
                wake_ups: row.get("wake_ups")?,
                reviews: row.get("reviews")?,
            })
        }
        Kind::WatchesChecked => Reply::WatchesChecked {
            is_watched: only(rows)?.get("is_watched")?,
            is_among_others: only(rows)?.get("is_among_others")?,
        },
        Kind::WakeUpsTaken => {
            let jobs: Vec<i64> = only(rows)?.get("job_ids")?;
            let jobs = jobs.into_iter().map(JobId).collect();
            Reply::WakeUpsTaken { jobs, is_full: only(rows)?.get("is_full")? }
        }
        Kind::RescuesChecked => {
            Reply::RescuesChecked { may_be_due: only(rows)?.get("may_be_due")? }
        }
        Kind::RingsChecked => {
            let row = only(rows)?;
            let now = row.get::<Timestamptz>("now")?.0;
            Reply::RingsChecked {
                now,
                digest: row.get("digest")?,
                open_bytes: row.get("open_bytes")?,
            }
        }
        Kind::IsolationRejected => Reply::IsolationRejected,
        Kind::LeaseMaterialized => {
            Reply::LeaseMaterialized { is_open: only(rows)?.get("is_open")? }
        }
        Kind::Overdue => Reply::Overdue(each(rows, claimed::overdue)?),
        Kind::DeathsRead => Reply::DeathsRead(each(rows, deaths::casualty)?),
        Kind::Beaten => {
            let silent_us: Option<i64> = only(rows)?.get("silent_us")?;
            Reply::Beaten { silent_for: silent_us.map(span), cancels: cancels(only(rows)?)? }
        }
        Kind::AttemptFound => Reply::AttemptFound(optional(rows, claimed::open_attempt)?),
        Kind::CancelsFound => Reply::CancelsFound(each(rows, claimed::cancel_request)?),
        Kind::ClaimsFound => Reply::ClaimsFound(each(rows, claimed::claim_id)?),
        Kind::AttemptsFound => Reply::AttemptsFound(each(rows, claimed::attempt_id)?),
        Kind::WorkerCancelsFound => Reply::WorkerCancelsFound(each(rows, claimed::worker_cancel)?),
        Kind::RequestsAppended => {
            let id = |row: &R| Ok(RequestId(row.get("request_id")?));
            Reply::RequestsAppended(each(rows, id)?)
        }
        Kind::RequestsFound => Reply::RequestsFound(each(rows, jobs::request)?),
        Kind::RequestsSettled => Reply::RequestsSettled(only(rows)?.get("settled")?),
        Kind::TimesRead => Reply::TimesRead(each(rows, kind_times)?),
        Kind::SilentFound => Reply::SilentFound(each(rows, silent_worker)?),
        Kind::DeclaredLeasesRead => Reply::DeclaredLeasesRead(each(rows, declared_lease)?),
        Kind::WorkersListed => Reply::WorkersListed(each(rows, listed_worker)?),
        Kind::Closed => Reply::Closed(closed(rows)?),
        Kind::ReceiptsFound => Reply::ReceiptsFound(closed(rows)?),
        Kind::Located => Reply::Located(optional(rows, jobs::location)?),
        Kind::ReadyLocated => Reply::ReadyLocated(each(rows, jobs::ready_ref)?),
        Kind::LastIdRead => Reply::LastIdRead(JobId(only(rows)?.get("job_id")?)),
        Kind::Matched => Reply::Matched(each(rows, jobs::terminal_ref)?),
        Kind::RetentionRead => {
            let (row, mut stored) = (only(rows)?, awa_core::StoredRetention::default());
            stored.failed = row.get::<Option<i64>>("failed_us")?.map(|us| span(us).into());
            stored.dead_letter =
                row.get::<Option<i64>>("dead_letter_us")?.map(|us| span(us).into());
            stored.completed = row.get::<Option<i64>>("completed_us")?.map(|us| span(us).into());
            Reply::RetentionRead(stored)
        }
        Kind::ReadersFound => Reply::ReadersFound(yielding::readers(only(rows)?)?),
        Kind::YieldsRead => yielding::yields(only(rows)?)?,
        Kind::PausesRead => Reply::PausesRead(each(rows, pause)?),
        Kind::QueuesListed => Reply::QueuesListed(each(rows, listed_queue)?),
        Kind::SchedulesRead => schedules::read(rows)?,
        Kind::RemovalsRead => Reply::RemovalsRead(each(rows, schedules::removal)?),
        Kind::Moved => Reply::Moved(each(rows, job_and_lane)?),
        Kind::JobLoaded => jobs::loaded(optional(rows, jobs::readable)?)?,
        Kind::JobsSearched => Reply::JobsSearched(each(rows, jobs::found)?),
        Kind::JobsListed => Reply::JobsListed(each(rows, jobs::readable)?),
        Kind::JobsTracked => promises::tracked(only(rows)?)?,
        Kind::SignalSent => promises::signal_sent(only(rows)?)?,
        Kind::MessageSent => promises::message_sent(only(rows)?)?,
        Kind::MessagesRead => Reply::MessagesRead(each(rows, promises::message)?),
        Kind::PromiseWritten => promises::written(only(rows)?)?,
        Kind::BatchCancelled => Reply::BatchCancelled { members: only(rows)?.get("members")? },
        Kind::JobsFound => Reply::JobsFound(each(rows, |row| Ok(JobId(row.get("job_id")?)))?),
        Kind::WatchesLocked => Reply::WatchesLocked(each(rows, promises::watch)?),
        Kind::NeedsFound => Reply::NeedsFound(each(rows, promises::need)?),
        Kind::NeedsRead => Reply::NeedsRead(each(rows, promises::related)?),
        Kind::RestoresCounted => Reply::RestoresCounted(each(rows, restores)?),
        Kind::NeedsSurveyed => promises::surveyed(rows)?,
        Kind::RelativesRead => Reply::RelativesRead(each(rows, promises::relative)?),
        Kind::WorkflowsFound => promises::workflows(rows)?,
        Kind::JobsDescribed => Reply::JobsDescribed(each(rows, promises::summary)?),
        Kind::PromisesRead => promises::promises(rows)?,
        Kind::MembersCounted => Reply::MembersCounted(promises::progress(only(rows)?)?),
        Kind::DuePromisesLocked => promises::due(rows)?,
        Kind::Executed => Reply::Executed,
        Kind::LeaseTaken => Reply::LeaseTaken(installation::lease(only(rows)?)?),
        Kind::LeaseChecked => Reply::LeaseChecked { leads: only(rows)?.get("leads")? },
        Kind::HomeRead => Reply::HomeRead(installation::home(only(rows)?)?),
        Kind::CopiesExpected => {
            let until_us = optional(rows, |row| row.get("until_us"))?;
            Reply::CopiesExpected(until_us.map(Instant::from_unix_us))
        }
        Kind::BehindFound => Reply::BehindFound(each(rows, installation::behind)?),
        Kind::WitnessDrawn => Reply::WitnessDrawn(installation::witness(only(rows)?)?),
        Kind::WitnessChecked => Reply::WitnessChecked { settled: only(rows)?.get("settled")? },
        Kind::PassedOverFound => Reply::PassedOverFound(each(rows, |row| {
            Ok((LaneId(row.get("lane_id")?), row.get("jobs")?))
        })?),
        Kind::PassedOverChecked => {
            Reply::PassedOverChecked { passed_over: only(rows)?.get("passed_over")? }
        }
        Kind::JobsRequeued => {
            Reply::JobsRequeued(each(rows, |row| installation::requeued(step, row))?)
        }
        Kind::LimitsChanged => limits::changed(step, only(rows)?)?,
        Kind::FlowRead => limits::flow_read(only(rows)?)?,
        Kind::ArrivalsFound => limits::arrivals(rows)?,
        Kind::ClaimedInPlace => {
            Reply::ClaimedInPlace(each(rows, |row| limits::claimed_job(row, 0))?)
        }
        Kind::AttemptsChecked => Reply::AttemptsChecked(each(rows, limits::attempt)?),
        Kind::InLanesListed => Reply::InLanesListed(each(rows, limits::in_lane)?),
        Kind::ParkedFound if matches!(step, Step::FindParked { .. }) => {
            Reply::ParkedFound(each(rows, limits::claimable)?)
        }
        Kind::ParkedFound => Reply::ParkedFound(each(rows, limits::parked)?),
        Kind::GroupsListed => Reply::GroupsListed(each(rows, |row| row.get("group_name"))?),
        Kind::OrdersListed => Reply::OrdersListed(each(rows, limits::order_key)?),
        Kind::HaltsListed => Reply::HaltsListed(each(rows, limits::halted_key)?),
        Kind::GroupsRead => limits::groups(rows)?,
        Kind::OrdersRead => Reply::OrdersRead(each(rows, limits::order)?),
        Kind::JobsParked => Reply::JobsParked { jobs: only(rows)?.get("jobs")? },
        Kind::JobsServed => Reply::JobsServed(each(rows, limits::served)?),
        Kind::RatesRead => Reply::RatesRead(each(rows, rates::named)?),
        Kind::RateRemoved => Reply::RateRemoved(only(rows)?.get("existed")?),
        Kind::RateReserved => Reply::RateReserved(rates::reservation(only(rows)?)?),
        Kind::DeclaredLimitsRead => limits::declared(rows)?,
        Kind::LimitsRead => Reply::LimitsRead(each(rows, limits::limited_queue)?),
        Kind::GroupsCounted => Reply::GroupsCounted(each(rows, limits::group_status)?),
        Kind::ParkedRead => Reply::ParkedRead(optional(rows, limits::parked_job)?),
    })
}

fn polled<R: Row>(row: &R) -> Result<Polled, Misshapen> {
    let seen = snapshot(row.get("seen")?)?;
    Ok(Polled { seen, holding: lane_ids(row, "holding")?, paused: lane_ids(row, "paused")? })
}

/// Reads the one row of an answer.
fn only<R: Row>(rows: &[R]) -> Result<&R, Misshapen> {
    match rows {
        [row] => Ok(row),
        rows => Err(Misshapen::new(format!("{} rows where one was promised", rows.len()))),
    }
}

/// Reads an answer of one row or none.
fn optional<'a, R: Row, T>(
    rows: &'a [R],
    read: impl FnOnce(&'a R) -> Result<T, Misshapen>,
) -> Result<Option<T>, Misshapen> {
    if rows.is_empty() { Ok(None) } else { read(only(rows)?).map(Some) }
}

fn each<'a, R: Row, T>(
    rows: &'a [R],
    read: impl FnMut(&'a R) -> Result<T, Misshapen>,
) -> Result<Vec<T>, Misshapen> {
    rows.iter().map(read).collect()
}

fn instant<R: Row>(row: &R, name: &str) -> Result<Option<Instant>, Misshapen> {
    Ok(row.get::<Option<Timestamptz>>(name)?.map(|at| at.0))
}

fn snapshot(text: &str) -> Result<Snapshot, Misshapen> {
    Snapshot::parse(text).ok_or_else(|| Misshapen::new(format!("{text:?} is no snapshot")))
}

fn marked<R: Row>(row: &R) -> Result<Reply, Misshapen> {
    if row.get("exact")? {
        Ok(Reply::Marked)
    } else {
        Err(Misshapen::new("other rows than expected were there to be marked"))
    }
}

fn segment<R: Row>(row: &R) -> Result<Segment, Misshapen> {
    Ok(Segment { slot: Slot(row.get("slot")?), generation: Generation(row.get("generation")?) })
}

fn ring_view<R: Row>(rows: &[R]) -> Result<RingView, Misshapen> {
    let first = rows.first().ok_or_else(|| Misshapen::new("a ring without slots"))?;
    let word: &str = first.get("ring")?;
    let ring = Ring::from_word(word);
    Ok(RingView {
        ring: ring.ok_or_else(|| Misshapen::new(format!("a ring called {word:?}")))?,
        now: first.get::<Timestamptz>("now")?.0,
        current: Segment {
            slot: Slot(first.get("current_slot")?),
            generation: Generation(first.get("current_generation")?),
        },
        slots: each(rows, slot_view)?,
    })
}

fn slot_view<R: Row>(row: &R) -> Result<SlotView, Misshapen> {
    let word: &str = row.get("state")?;
    let state = SlotState::from_word(word);
    Ok(SlotView {
        slot: Slot(row.get("slot")?),
        generation: Generation(row.get("generation")?),
        state: state.ok_or_else(|| Misshapen::new(format!("a slot in state {word:?}")))?,
        opened_at: row.get::<Timestamptz>("opened_at")?.0,
        sealed_at: instant(row, "sealed_at")?,
    })
}

fn slot_load<R: Row>(row: &R) -> Result<SlotLoad, Misshapen> {
    Ok(SlotLoad {
        slot: Slot(row.get("slot")?),
        bytes: row.get("bytes")?,
        has_droppable: row.get("has_droppable")?,
        droppable_hint: row.get("droppable_hint")?,
        carried_hint: row.get("carried_hint")?,
        dead_bytes: row.get("dead_bytes")?,
        newest_fact_at: instant(row, "newest_fact_at")?,
    })
}

fn waiting_jobs<R: Row>(row: &R) -> Result<WaitingJobs, Misshapen> {
    Ok(WaitingJobs {
        jobs: row.get("jobs")?,
        bytes: row.get("bytes")?,
        oldest: JobId(row.get("job_id")?),
        position: LaneSeq(row.get("lane_seq")?),
        lane: LaneId(row.get("lane_id")?),
        queue: row.get("queue")?,
        since: row.get::<Timestamptz>("due_since")?.0,
    })
}

fn terminal_survey<R: Row>(row: &R) -> Result<TerminalSurvey, Misshapen> {
    Ok(TerminalSurvey {
        carried: row.get("carried")?,
        bodies_missing: row.get("bodies_missing")?,
        failed: row.get("failed")?,
        other: row.get("other")?,
        compact: row.get("compact")?,
        kept: row.get("kept")?,
        passed_over: row.get("passed_over")?,
        miscounts: miscounts(row)?,
    })
}

fn miscounts<R: Row>(row: &R) -> Result<Vec<Miscount>, Misshapen> {
    let queues: Vec<String> = row.get("miscounted_queues")?;
    let states: Vec<String> = row.get("miscounted_states")?;
    let told: Vec<i64> = row.get("miscounted_told")?;
    let found: Vec<i64> = row.get("miscounted_found")?;
    let counts = told.into_iter().zip(found);
    let miscount = |((queue, state), (counter, rows))| Miscount { queue, state, counter, rows };
    Ok(queues.into_iter().zip(states).zip(counts).map(miscount).collect())
}

fn restores<R: Row>(row: &R) -> Result<(QueueName, i64), Misshapen> {
    let queue = QueueName::existing(row.get("queue")?);
    Ok((queue.map_err(|error| Misshapen::new(error.to_string()))?, row.get("restored")?))
}

fn queue_counts<R: Row>(row: &R) -> Result<QueueCounts, Misshapen> {
    Ok(QueueCounts {
        available: row.get("available")?,
        scheduled: row.get("scheduled")?,
        retryable: row.get("retryable")?,
        running: row.get("running")?,
        waiting_external: row.get("waiting_external")?,
        completed: row.get("completed")?,
        failed: row.get("failed")?,
        cancelled: row.get("cancelled")?,
        pruned_other: row.get("pruned_other")?,
        pruned_failed: row.get("pruned_failed")?,
    })
}

fn listed_worker<R: Row>(row: &R) -> Result<ListedWorker, Misshapen> {
    let process = WorkerProcess {
        worker: WorkerId(row.get("worker_id")?),
        host: row.get("host")?,
        process: row.get("process_id")?,
        version: row.get("version")?,
        queues: row.get("queues")?,
        kinds: row.get("kinds")?,
    };
    let schema_version = row.get::<i32>("schema_version")?.cast_unsigned();
    Ok(ListedWorker { process, silent_for: span(row.get("silent_us")?), schema_version })
}

fn declared_lease<R: Row>(row: &R) -> Result<(WorkerId, Span), Misshapen> {
    Ok((WorkerId(row.get("worker_id")?), span(row.get("lease_us")?)))
}

fn silent_worker<R: Row>(row: &R) -> Result<SilentWorker, Misshapen> {
    Ok(SilentWorker {
        worker: WorkerId(row.get("worker_id")?),
        beat_at: row.get::<Timestamptz>("beat_at")?.0,
        silent_for: span(row.get("silent_us")?),
        host: row.get("host")?,
        process: row.get("process_id")?,
    })
}

/// Reads the attempts of a worker that are to be cancelled, each with the grace of its handler.
fn cancels<R: Row>(row: &R) -> Result<Vec<(ReceiptId, Span)>, Misshapen> {
    let receipts: Option<Vec<i64>> = row.get("cancelled")?;
    let graces_us: Option<Vec<i64>> = row.get("graces_us")?;
    let graces = graces_us.unwrap_or_default().into_iter().map(span);
    Ok(receipts.unwrap_or_default().into_iter().map(ReceiptId).zip(graces).collect())
}

fn kind_times<R: Row>(row: &R) -> Result<KindTimes, Misshapen> {
    let [buckets, runs, waits] = ["buckets", "runs", "waits"].map(|name| row.get::<Vec<i64>>(name));
    let (mut times, counts) = (JobTimes::default(), runs?.into_iter().zip(waits?));
    for (bucket, (runs, waits)) in buckets?.into_iter().zip(counts) {
        let restored = times.restore((bucket, runs, waits));
        restored.ok_or_else(|| Misshapen::new(format!("bucket {bucket} of times is unknown")))?;
    }
    Ok(KindTimes { queue: row.get("queue")?, kind: row.get("kind")?, times })
}

fn pause<R: Row>(row: &R) -> Result<Pause, Misshapen> {
    let queue: &str = row.get("queue")?;
    let queue = (!queue.is_empty()).then(|| QueueName::existing(queue)).transpose();
    Ok(Pause {
        queue: queue.map_err(|error| Misshapen::new(error.to_string()))?,
        paused_at: row.get::<Timestamptz>("paused_at")?.0,
        until: instant(row, "until")?,
        by: row.get("paused_by")?,
        reason: row.get("reason")?,
    })
}

fn queue_name<R: Row>(row: &R) -> Result<QueueName, Misshapen> {
    QueueName::existing(row.get("queue")?).map_err(|error| Misshapen::new(error.to_string()))
}

fn listed_queue<R: Row>(row: &R) -> Result<ListedQueue, Misshapen> {
    let (job, now): (Option<i64>, Timestamptz) = (row.get("oldest_job")?, row.get("now")?);
    let due = job.zip(instant(row, "due_since")?);
    Ok(ListedQueue {
        queue: queue_name(row)?,
        workers: row.get("workers")?,
        oldest: due.map(|(job, since)| OldestJob { job: JobId(job), waits: now.0.since(since) }),
    })
}

/// A span in microseconds; the statements give none below zero.
const fn span(us: i64) -> Span {
    Span::from_us(us.unsigned_abs())
}

fn lane<R: Row>(row: &R) -> Result<Lane, Misshapen> {
    Ok(Lane {
        lane: LaneId(row.get("lane_id")?),
        priority: Priority(row.get("priority")?),
        shard: Shard(row.get("enqueue_shard")?),
    })
}

fn lane_ids<R: Row>(row: &R, name: &str) -> Result<Vec<LaneId>, Misshapen> {
    let ids: Vec<i64> = row.get(name)?;
    Ok(ids.into_iter().map(LaneId).collect())
}

/// Sorts the new ids: positions ascend in the order of the jobs, so the ids do.
fn enqueued<R: Row>(rows: &[R]) -> Result<Vec<JobId>, Misshapen> {
    const JOB_ID: usize = template!("enqueue/EnqueueReady").place("job_id");
    let mut ids = each(rows, |row| Ok(JobId(row.at(JOB_ID)?)))?;
    ids.sort_unstable();
    Ok(ids)
}

fn job_and_lane<R: Row>(row: &R) -> Result<(JobId, LaneId), Misshapen> {
    Ok((JobId(row.get("job_id")?), LaneId(row.get("lane_id")?)))
}

/// Reads runs of closed receipts: most that are closed together were claimed together.
fn closed<R: Row>(rows: &[R]) -> Result<Vec<ReceiptId>, Misshapen> {
    let mut receipts = Vec::new();
    for row in rows {
        let first: Option<Vec<i64>> = row.get("first")?;
        let last: Option<Vec<i64>> = row.get("last")?;
        let runs = first.unwrap_or_default().into_iter().zip(last.unwrap_or_default());
        receipts.extend(runs.flat_map(|(first, last)| first..=last).map(ReceiptId));
    }
    receipts.sort_unstable();
    Ok(receipts)
}
