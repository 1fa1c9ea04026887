//! One selection for every call, and plans that agree with their actions.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hasher as _};
use std::time::{Duration, SystemTime};

use awa::{
    Action, ActionReport, Attempt, Client, Effect, Failure, JobId, JobRow, JobState, Jobs,
    Selection, TimelineEvent, Until, UserError, Worker, testing,
};
use awa_core::Ring;
use serde_json::json;

use super::find::{drain, job, on_both, prune};

const HOUR: Duration = Duration::from_secs(3_600);

pub fn select<'a>(client: &'a Client, terms: &str) -> Jobs<'a> {
    client.jobs(terms.parse().unwrap())
}

async fn found(jobs: &Jobs<'_>) -> Vec<JobId> {
    jobs.find(1_000).await.unwrap().found().iter().map(|job| job.row.job).collect()
}

/// Plans and runs an action, checks that both have the same effects on the same jobs, and returns those.
pub async fn agreed<'a>(
    action: impl Fn() -> Action<'a>,
) -> (ActionReport, BTreeSet<(Effect, JobId)>) {
    let ((to_plan, planned), (to_run, done)) =
        (std::sync::mpsc::channel(), std::sync::mpsc::channel());
    let plan = action()
        .on_note(move |note| to_plan.send((note.effect, note.job)).unwrap())
        .plan()
        .await
        .unwrap();
    let report =
        action().on_note(move |note| to_run.send((note.effect, note.job)).unwrap()).await.unwrap();
    let [planned, done] = [planned, done].map(BTreeSet::from_iter);
    assert_eq!(
        (plan.matched(), &planned),
        (report.matched(), &done),
        "{}\n{plan}\n{report}",
        plan.selection()
    );
    let skipped: u64 =
        report.effects().filter(|effect| effect.is_skip()).map(|effect| report.count(effect)).sum();
    assert_eq!(report.matched(), report.changed() + skipped, "{report}");
    (report, done)
}

type Condition = (&'static str, fn(&JobRow) -> bool);

const CONDITIONS: [Condition; 7] = [
    ("n=1", |row| row.args.as_deref() == Some(r#"{"n": 1}"#)),
    ("contains:0", |row| row.args.as_ref().unwrap().contains('0')),
    ("queue:q", |row| row.queue == "q"),
    ("kind:failed", |row| row.kind == "failed"),
    ("tag:vip", |row| row.payload.as_ref().is_some_and(|payload| payload.contains("vip"))),
    ("key:k", |row| row.max_attempts == 7),
    ("error:later", |row| row.last_error.as_deref() == Some("later")),
];

/// An action, and the states to select for it.
type Verb = (for<'a> fn(&Jobs<'a>) -> Action<'a>, &'static str);

const VERBS: [Verb; 9] = [
    (|jobs| jobs.retry().only_selected(), "failed"),
    (|jobs| jobs.retry(), "failed"),
    (|jobs| jobs.retry_downstream(), "failed"),
    (|jobs| jobs.retry(), "failed,cancelled"),
    (|jobs| jobs.discard(), "failed,cancelled"),
    (|jobs| jobs.cancel(Duration::ZERO), "available,retryable,waiting_external"),
    (|jobs| jobs.reschedule(None), "scheduled,retryable"),
    (|jobs| jobs.reschedule(Some(SystemTime::now() + HOUR)), "retryable"),
    (|jobs| jobs.move_to(Some("other"), None), "available,scheduled"),
];

#[derive(Default)]
struct History {
    draws: DefaultHasher,
    jobs: BTreeSet<JobId>,
    tracked: Vec<awa::Tracked>,
}

impl History {
    fn draw(&mut self, below: usize) -> usize {
        self.draws.write_u8(0);
        self.draws.finish() as usize % below
    }

    async fn enqueue(&mut self, client: &Client) {
        let kind = ["failed", "failed", "retryable", "waiting_external", "completed"][self.draw(5)];
        let new = job(kind, json!({ "n": self.draw(2) }));
        let new = if self.draw(2) == 0 { new.tag("vip") } else { new };
        let id = match self.draw(5) {
            0 => client.enqueue(new.run_in(HOUR)).await.unwrap(),
            1 => client.enqueue(new.key("k").max_attempts(7)).await.unwrap(),
            2 => client.enqueue(new).await.unwrap(),
            choice => {
                let parent = self.tracked.last().filter(|_| choice == 3);
                self.tracked.push(client.track(new.after(parent)).await.unwrap());
                self.tracked.last().unwrap().id()
            }
        };
        self.jobs.insert(id);
    }

    /// Checks find, list and count against the loaded jobs, and returns the ids.
    async fn read(
        &self,
        client: &Client,
        terms: &str,
        fits: impl Fn(&JobRow) -> bool,
    ) -> Vec<JobId> {
        let (jobs, mut expected) = (select(client, terms), Vec::new());
        for job in self.jobs.iter().rev() {
            expected.extend(client.load(*job).await.unwrap().filter(&fits).map(|row| row.job));
        }
        let listed = Vec::from_iter(
            jobs.list(1_000).await.unwrap().into_iter().map(|job| job.unwrap().row.job),
        );
        assert_eq!(
            (&found(&jobs).await, &listed, jobs.count().await.unwrap()),
            (&expected, &expected, expected.len() as u64),
            "{terms}"
        );
        expected
    }

    async fn act(&mut self, client: &Client) -> BTreeSet<(Effect, JobId)> {
        let ((term, fits), (verb, states)) =
            (CONDITIONS[self.draw(CONDITIONS.len())], VERBS[self.draw(VERBS.len())]);
        self.read(client, term, fits).await;
        let terms = format!("{term} state:{states}");
        let selected =
            self.read(client, &terms, |row| fits(row) && states.contains(row.state.as_str())).await;
        let (_, notes) = agreed(|| verb(&select(client, &terms))).await;
        let taken =
            notes.iter().filter(|(effect, _)| *effect == Effect::Changed || effect.is_skip());
        assert_eq!(
            BTreeSet::from_iter(taken.map(|(_, job)| *job)),
            BTreeSet::from_iter(selected),
            "{terms}"
        );
        notes
    }
}

async fn play(client: &Client, seed: u64) -> BTreeSet<Effect> {
    client.declare_queue("other", 1).await.unwrap();
    let (mut history, mut effects) = (History::default(), BTreeSet::new());
    history.draws.write_u64(seed);
    for round in 1..=20 {
        for _ in 0..3 {
            history.enqueue(client).await;
        }
        if history.draw(3) > 0 {
            drain(client).await;
        }
        if round % 8 == 0 {
            client.rotate(Ring::Queue).await.unwrap();
            prune(client).await;
        }
        effects.extend(history.act(client).await.into_iter().map(|(effect, _)| effect));
    }
    effects
}

#[tokio::test]
#[ignore = "large"]
async fn find_list_count_plans_and_actions_agree_on_random_histories() {
    let mut effects = BTreeSet::new();
    for seed in 0..8 {
        effects.extend(play(&testing::client(&["q"]).await.unwrap(), seed).await);
    }
    let expected = [
        Effect::Changed,
        Effect::KeyHeld,
        Effect::Revived,
        Effect::Stranded,
        Effect::AlsoCancelled,
        Effect::CancelledAgain,
    ];
    assert!(expected.iter().all(|effect| effects.contains(effect)), "{effects:?}");
    assert!(play(&crate::common::Bench::new().await.client, 0).await.len() > 2);
}

#[tokio::test]
async fn a_misread_search_offers_a_reading_that_finds_the_job() {
    let client = &testing::client(&["q"]).await.unwrap();
    let args = json!({ "order": 123, "to": { "name": "Ada L" }, "url": "https://a.example/o?id=5", "token": "YQ==", "a.b": 7 });
    let id = client.enqueue(job("ship", args).tag("error:x")).await.unwrap();
    let typed = r#"a.b=7;order|123;order:123;order:|123;order = 123;order==123;order='123';args.order=123;{"order": 123};{"to":|{"name":|"Ada L"}};kind=ship;Kind:ship;status:available;order:123|kind=ship;order=123 kind:ship;to.name=Ada|L;name=Ada L;https://a.example/o?id=5;YQ==;error:x;ship;“123”;Ada"#;
    for typed in typed.split(';') {
        let selection = Selection::from_terms(typed.split('|')).unwrap();
        assert_eq!(found(&client.jobs(selection.clone())).await, [], "{typed}");
        let mut all = Vec::new();
        for other in selection.other_readings() {
            all.extend(found(&client.jobs(other)).await);
        }
        assert!(
            all.contains(&id),
            "{typed}: {:?}",
            Vec::from_iter(selection.other_readings().iter().map(Selection::to_string))
        );
    }
    for typed in ["order:123", "state:ohio", "group:a", "123"] {
        let error = select(client, typed).cancel(HOUR).await.unwrap_err();
        assert!(matches!(error.as_user_error(), Some(UserError::UnknownTerm { .. })), "{typed}");
    }
    assert!(select(client, "state:available").discard().await.is_err());
    assert_eq!(client.jobs(Selection::ids([])).cancel(HOUR).await.unwrap().matched(), 0);
}

#[test]
fn terms_are_read_back_as_they_were_written() {
    for text in ["plain", "a b", r#"say "x" \"#, "a=b kind:c"] {
        let all = Selection::all()
            .queue(text)
            .group(text)
            .kind(text)
            .tag(text)
            .key(text)
            .error(text)
            .try_error(text)
            .reason("")
            .contains(text);
        let all = all
            .state(JobState::Failed)
            .state(JobState::Running)
            .until(awa::Instant::from_unix_us(1_800_000_000_000_000));
        assert_eq!(all.to_string().parse(), Ok(all));
    }
    for typed in ["id:1 id:2", r#""a.b:".c="17" n=17 since:90m"#, "\"a=b\""] {
        let selection: Selection = typed.parse().unwrap();
        assert_eq!(selection.to_string().parse(), Ok(selection));
    }
    for typed in ["", "id:1 state:failed", "error:a error:b"] {
        assert!(typed.parse::<Selection>().is_err(), "{typed}");
    }
}

#[tokio::test]
async fn a_confirmed_plan_keeps_its_cutoff_and_reports_pauses_and_pruned_failures() {
    on_both(async |client| {
        let fail = async || {
            testing::advance(client, Duration::from_secs(1)).await.unwrap();
            let id = client.enqueue(job("failed", json!({ "n": 1 }))).await.unwrap();
            drain(client).await;
            id
        };
        fail().await;
        client.rotate(Ring::Queue).await.unwrap();
        client.prune_oldest(Duration::ZERO).await.unwrap();
        let (kept, again) = (fail().await, fail().await);
        let plan = select(client, "queue:q n=1").retry().plan().await.unwrap();
        client.retry(again).await.unwrap();
        fail().await;
        client.pause(Some("q"), "ada", "why", None).await.unwrap();
        let done = client.jobs(plan.selection().clone()).retry().await.unwrap();
        assert_eq!(
            (plan.matched(), done.matched(), done.sample(Effect::Changed)[0].job),
            (2, 1, kept)
        );
        assert_eq!(
            (plan.pruned_failed_count(), done.pruned_failed_count(), done.pauses().len()),
            (Some(1), Some(1), 1)
        );
        // The same holds for a job that fails again between the selection and its page.
        let mut page = awa_core::ops::DiscardFailed::selected(vec![again], plan.cutoff()).unwrap();
        page.take(client.run(page.next().unwrap()).await.unwrap().unwrap()).unwrap();
        assert_eq!(page.outcome().discarded, []);
    })
    .await;
}

#[tokio::test]
async fn scheduled_jobs_are_listed_by_due_time_with_their_reasons() {
    on_both(async |client| {
        let later = [3, 1, 4, 2].map(|n| job("k", json!({})).priority(n).run_in(n as u32 * HOUR));
        let (ids, unknown) = (
            client.enqueue_many(later).await.unwrap(),
            client.enqueue(job("unknown", json!({}))).await.unwrap(),
        );
        let worker = Worker::new(client.clone())
            .queue("q", 1)
            .handler_of("k", async |_, (): ()| Ok::<_, Failure>(()));
        let worker = worker.start().await.unwrap();
        crate::common::wait::until("the job is deferred", async || {
            select(client, "reason:").count().await.unwrap() == 1
        })
        .await;
        worker.shutdown(HOUR).await.unwrap();
        let (mut all, mut after) = (Vec::new(), None);
        for _ in 0..3 {
            all.extend(
                select(client, "queue:q")
                    .list(2)
                    .by_due_time(after)
                    .await
                    .unwrap()
                    .into_iter()
                    .flatten(),
            );
            after = all.last().map(|job| (job.row.run_at, job.row.job));
        }
        assert_eq!(
            Vec::from_iter(all.iter().map(|job| job.row.job)),
            [unknown, ids[1], ids[3], ids[0], ids[2]]
        );
        let search = select(client, "reason:handler").find(5).await.unwrap();
        assert_eq!(
            (search.found().len(), &search.found()[0].reason, &all[1].reason),
            (1, &all[0].reason, &None)
        );
        assert_eq!(select(client, "reason:handler").reschedule(None).await.unwrap().changed(), 1);
        drain(client).await;
        assert_eq!(select(client, "reason:").count().await.unwrap(), 0);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_replaced_job_that_is_retried_gets_all_its_attempts() {
    on_both(async |client| {
        let new = || job("k", json!({})).key("a").unique(Until::Replaced).max_attempts(20);
        let (id, _) = (client.enqueue(new()).await.unwrap(), client.enqueue(new()).await.unwrap());
        drain(client).await;
        assert_eq!(client.retry(id).await.unwrap().retried, [id]);
        let last_succeeds = async |attempt: Attempt| {
            if attempt.number() < 20 {
                Err(Failure::retry_after("no", Duration::ZERO))
            } else {
                Ok(())
            }
        };
        testing::drain(Worker::new(client.clone()).queue("q", 1).fallback(last_succeeds))
            .await
            .unwrap();
        assert_eq!(client.load(id).await.unwrap().unwrap().state, JobState::Completed);
        assert!(
            client
                .timeline(id)
                .await
                .unwrap()
                .iter()
                .any(|entry| entry.event == TimelineEvent::Retried)
        );
    })
    .await;
}

#[tokio::test]
async fn a_move_of_ordering_keys_rejects_a_cutoff_that_would_split_them() {
    let client = &testing::client(&["q", "other"]).await.unwrap();
    for queue in ["q", "other"] {
        client.set_limits(queue, awa::Limits::new().order_by_arg("n")).await.unwrap();
    }
    client.enqueue(job("k", json!({ "n": 1 }))).await.unwrap();
    let plan = select(client, "queue:q").move_to(Some("other"), None).plan().await.unwrap();
    testing::advance(client, HOUR).await.unwrap();
    client.enqueue(job("k", json!({ "n": 1 }))).await.unwrap();
    let error =
        client.jobs(plan.selection().clone()).move_to(Some("other"), None).await.unwrap_err();
    assert!(error.to_string().contains("newer than the cutoff"), "{error}");
    let part = select(client, "n=1").move_to(Some("other"), None).limit(1).plan().await.unwrap();
    let key = select(client, "n=1").move_to(Some("other"), None).plan().await.unwrap();
    let whole = select(client, "queue:q").move_to(Some("other"), None).await.unwrap();
    assert_eq!(
        [part, key, whole].map(|it| (it.changed(), it.count(Effect::LosesOrder))),
        [(1, 1), (2, 0), (2, 0)]
    );
}

#[tokio::test]
async fn a_plan_says_what_its_role_could_not_check() {
    use crate::common::{Bench, as_role, make_role};
    let bench = Bench::new().await;
    bench.fail(2).await;
    make_role(&bench.sql, "only_selects").await;
    let grants = "grant usage on schema S to only_selects; grant select on all tables in schema S to only_selects;
                  grant select on all sequences in schema S to only_selects; revoke execute on function S.key_holders from public";
    bench.execute(&grants.replace("schema S", &format!("schema \"{}\"", bench.schema))).await;
    let reader =
        Client::connect(&as_role(&bench.url, "only_selects"), &bench.schema).await.unwrap();
    for (client, gaps) in [(&bench.client, 0), (&reader, 1)] {
        let plan = select(client, "queue:q").retry().plan().await.unwrap();
        assert_eq!((plan.changed(), plan.gaps().len()), (2, gaps), "{plan}");
        assert_eq!(plan.to_string().matches("unique keys could not be checked").count(), gaps);
    }
}
