//! A flush that is sent as one statement behaves like its steps, in every form that the statement can take.

use std::time::Duration;

use awa::engine::{Checkout, Driver, Sql};
use awa::{Client, Job, QueueName, tokio_postgres};
use awa_core::ask::{CheckDue, FindLanes, ReadHistory, WaitBriefly};
use awa_core::ops::{Claim, ClaimOutcome, Close};
use awa_core::{SchemaName, Window};
use awa_devpg::Server;
use awa_devpg::proxy::{Direction, Flow, Proxy};
use awa_driver::Embedded;
use awa_driver::core::ask::{ConfirmClaim, FindLostClaims, LockLanes, ReadFlow};
use awa_driver::core::ops::Confirmation;
use awa_driver::core::{
    BatchId, ClaimId, ClaimedJob, Ending, Exit, Instant, LaneId, Refusal, Step,
};
use sqlx_postgres_0_8::PgPool;

use crate::common::{count_messages, installed, until, url};

/// Bound parameters; literals; and literals with settings that must not change their meaning.
const FORMS: [&str; 3] = [
    "",
    "&statement-cache-capacity=0",
    "&options[default_transaction_isolation]=serializable&options[standard_conforming_strings]=off&options[bytea_output]=escape",
];
const QUEUE: &str = r#"it's \ {"é",$1}; {call}"#;
const WITHIN: Duration = Duration::from_secs(60);

struct Fixture {
    client: Client,
    admin: tokio_postgres::Client,
    lane: LaneId,
    proxy: Proxy,
    _server: Server,
}

fn sql() -> Sql {
    Sql::new(SchemaName::new("awa").unwrap())
}

fn queue() -> QueueName {
    QueueName::new(QUEUE).unwrap()
}

impl Fixture {
    async fn new() -> Self {
        let server = installed().await;
        let client = Client::connect(server.url(), "awa").await.unwrap();
        client.declare_queue(QUEUE, 1).await.unwrap();
        let lane = client.run(FindLanes { queue: queue() }).await.unwrap().unwrap()[0].lane;
        let admin = awa::connect(server.url()).await.unwrap();
        Self { client, admin, lane, proxy: Proxy::to(&server).unwrap(), _server: server }
    }

    async fn connect(&self, form: &str) -> Checkout<'static> {
        let pool = PgPool::connect_lazy(&(url(&self.proxy.url()) + form)).unwrap();
        Checkout::new(awa_sqlx::driver(pool).connect(WITHIN).await.unwrap(), &sql(), WITHIN)
    }

    async fn enqueue(&self) {
        self.client.enqueue(Job::new("k", &QUEUE).queue(QUEUE).priority(1)).await.unwrap();
    }

    async fn claim(&self, on: &mut Checkout<'_>) -> Result<Vec<ClaimedJob>, Refusal> {
        let history = self.client.run(ReadHistory { creates: true }).await.unwrap().unwrap();
        let expires = Instant::from_unix_us(i64::from(u32::MAX) * 1_000_000);
        let confirmation = history.map(|history| Confirmation { history, expires });
        let claim = Claim::new(self.lane, Window::default(), 10, 1000, None).unwrap();
        let outcome = on.run(claim.confirming(confirmation)).await.unwrap()?;
        let ClaimOutcome::Claimed { jobs, .. } = outcome else { panic!("{outcome:?}") };
        Ok(jobs)
    }

    /// Claims and completes two jobs.
    async fn work(&self, on: &mut Checkout<'_>) {
        self.enqueue().await;
        self.enqueue().await;
        let jobs = self.claim(on).await.unwrap();
        assert!(jobs.iter().all(|job| job.args == format!("{QUEUE:?}")), "{jobs:?}");
        let close = Close::compact(jobs.iter().map(|job| job.receipt).collect());
        assert_eq!(on.run(close).await.unwrap().unwrap().closed.len(), 2);
    }

    async fn lock_lane(&self) {
        self.admin.batch_execute("begin").await.unwrap();
        Embedded::new(sql()).run(&self.admin, &[Step::LockLane { lane: self.lane }]).await.unwrap();
    }

    async fn await_waiter(&self) {
        let waits = "select from pg_locks where locktype = 'advisory' and not granted";
        until("a chain waits for the lane", async || {
            !self.admin.query(waits, &[]).await.unwrap().is_empty()
        })
        .await;
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_claim_and_a_completion_take_one_round_trip_each() {
    let fixture = Fixture::new().await;
    let requests = count_messages(&fixture.proxy, Direction::ToServer, "QS");
    for form in FORMS {
        let mut connection = fixture.connect(form).await;
        fixture.work(&mut connection).await;
        let before = requests();
        fixture.work(&mut connection).await;
        assert_eq!(requests() - before, 2, "{form}");
    }
}

/// B6. The queue's clock must not go back to before the wait either.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_step_sees_what_happened_while_an_earlier_step_waited() {
    let fixture = Fixture::new().await;
    for form in FORMS {
        let mut connection = fixture.connect(form).await;
        let release = async || {
            fixture.await_waiter().await;
            fixture.enqueue().await;
            let (now, ..) = fixture.client.run(CheckDue).await.unwrap().unwrap();
            fixture.admin.batch_execute("commit").await.unwrap();
            now
        };
        // On a slow machine the wait times out, and is repeated.
        fixture.lock_lane().await;
        let read = async {
            loop {
                let steps = (LockLanes { queue: queue() }, ReadFlow { queue: queue() });
                if let Ok((_, flow)) = connection.run(steps).await.unwrap() {
                    break flow.now;
                }
            }
        };
        let (read_at, released_at) = tokio::join!(read, release());
        assert!(read_at >= released_at, "{form}");

        fixture.lock_lane().await;
        let claim = async {
            loop {
                if let Ok(jobs) = fixture.claim(&mut connection).await {
                    break jobs.len();
                }
            }
        };
        assert_eq!(tokio::join!(claim, release()).0, 2, "{form}");
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_refusal_leaves_the_connection_as_it_was() {
    let fixture = Fixture::new().await;
    let settings = "select name, setting from pg_settings where name ~ '^(enable_|jit$|max_par|plan_c|search_p|lock_t|work_m)'";
    for form in FORMS {
        let mut connection = fixture.connect(form).await;
        let before = connection.query("read", settings).await.unwrap();
        fixture.lock_lane().await;
        assert_eq!(fixture.claim(&mut connection).await, Err(Refusal::LockTimeout), "{form}");
        fixture.admin.batch_execute("commit").await.unwrap();
        fixture.work(&mut connection).await;
        assert_eq!(connection.query("read", settings).await.unwrap(), before, "{form}");
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_role_without_the_functions_sends_the_steps() {
    let fixture = Fixture::new().await;
    let role = "create role limited login in role pg_read_all_data, pg_write_all_data;
                grant execute on all functions in schema awa to limited";
    fixture.admin.batch_execute(role).await.unwrap();
    for form in FORMS.map(|form| format!("{form}&user=limited")) {
        let grant = "grant execute on function awa.chained_own_xid to limited";
        fixture.admin.batch_execute(grant).await.unwrap();
        let mut earlier = fixture.connect(&form).await;
        fixture.work(&mut earlier).await;
        let revoke = "revoke execute on function awa.chained_own_xid from public, limited";
        fixture.admin.batch_execute(revoke).await.unwrap();
        fixture.work(&mut earlier).await;
        fixture.work(&mut fixture.connect(&form).await).await;
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_workers_reads_fail_on_a_read_only_server() {
    let fixture = Fixture::new().await;
    for form in FORMS {
        let mut connection =
            fixture.connect(&format!("{form}&options[default_transaction_read_only]=on")).await;
        connection.run(WaitBriefly).await.unwrap().unwrap();
        connection.require_writable();
        let error = connection.run(WaitBriefly).await.unwrap_err();
        assert_eq!(error.sqlstate().map(|state| state.code()), Some("25006"), "{form}");
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_lost_response_leaves_the_outcome_unknown() {
    let fixture = Fixture::new().await;
    for form in FORMS {
        let mut connection = fixture.connect(form).await;
        fixture.work(&mut connection).await;
        fixture.enqueue().await;
        let jobs = fixture.claim(&mut connection).await.unwrap();
        fixture.proxy.on(Direction::ToClient, |message| message.tag() == 'D', Flow::Cut);
        let error = connection.run(Close::compact(vec![jobs[0].receipt])).await.unwrap_err();
        assert!(error.is_outcome_unknown(), "{form}: {error:#}");
    }
}

/// The server logs the text of a statement that fails.
#[tokio::test]
#[ignore = "slow tier"]
async fn an_error_text_is_always_a_bound_parameter() {
    let fixture = Fixture::new().await;
    let record = "create table texts (query text);
        create function record() returns trigger language plpgsql
            as 'begin insert into public.texts values (current_query()); return null; end';
        create trigger record after insert on awa.done_entries for each row execute function public.record()";
    fixture.admin.batch_execute(record).await.unwrap();
    for form in FORMS {
        let mut connection = fixture.connect(form).await;
        fixture.enqueue().await;
        let receipt = fixture.claim(&mut connection).await.unwrap()[0].receipt;
        let exit = Exit { receipt, ending: Ending::Failed { error: "secret".to_owned() } };
        connection.run(Close::general(vec![exit])).await.unwrap().unwrap();
    }
    let bound =
        r"select from texts where query ~ 'chained_fence.*cached_close\(\$' and query !~ 'secret'";
    assert_eq!(fixture.admin.query(bound, &[]).await.unwrap().len(), FORMS.len());
}

/// sqlx 0.8 leaves a transaction open if the future of `pool.begin()` is dropped.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_claim_commits_on_a_connection_that_was_left_in_a_transaction() {
    let fixture = Fixture::new().await;
    let mut connection = fixture.connect("").await;
    fixture.work(&mut connection).await;
    fixture.enqueue().await;
    connection.query("leak a transaction", "begin").await.unwrap();
    let jobs = fixture.claim(&mut connection).await.unwrap();
    assert_eq!(fixture.client.counts(QUEUE).await.unwrap().running, 1);
    connection.query("leak a transaction", "begin").await.unwrap();
    connection.run(Close::compact(vec![jobs[0].receipt])).await.unwrap().unwrap();
    assert_eq!(fixture.client.counts(QUEUE).await.unwrap().completed, 3);
}

/// A claim's expiry must be checked after its jobs were sent, which takes as long as the client likes.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_step_runs_only_after_the_rows_of_the_previous_step_were_sent() {
    let fixture = Fixture::new().await;
    let rows =
        fixture.proxy.on_each(Direction::ToClient, |message| message.tag() == 'D', Flow::Pass);
    let expired = ConfirmClaim { history: None, expires: Some(Instant::from_unix_us(0)) };
    for form in FORMS {
        let mut connection = fixture.connect(form).await;
        connection.run(WaitBriefly).await.unwrap().unwrap();
        let before = rows.times();
        let refused = connection.run((WaitBriefly, expired.clone())).await.unwrap();
        assert_eq!((refused, rows.times() - before), (Err(Refusal::Conflict), 2), "{form}");
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_time_keeps_its_microseconds_in_both_directions() {
    let fixture = Fixture::new().await;
    let claims = vec![ClaimId::new(BatchId(4096), Instant::from_unix_us(1_700_000_000_000_001))];
    for form in FORMS {
        let find = FindLostClaims { claims: claims.clone() };
        assert_eq!(fixture.connect(form).await.run(find).await.unwrap().unwrap(), claims, "{form}");
    }
}
