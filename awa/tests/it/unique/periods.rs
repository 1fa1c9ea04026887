//! A period key belongs to the period in which its job is due.

use std::time::Duration;

use awa::EnqueueOutcome::{Exists, New};
use awa::{Client, EnqueueOutcome, Job, JobId, JobState, Selection, Until, testing};

use crate::common::{Bench, connect_to, job};

/// Twenty years, so that no period ends during a test.
const PERIOD: Duration = Duration::from_secs(20 * 365 * 86_400);
const SECOND: Duration = Duration::from_secs(1);

async fn on_both(test: impl AsyncFn(&Client)) {
    test(&testing::client(&["q"]).await.unwrap()).await;
    test(&Bench::new().await.client).await;
}

fn reminder(delay: Duration) -> Job {
    job(0).key("patient").unique(Until::For(PERIOD)).run_in(delay)
}

async fn remind(client: &Client, delay: Duration) -> EnqueueOutcome {
    client.enqueue_keyed([reminder(delay)]).await.unwrap()[0]
}

async fn new(client: &Client, delay: Duration) -> JobId {
    let outcome = remind(client, delay).await;
    assert!(matches!(outcome, New(_)), "{outcome:?} in {delay:?}");
    outcome.id()
}

#[tokio::test]
async fn each_period_has_one_job() {
    on_both(async |client| {
        for delay in [2 * PERIOD, Duration::ZERO, PERIOD] {
            let job = new(client, delay).await;
            assert_eq!(remind(client, delay + SECOND).await, Exists(job));
        }
        let tracked = client.track(reminder(3 * PERIOD)).await.unwrap().id();
        assert_eq!(client.track(reminder(3 * PERIOD)).await.unwrap().id(), tracked);
        assert_eq!(client.counts("q").await.unwrap().total(), 4);
    })
    .await;
}

#[tokio::test]
async fn one_call_has_one_job_for_each_period() {
    on_both(async |client| {
        let delays = [PERIOD, 60 * SECOND, Duration::ZERO, 2 * PERIOD, PERIOD + SECOND];
        let all = client.enqueue_once("plan", delays.map(reminder)).await.unwrap();
        let id = |place: usize| all[place].id();
        assert_eq!(all, [New(id(0)), New(id(1)), Exists(id(1)), New(id(3)), Exists(id(0))]);
        let again = client.enqueue_many(delays.map(reminder)).await.unwrap();
        assert_eq!(again, [0, 1, 2, 3, 4].map(id));
    })
    .await;
}

#[tokio::test]
async fn a_planned_job_holds_its_period_once_that_has_begun() {
    on_both(async |client| {
        let planned = [new(client, PERIOD).await, new(client, 2 * PERIOD).await];
        testing::advance(client, SECOND).await.unwrap();
        assert_eq!(remind(client, PERIOD).await, Exists(planned[0]));
        testing::advance(client, PERIOD).await.unwrap();
        assert_eq!(remind(client, Duration::ZERO).await, Exists(planned[0]));
        assert_eq!(remind(client, PERIOD).await, Exists(planned[1]));
        new(client, 2 * PERIOD).await;
        testing::advance(client, 3 * PERIOD).await.unwrap();
        new(client, Duration::ZERO).await;
    })
    .await;
}

#[tokio::test]
async fn a_key_that_is_held_forever_holds_every_period() {
    on_both(async |client| {
        let holder = client.enqueue(job(0).key("patient").unique(Until::Forever)).await.unwrap();
        for delay in [Duration::ZERO, PERIOD] {
            assert_eq!(remind(client, delay).await, Exists(holder));
        }
    })
    .await;
}

#[tokio::test]
async fn a_dependant_belongs_to_the_current_period() {
    on_both(async |client| {
        let parent = client.track(job(1)).await.unwrap();
        let dependant = job(0).key("patient").unique(Until::For(PERIOD)).after([&parent]);
        let dependant = client.track(dependant).await.unwrap().id();
        assert_eq!(remind(client, Duration::ZERO).await, Exists(dependant));
    })
    .await;
}

#[tokio::test]
async fn later_periods_are_found_cancelled_and_freed_by_their_key() {
    on_both(async |client| {
        let last = new(client, 2 * PERIOD).await;
        let next = new(client, PERIOD).await;
        assert_eq!(client.find_by_key("k", "patient").await.unwrap(), Some(next));
        let current = new(client, Duration::ZERO).await;
        assert_eq!(client.find_by_key("k", "patient").await.unwrap(), Some(current));
        for selection in [Selection::all(), Selection::all().kind("k")] {
            assert_eq!(client.jobs(selection.key("patient")).count().await.unwrap(), 3);
        }

        client.cancel_by_key("k", "patient", SECOND).await.unwrap();
        for job in [current, next, last] {
            assert_eq!(client.load(job).await.unwrap().unwrap().state, JobState::Cancelled);
        }
        assert_eq!(remind(client, PERIOD).await, Exists(next));
        assert_eq!(client.free_key("k", "patient").await.unwrap(), Some(current));
        for periods in 0..3 {
            new(client, periods * PERIOD).await;
        }
    })
    .await;
}

#[tokio::test]
async fn sql_and_the_library_share_the_periods() {
    let bench = Bench::new().await;
    let by_sql = async |periods: i32| {
        let call = "select job_id from S.enqueue_job('q', 'k', '0', 'patient', 'period', '7300 days', \
                    run_at => now() + interval '175200 hours' * ";
        JobId(bench.number(&format!("{call}{periods})")).await)
    };
    for periods in [1, 0] {
        let job = by_sql(periods).await;
        assert_eq!(remind(&bench.client, periods.unsigned_abs() * PERIOD).await, Exists(job));
    }
    assert_eq!(by_sql(-1).await, by_sql(0).await, "a past run time means now");
    let job = new(&bench.client, 2 * PERIOD).await;
    assert_eq!(by_sql(2).await, job);
}

/// Earlier releases wrote only that row.
#[tokio::test]
async fn the_key_itself_holds_the_current_period() {
    let bench = Bench::new().await;
    let job = new(&bench.client, Duration::ZERO).await;
    bench.execute("delete from S.job_keys where key <> sha256(E'k\\npatient')").await;
    assert_eq!(remind(&bench.client, Duration::ZERO).await, Exists(job));
    new(&bench.client, PERIOD).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_producer_waits_only_for_its_own_period() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let mut one = connect_to(&bench).await;
    let mut two = connect_to(&bench).await;
    let first = one.transaction().await.unwrap();
    let planned = client.enqueue(reminder(PERIOD)).tx(&first).await.unwrap();
    new(client, Duration::ZERO).await;
    new(client, 2 * PERIOD).await;

    let second = two.transaction().await.unwrap();
    let commits = async {
        bench.blocked(1).await;
        first.commit().await.unwrap();
    };
    let (late, ()) = tokio::join!(client.enqueue(reminder(PERIOD)).tx(&second), commits);
    assert_eq!(late.unwrap(), planned);
}

/// The row is written by hand, as by a transaction that began in the previous period.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_producer_of_the_current_period_waits_for_one_that_planned_it() {
    let bench = Bench::new().await;
    let mut one = connect_to(&bench).await;
    let mut two = connect_to(&bench).await;
    let first = one.transaction().await.unwrap();
    let planned = bench.client.enqueue(reminder(Duration::ZERO)).tx(&first).await.unwrap();
    let row = "select key from S.job_keys where key <> sha256(E'k\\npatient')";
    let row: Vec<u8> = first.query_one(&bench.spelled(row), &[]).await.unwrap().get(0);
    first.rollback().await.unwrap();

    let first = one.transaction().await.unwrap();
    let insert =
        "insert into S.job_keys (key, job_id, until, free_at) values ($1, $2, 'time', 'infinity')";
    first.execute(&bench.spelled(insert), &[&row, &planned.0]).await.unwrap();
    let second = two.transaction().await.unwrap();
    let commits = async {
        bench.blocked(1).await;
        first.commit().await.unwrap();
    };
    let enqueue = bench.client.enqueue_keyed([reminder(Duration::ZERO)]).tx(&second);
    assert_eq!(tokio::join!(enqueue, commits).0.unwrap(), [Exists(planned)]);
}

/// The second producer reads the clock in one period, and gets its locks in the next.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_producer_that_waits_across_a_boundary_stays_in_its_period() {
    const PERIOD_NOW: &str = "select floor(extract(epoch from clock_timestamp()) / 2)::bigint";
    let bench = Bench::new().await;
    let client = &bench.client;
    let mut one = connect_to(&bench).await;
    let mut two = connect_to(&bench).await;
    let mut keys = (0..).map(|number: u32| number.to_string());
    for commits in [true, false] {
        let (keyed, earlier, waiting) = loop {
            let keyed = job(0).key(&keys.next().unwrap()).unique(Until::For(2 * SECOND));
            let period = bench.number(PERIOD_NOW).await;
            let first = one.transaction().await.unwrap();
            let earlier = client.enqueue(keyed.clone()).tx(&first).await.unwrap();
            let second = two.transaction().await.unwrap();
            let ends = async {
                bench.blocked(1).await;
                let began_in_time = bench.number(PERIOD_NOW).await == period;
                bench.until(PERIOD_NOW, |now| now > period).await;
                if commits { first.commit().await } else { first.rollback().await }.unwrap();
                began_in_time
            };
            let enqueue = client.enqueue_keyed([keyed.clone()]).tx(&second);
            let (waiting, began_in_time) = tokio::join!(enqueue, ends);
            second.commit().await.unwrap();
            if began_in_time {
                break (keyed, earlier, waiting.unwrap()[0]);
            }
        };
        assert_eq!(waiting == Exists(earlier), commits, "{waiting:?}");
        let next = client.enqueue_keyed([keyed]).await.unwrap()[0];
        assert!(matches!(next, New(_)), "the next period has no job yet: {next:?}");
    }
}
