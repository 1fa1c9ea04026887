//! Runs the conformance suite on every driver of this repository, and on broken ones.

mod cancellations;
mod conditions;
mod coverage;
mod orders;
mod retries;

use std::time::Duration;

use awa::engine::{BoxFuture, ClientError, Connection, Driver, Flush, Flushed, Need, Sql, TextRow};
use awa::testing::{self, World};
use awa::{Connector, Error};
use awa_core::SchemaName;
use awa_driver::{SessionOptions, Sessions};
use awa_model_tests::world::Mutation;
use awa_sim::{Conformance, conform};

const REGRESSIONS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/conformance.regressions");

fn sessions(url: &str, behind_pooler: bool) -> Sessions {
    let sql = Sql::new(SchemaName::new(Conformance::SCHEMA).unwrap());
    let answer_within = awa_driver::ANSWER_WITHIN;
    let options = SessionOptions { connections: 4, behind_pooler, answer_within };
    Sessions::new(Connector::from_text(url).unwrap(), sql, options).unwrap()
}

pub(crate) fn tokio_postgres(behind_pooler: bool) -> Conformance {
    Conformance::new(move |url| async move { sessions(&url, behind_pooler) })
}

async fn sqlx_driver(url: String) -> impl Driver {
    let pool = sqlx_postgres_0_8::PgPoolOptions::new().max_connections(4);
    awa_sqlx::driver(pool.connect(&url).await.unwrap())
}

fn sqlx_0_8() -> Conformance {
    Conformance::new(sqlx_driver)
}

/// Chains are then sent with literals, as behind a pooler.
fn sqlx_without_a_cache() -> Conformance {
    Conformance::new(|url| sqlx_driver(url + "&statement-cache-capacity=0"))
}

fn sqlx_0_9() -> Conformance {
    Conformance::new(|url| async move {
        let pool = sqlx_postgres_0_9::PgPoolOptions::new().max_connections(4);
        awa_sqlx::driver(pool.connect(&url).await.unwrap())
    })
}

/// H36, R026-01, R026-22, R026-23, R032-06: PostgreSQL gives the World's answers, and its tables
/// agree with the Ledger. Evidence ranges, batch numbers and positions are equal, too.
#[tokio::test]
#[ignore = "slow tier"]
async fn tokio_postgres_conforms() {
    tokio_postgres(false).histories(2).run().await.unwrap();
}

#[tokio::test]
async fn a_plain_and_a_mixed_history_agree() {
    tokio_postgres(false).only("histories").histories(2).run().await.unwrap();
}

/// Behind a pooler, statements have no names and the frequent steps are function calls.
#[tokio::test]
async fn the_cached_functions_do_what_the_world_does() {
    tokio_postgres(true).only("histories").run().await.unwrap();
}

/// R026-01: a client library may be swapped: the answers and the tables stay the same.
#[tokio::test]
#[ignore = "large"]
async fn sqlx_0_8_conforms() {
    awa_sim::conformance(sqlx_driver).await.unwrap();
}

#[tokio::test]
#[ignore = "large"]
async fn histories_agree_over_sqlx_0_9() {
    sqlx_0_9().only("histories").run().await.unwrap();
}

#[tokio::test]
async fn workers_run_on_the_world() {
    Conformance::in_memory(|| testing::driver(World::default())).run().await.unwrap();
}

/// A driver, or one of its connections, that returns discarded connections to the pool.
struct Careless<T>(T);

impl<D: Driver> Driver for Careless<D> {
    fn acquire(&self, need: Need) -> BoxFuture<'_, Result<Box<dyn Connection + '_>, Error>> {
        Box::pin(async move { Ok(Box::new(Careless(self.0.acquire(need).await?)) as _) })
    }

    fn connect(&self, within: Duration) -> BoxFuture<'_, Result<Box<dyn Connection>, Error>> {
        self.0.connect(within)
    }
}

impl Connection for Careless<Box<dyn Connection + '_>> {
    fn flush<'a>(&'a mut self, flush: Flush<'a>) -> BoxFuture<'a, Result<Flushed, Error>> {
        self.0.flush(flush)
    }

    fn query<'a>(&'a mut self, text: &'a str) -> BoxFuture<'a, Result<Vec<TextRow>, ClientError>> {
        self.0.query(text)
    }

    fn discard(&mut self) {}
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_broken_driver_fails_with_the_name_of_the_case() {
    let suite = Conformance::new(|url| async { Careless(sqlx_driver(url).await) });
    let error = suite.only("workers::dropped_call").run().await.unwrap_err();
    assert!(error.cases().eq(["workers::dropped_call"]), "{error}");
    assert!(error.to_string().contains("Connection::discard"), "{error}");
}

#[tokio::test]
async fn a_filter_that_matches_nothing_is_an_error() {
    let error = sqlx_0_8().only("wrokers").run().await.unwrap_err();
    assert!(error.to_string().contains("wrokers"), "{error}");
}

fn assert_agree(lines: impl IntoIterator<Item: AsRef<str>>) {
    let ops = Vec::from_iter(lines.into_iter().map(|line| line.as_ref().parse().unwrap()));
    let (_, played) = conform(Mutation::None, tokio_postgres(false).on_postgres(), &ops);
    played.unwrap_or_else(|wrong| panic!("{wrong}"));
}

/// No transaction ends between the producer's insert and the first claim, so that claim's snapshot doesn't list the producer.
#[test]
#[ignore = "slow tier"]
fn claims_beside_the_newest_transaction_agree() {
    let lines = "enqueue 1 a/2; begin p1; produce p1 1 a/2; claim a/2 9; enqueue 1 a/2; claim a/2 9; commit p1; claim a/2 9";
    assert_agree(lines.split("; "));
}

/// A single key is looked up by following its job, and several keys by one statement. Both are tried after each operation.
#[test]
#[ignore = "slow tier"]
fn holders_of_keys_agree() {
    // The late commit makes a second claim's evidence cover the running holders.
    let life = "inspect; begin p1; produce p1 1 a/2; enqueue 1 a/2; claim a/2 9; commit p1; claim a/2 9; complete all; \
        track queue=b; rotate queue; carry waiting=true; work rows=20; rotate claim; carry waiting=false; hand back all; \
        work rows=20; postpone all by 50s; advance 100s; promote 20; rotate queue; \
        carry waiting=true; move any 0 to a/1; work rows=20; complete all; cancel any 0; work rows=20; fail all";
    let mut lines = Vec::new();
    for jobs in [1, 4] {
        for operation in life.split("; ") {
            lines.push(operation.to_owned());
            let keys = ["Done", "Started", "InTurn"];
            lines.extend(keys.map(|key| format!("unique key={key} jobs={jobs}")));
        }
        let turn = "work; complete all; unique key=InTurn; work; turn key=InTurn";
        lines.extend(turn.split("; ").map(str::to_owned));
        lines.push(format!("unique key=InTurn jobs={jobs}"));
    }
    assert_agree(lines);
}

#[test]
#[ignore = "slow tier"]
fn spares_agree() {
    let round = "overlap key=K commits=false; work rows=20; overlap key=K commits=false; overlap key=K; overlap key=K; work rows=20; turn key=K; \
        overlap key=K; rotate queue; complete all; work rows=20; fail all; overlap key=K commits=false";
    for key in ["Started", "InTurn"] {
        assert_agree(round.replace('K', key).split("; "));
    }
}

/// A failure whose times all differ is carried twice: as a narrow row, and then as a wide one.
#[test]
#[ignore = "slow tier"]
fn carried_times_agree() {
    let lines = "fill; work; postpone all by 50s; advance 100s; promote 9; work; fail all; \
        rotate queue; prune queue keep all; rotate queue; prune queue keep all";
    assert_agree(lines.split("; "));
}

#[test]
#[ignore = "slow tier"]
fn polls_after_a_late_commit_agree() {
    let lines =
        "poll; poll; begin p1; produce p1 1 a/2; enqueue 2 a/2; claim a/2 9; poll; commit p1; poll";
    assert_agree(lines.split("; "));
}

#[test]
#[ignore = "slow tier"]
fn options_of_schedules_agree() {
    let lines = "beat 1; maintain; cron a/2 every 50s; advance 100s; fire; undeclare unknown=true; undeclare; advance 700s; undeclare; \
        fire-options; fire-options hook=true; fire-options keyed=false; fire-options key=InTurn hook=true; \
        fire-options key=InTurn hook=true; fire-options skips=true; work rows=20; fail all; cron a/2 every 50s; undeclare";
    assert_agree(lines.split("; "));
}

#[test]
#[ignore = "slow tier"]
fn verdicts_agree() {
    let family = |how| {
        format!(
            "fill queue=a jobs=3; work queue=a rows=20; spawn attempt=0 members=2; \
             record attempt=0 kind=Wait on=0 suspends=false lost=false; advance 200s; promote 20; work queue=a rows=20; \
             doubt attempt=0 how={how}; doubt attempt=1 how=0; wake; wake; judge; work queue=a rows=20; fail all"
        )
    };
    assert_agree(Vec::from_iter((0..8).map(family)).join("; ").split("; "));
}

#[test]
#[ignore = "slow tier"]
fn reruns_agree() {
    let histories = awa_model_tests::history::random::directed_histories();
    let lines = histories.iter().map(|ops| Vec::from_iter(ops.iter().map(ToString::to_string)));
    let reruns = Vec::from_iter(lines.filter(|ops| ops.iter().any(|op| op.starts_with("rerun"))));
    assert!(!reruns.is_empty());
    reruns.into_iter().for_each(assert_agree);
}

#[test]
#[ignore = "slow tier"]
fn recounts_agree() {
    let ends = [0, 1, 1, 0].map(|used| {
        format!(
            "work queue=a rows=20; recount used={used} checkpoint=true; advance 200s; promote 20"
        )
    });
    assert_agree(format!("unique; {}", ends.join("; ")).split("; "));
}

/// The parent's attempt has ended before the spawn, so the parent has no registration.
#[test]
#[ignore = "slow tier"]
fn lists_leave_out_the_child_of_an_untracked_job() {
    let history = "fill queue=a jobs=1; work queue=a rows=20; complete all; \
        spawn attempt=0 members=0 detached=false keyed=false; work queue=a rows=20; doubt attempt=0 how=0; wake; inspect";
    assert_agree(history.split("; "));
}

#[test]
#[ignore = "slow tier"]
fn confirmations_agree() {
    assert_agree("confirm; confirm late=true; confirm lost=true; claim a/2 9".split("; "));
}

#[test]
#[ignore = "slow tier"]
fn conditions_on_failures_agree() {
    assert_agree("assort; work; fail any 0; fail any 0; fail all; sift state=Failed".split("; "));
}

/// Handlers' pauses meet no pause, and shorter, longer, endless and expired ones; groups are listed in between.
#[test]
#[ignore = "slow tier"]
fn handlers_pauses_and_lists_of_groups_agree() {
    let mut lines = vec!["beat 1"];
    for limits in ["unlimit", "limit grouped=true running=0"] {
        for pause in ["resume a", "pause a for 20s", "pause a for 400s", "pause a"] {
            lines.extend([limits, "fill jobs=9", "work rows=2", "complete any 0", "fail all"]);
            lines.extend(["work", "list-group", pause, "throttle-queues all=false"]);
            lines.extend(["throttle-queues", "work", "advance 100s", "work", "advance 100s"]);
            lines.extend(["list-group group=1", "list-group group=2", "list-group group=3"]);
            lines.extend(["promote 20", "work", "throttle-queues", "resume a"]);
        }
    }
    assert_agree(lines);
}

/// Declarations that are new, repeated, changed and rejected, around an operator's changes.
#[test]
#[ignore = "slow tier"]
fn declared_limits_agree() {
    let actions = "declare-limits keyed=true; declare-limits; limit running=5 rate=4; declare-limits; declare-limits keyed=true; \
        fill; work; declare-limits; unlimit; declare-limits keyed=true; declare-limits running=5; unlimit";
    assert_agree(actions.split("; "));
}

/// Calls that start, wait, are declined and hold their cost, around changes of the rate.
#[test]
#[ignore = "slow tier"]
fn named_rates_agree() {
    let actions = "take-rate; declare-rate; declare-rate; take-rate cost=10; take-rate cost=9; take-rate cost=8; set-rate; take-rate; advance 38s; \
        take-rate; take-rate cost=8; take-rate cost=9; take-rate cost=2; take-rate; set-rate count=3 burst=2; declare-rate; \
        take-rate within_s=100; declare-rate count=13; advance 100s; take-rate cost=8; set-rate burst=2; take-rate; remove-rate; remove-rate";
    assert_agree(actions.split("; "));
}

/// Claims in place and from lines, polls and moves, with a backlog, across a rotation, and with heads in every state.
#[test]
#[ignore = "slow tier"]
fn limited_claims_polls_and_moves_agree() {
    let mut lines = vec!["beat 1".to_owned()];
    for keys in
        ["running=2", "grouped=true each=1 fair=true", "ordered=true", "ordered=true nested=true"]
    {
        lines.extend(['a', 'b'].map(|queue| format!("limit queue={queue} {keys}")));
        let actions = "poll-limited; work; poll-limited; fill jobs=9; poll-limited; work rows=2; cancel any 0; \
            complete all; rotate queue; fill; work rows=1; move-ordered; snooze all by 50s; move-ordered; \
            work queue=b; fill; work rows=1; complete all; move-ordered; advance 100s; promote 20; move-ordered queue=b; \
            work; complete all; work; unlimit; unlimit queue=b; work; work; work queue=b; work queue=b; complete all";
        lines.extend(actions.split("; ").map(str::to_owned));
    }
    assert_agree(lines);
}

/// Priorities and their aging, refunds and rotations, under limits without groups.
#[test]
#[ignore = "slow tier"]
fn queue_wide_limits_agree() {
    let expiry =
        "beat 1; limit running=5; work; fill; work; complete all; work; advance 100s; work";
    let mut lines = Vec::from_iter(expiry.split("; "));
    lines.extend(["limit grouped=true", "fill", "work rows=1"]);
    for limits in ["limit running=2", "limit rate=4", "limit running=5 rate=4"] {
        lines.extend([limits, "work", "enqueue 3 a/4", "fill jobs=9", "fill jobs=9", "work"]);
        for between in ["fill", "advance 10s", "rotate queue", "advance 20s", "advance 30s"] {
            lines.extend(["complete any 0", "work rows=2", "complete all", between, "work"]);
        }
        let rest =
            "pause a; work; resume a; complete all; work checks_all=true; advance 100s; work";
        lines.extend(rest.split("; "));
    }
    assert_agree(lines);
}

/// Batches, a chain and a tree are inspected while they wait, after failures and cancellations, and after a prune.
#[test]
#[ignore = "slow tier"]
fn overviews_of_workflows_agree() {
    let actions = "beat 1; batch members=3 follow_up=true strict=false; batch members=3 follow_up=false strict=true; \
        work rows=20; fail any 1; complete any 0; cancel any 1; complete all; wake; wake; wake; \
        track parents=0; track parents=1; track parents=2; work rows=20; fail all; wake; wake; repair handle=2; \
        work rows=20; complete all; wake; work rows=20; complete all; wake; work rows=20; complete all; \
        fill jobs=3; work rows=20; spawn members=0; spawn members=2; spawn members=0 detached=true; \
        record attempt=1 kind=Step suspends=false; fail any 1; work rows=20; fail any 0; cancel any 0; complete all; \
        wake; rotate queue; prune queue keep all";
    let lines = actions.split("; ").flat_map(|action| [action, "inspect"]);
    assert_agree(lines);
}

#[test]
#[ignore = "slow tier"]
fn corrections_of_items_agree() {
    let lines = "beat 1; fill queue=a jobs=3; work queue=a rows=20; correct attempt=0 item=1; fail all; \
        from-item attempt=0 args=true; inspect; correct attempt=0 item=2; work queue=a rows=20; fail all; \
        from-item attempt=0 args=false; work queue=a rows=20; correct attempt=0 item=2; inspect";
    assert_agree(lines.split("; "));
}

/// The comparison detects a defect: in the answers, and in the tables alone.
#[test]
#[ignore = "slow tier"]
fn a_broken_world_is_told_from_postgres() {
    let lines = [
        "enqueue 2 a/2",
        "cancel job 2",
        "claim a/2 1",
        "claim a/2 9",
        "fail all",
        "rotate queue",
        "prune queue keep all",
    ];
    let ops = lines.map(|line| line.parse().unwrap());
    let mut postgres = tokio_postgres(false).on_postgres();
    for (mutation, due) in [
        (Mutation::None, None),
        (Mutation::FrontierForgotten, Some("line 3, claim a/2 1: answers: ")),
        (Mutation::CarryForgetsArgs, Some("line 7, prune queue keep all: tables: ")),
        (Mutation::CarryForgetsDelta, Some("line 7, prune queue keep all: World: prune: off by")),
        (Mutation::CarriesCancelled, Some("line 7, prune queue keep all: World: prune: off by")),
    ] {
        let (used, played) = conform(mutation, postgres, &ops);
        postgres = used;
        let told = played.err().map(|wrong| wrong.to_string());
        let as_due = match (&told, due) {
            (Some(told), Some(due)) => told.starts_with(due),
            (None, None) => true,
            (Some(_), None) | (None, Some(_)) => false,
        };
        assert!(as_due, "{mutation:?}: {told:?}");
    }
}

mod slow {
    use std::cell::RefCell;

    use awa_model_tests::history::Op;
    use awa_model_tests::history::random::{Clock, as_text, history, mixed_history};
    use awa_model_tests::random_tests;

    use super::*;

    async fn histories(suite: Conformance, count: u32) {
        suite.only("histories").histories(count).regressions(REGRESSIONS).run().await.unwrap();
    }

    /// Plays so many random histories of each kind.
    fn random_histories(suite: &Conformance, plain: Option<u32>, mixed: Option<u32>) {
        let postgres = RefCell::new(None);
        let play = |ops: Vec<Op>| {
            let open = postgres.take().unwrap_or_else(|| suite.on_postgres());
            let (used, played) = conform(Mutation::None, open, &ops);
            postgres.replace(Some(used));
            played.map_err(|wrong| format!("{wrong}\n{}", as_text(&ops)))
        };
        if let Some(cases) = plain {
            random_tests::run(cases, REGRESSIONS, &history(Clock::Goes, 10..=40), play);
        }
        if let Some(cases) = mixed {
            let played = random_tests::try_run(cases, None, &mixed_history(5), play);
            played.unwrap_or_else(|why| panic!("{why}"));
        }
    }

    #[test]
    #[ignore = "slow tier"]
    fn random_plain_histories_agree() {
        random_histories(&tokio_postgres(false), Some(40), None);
    }

    #[test]
    #[ignore = "slow tier"]
    fn random_mixed_histories_agree() {
        random_histories(&tokio_postgres(false), None, Some(50));
    }

    #[test]
    #[ignore = "slow tier"]
    fn random_histories_agree_behind_a_pooler() {
        random_histories(&tokio_postgres(true), Some(6), Some(4));
    }

    #[test]
    #[ignore = "slow tier"]
    fn random_histories_agree_in_chains() {
        random_histories(&sqlx_without_a_cache(), Some(2), Some(2));
    }

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn every_scenario_passes_on_tokio_postgres() {
        tokio_postgres(false).only("scenarios").all_scenarios().run().await.unwrap();
    }

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn histories_agree_over_sqlx_0_8() {
        histories(sqlx_0_8(), 10).await;
    }

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn histories_agree_over_sqlx_0_9() {
        histories(sqlx_0_9(), 12).await;
    }

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn scenarios_agree_over_sqlx_0_9() {
        sqlx_0_9().only("scenarios").all_scenarios().run().await.unwrap();
    }

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn workers_run_on_sqlx_0_9() {
        sqlx_0_9().only("workers").run().await.unwrap();
    }

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn workers_run_on_sqlx_without_listen() {
        let suite = Conformance::new(|url| async move {
            let pool = sqlx_postgres_0_8::PgPool::connect(&url).await.unwrap();
            awa_sqlx::driver(pool).without_listen()
        });
        suite.only("workers").run().await.unwrap();
    }
}
