//! Deleting a job removes its data from every table.

use std::collections::BTreeSet;

use awa::Selection;
use awa::workflow::{SendOutcome, SignalOutcome, StepPolicy};
use serde_json::json;

use super::*;

pub(super) const MARKER: &str = "ada@example.org";

/// The columns that [`plant`] puts the marker in.
const JOB_DATA: &str = "attempt_progress.value attempt_state.progress deferred_jobs.args deferred_jobs.payload done_entries.args
    done_entries.payload failure_hooks.args failure_hooks.payload messages.id messages.mailbox messages.value promises.address
    promises.body promises.kept_body promises.name promises.receiver promises.value ready_entries.args ready_entries.payload
    time_reports.errors time_reports.try_errors watches.on_name watches.other_names";

/// Data that does not belong to one job, or that leaves with the job's own row. docs/operations/data.md says how long it stays.
const OTHER_DATA: &str = "deferred_jobs.flow_group deferred_jobs.flow_order flow_attempts.group_name flow_attempts.order_name
    flow_groups.group_name flow_orders.group_name flow_orders.order_name flow_queues.review_from flow_queues.sweep_group
    flow_queues.sweep_order group_limits.group_name group_pauses.group_name halted_keys.group_name halted_keys.order_name
    schedules.args schedules.error schedules.job_options
    schedules.name schedules.payload";

/// Awa's own words, and settings.
const NO_DATA: &str = "declared_limits.fair_by declared_limits.group_by declared_limits.order_by
    deferred_jobs.flow_queue job_keys.until needs.child pauses.paused_by pauses.reason promises.earlier_outcome promises.outcome
    queue_limits.fair_by queue_limits.group_by queue_limits.order_by request_outcomes.outcome requests.verb retentions.jobs
    schedules.declared_by schedules.expression schedules.paused_by schedules.zone schema_migrations.checksum schema_migrations.name
    named_rates.name rate_buckets.name workers.host workers.version";

/// In any table, these columns have the names of queues, kinds and states.
const NAMES: [&str; 5] = ["kind", "kinds", "queue", "queues", "state"];

async fn text_columns(bench: &Bench) -> BTreeSet<String> {
    let columns = format!(
        "select c.relname || '.' || a.attname
           from pg_class c join pg_attribute a on a.attrelid = c.oid and a.attnum > 0 and not a.attisdropped
          where c.relnamespace = to_regnamespace('{}') and c.relkind in ('r', 'p') and not c.relispartition
            and format_type(a.atttypid, null) ~ '^(text|json|character|xml)'",
        bench.schema
    );
    bench.texts(&columns).await.into_iter().collect()
}

pub(super) async fn marked_columns(bench: &Bench) -> BTreeSet<String> {
    let mut marked = BTreeSet::new();
    for name in text_columns(bench).await {
        let (table, column) = name.split_once('.').unwrap();
        let count = format!("select count(*) from S.{table} t where t.{column}::text ~ '{MARKER}'");
        if bench.number(&count).await > 0 {
            marked.insert(name);
        }
    }
    marked
}

fn names(list: &str) -> BTreeSet<String> {
    list.split_whitespace().map(String::from).collect()
}

pub(super) fn marked(kind: &str) -> Job {
    let args = json!({ "user": 42, "email": MARKER });
    Job::new(kind, &args).queue("q").max_attempts(1).tag(MARKER).metadata("to", json!(MARKER))
}

pub(super) async fn leave_marks(attempt: Attempt) -> Result<(), Failure> {
    if attempt.kind() == "plain" {
        return Ok(());
    }
    attempt.log(MARKER);
    attempt.set_checkpoint(MARKER)?;
    attempt.set_result(MARKER)?;
    attempt.step(MARKER, || async { Ok::<_, Failure>(MARKER.to_owned()) }).await?;
    match attempt.kind() {
        "root" => {
            let fail = || async { Err::<(), _>(Failure::permanent(MARKER)) };
            let policy = StepPolicy::new().attempts(1);
            _ = attempt.try_step(&format!("mail {MARKER}"), policy, fail).await?;
            attempt
                .signal_at(&format!("reply {MARKER}"), MARKER)
                .await?
                .wait::<String>(DAY)
                .await?;
            attempt.spawn_job::<String>("first", marked("good")).await?.result().await?;
            attempt.spawn_job::<String>("second", marked("bad")).await?.result().await?;
            Ok(())
        }
        "sleeper" => {
            let notes = format!("notes {MARKER}");
            let mut notes = attempt.mailbox_at(&notes, &notes).await?;
            notes.next::<String>(&format!("note {MARKER}"), Duration::ZERO).await?;
            notes.next::<String>(&format!("no note {MARKER}"), Duration::ZERO).await?;
            let [yes, no] = ["yes", "no"].map(|vote| format!("{vote} {MARKER}"));
            let yes = attempt.signal_at(&yes, &yes).await?;
            let no = attempt.signal_at(&no, &no).await?;
            tokio::try_join!(yes.wait::<u8>(DAY), no.wait::<u8>(DAY))?;
            Ok(())
        }
        "bad" => Err(Failure::permanent(MARKER)),
        _ => Ok(()),
    }
}

/// Leaves the marker in every place where jobs store data.
pub(super) async fn plant(bench: &Bench) {
    let client = &bench.client;
    assert_eq!(client.signal_at(MARKER, MARKER).await.unwrap(), SignalOutcome::Accepted);
    let note = client.send(&format!("notes {MARKER}"), MARKER).id(MARKER).await.unwrap();
    assert_eq!(note, SendOutcome::Queued);
    let root = client.track(marked("root")).await.unwrap();
    client.track(marked("stopped").after([&root])).await.unwrap();
    client.track(marked("sleeper").on_failure(marked("hook"))).await.unwrap();
    client.enqueue(marked("plain")).await.unwrap();
    let twice = client.enqueue(marked("bad")).await.unwrap();
    drain(client, leave_marks).await;
    client.retry(twice).await.unwrap();
    drain(client, leave_marks).await;
    // A worker that dies leaves its progress, and reports come only once a minute.
    let left = format!(
        "insert into S.attempt_progress values ({twice}, 1, 1, '\"{MARKER}\"');
         insert into S.attempt_state (job_id, run_lease, heartbeat_at, progress) values ({twice}, 1, now(), '\"{MARKER}\"');
         insert into S.time_reports (worker_id, report, queues, kinds, places, buckets, runs, waits,
                                     error_places, errors, error_counts, try_places, try_errors, try_counts)
         values (1, 1, '{{q,q,q}}', '{{bad,root,other}}', '{{}}', '{{}}', '{{}}', '{{}}',
                 '{{1,3}}', '{{{MARKER},unrelated}}', '{{2,5}}', '{{2}}', '{{{MARKER}}}', '{{1}}')"
    );
    bench.execute(&left).await;
    super::kept_bodies::keep_bodies_of_failures(bench).await;
    assert_eq!(marked_columns(bench).await, names(JOB_DATA));
}

async fn cancel_all(client: &Client) {
    client.jobs(Selection::all()).cancel(HOUR).await.unwrap();
}

async fn assert_nothing_is_left(bench: &Bench) {
    assert_eq!(marked_columns(bench).await, BTreeSet::new());
    let unrelated = "select count(*) from S.time_reports
                      where (error_places, errors[2], error_counts) = ('{1,3}', 'unrelated', '{2,5}')";
    assert_eq!(bench.number(unrelated).await, 1);
    let counted = "select completed + failed + cancelled from S.counts('q')";
    assert_eq!(bench.number(counted).await, 0);
    prune(&bench.client).await;
    assert_eq!(bench.rows("ready_entries").await, 0);
}

#[tokio::test]
async fn every_column_that_can_hold_data_is_accounted_for() {
    let mut columns = text_columns(&Bench::new().await).await;
    columns.retain(|name| !NAMES.contains(&name.split_once('.').unwrap().1));
    let known = BTreeSet::from_iter([JOB_DATA, OTHER_DATA, NO_DATA].into_iter().flat_map(names));
    assert_eq!(
        columns, known,
        "if a job's data can reach a new column, scrub it and plant a marker there"
    );
}

#[tokio::test]
async fn a_discard_leaves_no_data_in_any_table() {
    let bench = Bench::new().await;
    let client = &bench.client;
    plant(&bench).await;
    cancel_all(client).await;
    for state in [JobState::Failed, JobState::Cancelled] {
        client.jobs(Selection::all().state(state)).discard().await.unwrap();
    }
    for id in bench.texts("select job_id::text from S.terminal_jobs").await {
        client.delete_completed(JobId(id.parse().unwrap())).await.unwrap();
    }
    assert_nothing_is_left(&bench).await;
}

#[tokio::test]
async fn the_sql_function_leaves_none_either() {
    let bench = Bench::new().await;
    plant(&bench).await;
    cancel_all(&bench.client).await;
    bench.execute("select S.delete_finished(job_id) from (select * from S.terminal_jobs order by job_id) as j").await;
    assert_nothing_is_left(&bench).await;
}

#[tokio::test]
async fn a_result_stays_while_a_job_that_can_run_needs_it() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let parent = client.track(marked("good")).await.unwrap();
    let dependant = client.track(job("bad").after([&parent])).await.unwrap();
    drain(client, async |attempt: Attempt| match attempt.kind() {
        "bad" => Err(Failure::permanent("it broke")),
        _ => leave_marks(attempt).await,
    })
    .await;
    client.delete_completed(parent.id()).await.unwrap();
    assert_eq!(marked_columns(&bench).await, names("promises.value"));
    assert_eq!(parent.status().await.unwrap().value::<String>().unwrap(), MARKER);

    client.jobs(Selection::ids([dependant.id()])).discard().await.unwrap();
    assert_eq!(dependant.status().await.unwrap().error().unwrap(), awa_core::ops::ERASED_ERROR);
    bench.execute(&format!("select S.delete_finished({})", parent.id())).await;
    assert_eq!(marked_columns(&bench).await, BTreeSet::new());
    assert!(parent.status().await.is_err());
}

#[tokio::test]
async fn a_new_job_takes_over_the_address_of_a_discarded_one() {
    on_both(async |client| {
        for _ in 0..2 {
            let holder = client.enqueue(job("holder")).await.unwrap();
            drain(client, async |attempt: Attempt| {
                attempt.signal_at("paid", "order/1").await?;
                Err(Failure::permanent("it broke"))
            })
            .await;
            client.jobs(Selection::ids([holder])).discard().await.unwrap();
            assert_eq!(client.signal_at("order/1", &1).await.unwrap(), SignalOutcome::JobCancelled);
        }
    })
    .await;
}

#[tokio::test]
async fn a_discard_that_waits_for_a_retry_leaves_the_job_intact() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let id = client.enqueue(marked("bad")).await.unwrap();
    drain(client, leave_marks).await;
    let rows = client.run(awa_core::ask::MatchEnded { jobs: vec![id], until: None });
    let rows = rows.await.unwrap().unwrap();
    let retry = awa_core::ask::RetryTerminal { rows, args: None, keyed: false };
    let mut retry = crate::common::stepwise::Stepwise::begin(&bench, retry).await;
    retry.until("RetryTerminal").await;
    retry.step().await.unwrap();
    let discard = async { client.jobs(Selection::ids([id])).discard().await.unwrap() };
    let commit = async {
        bench.blocked_by(retry.pid()).await;
        retry.finish().await.unwrap().unwrap();
    };
    assert_eq!(tokio::join!(discard, commit).0.changed(), 0);
    assert!(row(client, id).await.args.unwrap().contains(MARKER));
}
