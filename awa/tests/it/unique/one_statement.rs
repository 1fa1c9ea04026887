//! An enqueue with unique keys or a token is one statement, and uses subtransactions only for new refresh keys.

use awa::{Access, EnqueueOutcome, Job, Until};
use futures_util::future::join_all;

use crate::common::{Bench, as_role, connect_to, grant, job, make_role};

fn keyed(number: i64) -> Job {
    job(number).key(&number.to_string())
}

/// Outside a transaction block, locks end with their statement.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn bare_connections_store_each_key_and_token_once() {
    let bench = Bench::new().await;
    let producers = (0..4).map(|_| async {
        let connection = connect_to(&bench).await;
        let mut ids = Vec::new();
        for number in 0..25 {
            ids.push(bench.client.enqueue(keyed(number)).tx(&connection).await.unwrap());
            let once = bench.client.enqueue_once(&number.to_string(), [job(number)]);
            ids.push(once.tx(&connection).await.unwrap()[0].id());
        }
        ids
    });
    let ids = join_all(producers).await;
    assert!(ids.iter().all(|told| *told == ids[0]), "{ids:?}");
    assert_eq!(bench.client.counts("q").await.unwrap().available, 50);
}

/// Ready, scheduled, repeated, held and plain jobs in one call each get their own id, also when the call is repeated.
#[tokio::test]
async fn a_mixed_call_returns_ids_in_order() {
    let bench = Bench::new().await;
    let held = bench.client.enqueue(keyed(1)).await.unwrap();
    let later = |job: Job| job.run_in(std::time::Duration::from_secs(3600));
    let jobs = [later(keyed(2)), keyed(1), job(3), keyed(2), later(job(4)), keyed(5)];
    let told = bench.client.enqueue_once("call", jobs.clone()).await.unwrap();
    assert_eq!([told[1], told[3]], [held, told[0].id()].map(EnqueueOutcome::Exists));
    for (place, args) in [(0, "2"), (2, "3"), (4, "4"), (5, "5")] {
        let EnqueueOutcome::New(id) = told[place] else { panic!("{told:?}") };
        assert_eq!(bench.client.load(id).await.unwrap().unwrap().args.unwrap(), args);
    }
    let repeated: Vec<_> = told.iter().map(|job| EnqueueOutcome::Repeated(job.id())).collect();
    assert_eq!(bench.client.enqueue_once("call", jobs).await.unwrap(), repeated);
}

/// PostgreSQL caches 64 subtransaction ids per transaction, and every session slows down beyond that.
#[tokio::test]
async fn a_transaction_keeps_its_settings_and_writes_under_its_own_id() {
    let bench = Bench::new().await;
    bench.execute("insert into S.job_keys (key) values ('free')").await;
    let mut connection = connect_to(&bench).await;
    let transaction = connection.transaction().await.unwrap();
    let settings = "select string_agg(name || setting, ' ' order by name) from pg_settings where setting <> reset_val";
    let before: Option<String> = transaction.query_one(settings, &[]).await.unwrap().get(0);
    let by_sql = bench.spelled("select S.enqueue_job('q', 'k', key => 'sql', token => 'sql')");
    for _ in 0..2 {
        transaction.execute(&by_sql, &[]).await.unwrap();
        let jobs = [keyed(1), keyed(2).unique(Until::InTurn)];
        bench.client.enqueue_once("rust", jobs.clone()).tx(&transaction).await.unwrap();
        bench.client.enqueue_keyed(jobs).tx(&transaction).await.unwrap();
    }
    assert_eq!(
        transaction.query_one(settings, &[]).await.unwrap().get::<_, Option<String>>(0),
        before
    );
    // A row that a subtransaction has created or locked carries that subtransaction's id.
    let take = bench.spelled("select S.take_keys(array['new'::bytea, 'free'], 100)");
    transaction.execute(&take, &[]).await.unwrap();
    let own = "select count(*) from S.job_keys
                where case key when 'free' then xmax else xmin end = pg_current_xact_id()::xid";
    let own: i64 = transaction.query_one(&bench.spelled(own), &[]).await.unwrap().get(0);
    assert_eq!(own, 7);
}

/// Both paths store the same rows in each mode, and leave the caller's lock timeout alone.
#[tokio::test]
async fn a_new_key_is_written_once() {
    const ROLE: &str = "new_key_producer";
    let bench = Bench::new().await;
    make_role(&bench.sql, ROLE).await;
    grant(&bench.sql, &bench.schema, ROLE, Access::Producer).await;
    let period = Until::For(std::time::Duration::from_secs(50 * 365 * 86_400));
    let modes =
        [Until::Started, Until::InTurn, Until::Replaced, Until::Done, period, Until::Forever];
    let mut stored = Vec::new();
    // A period has two rows, which are always written twice.
    for (updates, first) in [(2, 0), (7, 10)] {
        let mut connection = awa::connect(as_role(&bench.url, ROLE)).await.unwrap();
        let transaction = connection.transaction().await.unwrap();
        transaction.batch_execute("set local lock_timeout = '77s'").await.unwrap();
        let mut ids = Vec::new();
        for (until, number) in modes.into_iter().zip(first..) {
            let enqueue = bench.client.enqueue(keyed(number).unique(until));
            ids.push(enqueue.tx(&transaction).await.unwrap().0);
        }
        let state = "select current_setting('lock_timeout'), pg_stat_get_xact_tuples_updated('S.job_keys'::regclass)";
        let state = transaction.query_one(&bench.spelled(state), &[]).await.unwrap();
        assert_eq!((state.get::<_, &str>(0), state.get::<_, i64>(1)), ("77s", updates));
        transaction.commit().await.unwrap();

        let rows = "select array_agg((k.lane_id, k.until, k.free_at, r.unique_key = k.key, r.unique_states)::text order by job_id)
                      from S.job_keys k join S.ready_entries r using (job_id) where job_id = any ($1)";
        let rows = bench.sql.query_one(&bench.spelled(rows), &[&ids]).await.unwrap();
        stored.push(rows.get::<_, Vec<String>>(0));
        // The second round takes the general path, because this function declines every job.
        let decline = "drop function S.store_with_new_key;
                       create function S.store_with_new_key(bigint, text, jsonb, smallint, jsonb, bytea, text, bigint, bigint)
                       returns bigint language sql as 'select null::bigint'";
        bench.execute(decline).await;
    }
    assert_eq!(stored[0].len(), modes.len() + 1);
    assert_eq!(stored[0], stored[1]);
}

/// The winner has locked a free key and not yet written it, so both losers reach the lock.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn losers_of_a_reused_key_do_not_wait_for_each_other() {
    let bench = Bench::new().await;
    bench.client.enqueue(keyed(1)).await.unwrap();
    bench.complete(1).await;
    let mut connections = join_all((0..3).map(|_| connect_to(&bench))).await;
    let mut open = Vec::new();
    for connection in &mut connections {
        open.push(connection.transaction().await.unwrap());
    }
    let winner = open.remove(0);
    winner.execute(&bench.spelled("select from S.job_keys for no key update"), &[]).await.unwrap();
    let losers =
        join_all(open.iter().map(|tx| bench.client.enqueue(keyed(1)).tx(tx).into_future()));
    let wins = async {
        bench.blocked(2).await;
        let job = bench.client.enqueue(keyed(1)).tx(&winner).await.unwrap();
        winner.commit().await.unwrap();
        job
    };
    let (lost, job) = tokio::join!(losers, wins);
    assert_eq!(lost.into_iter().map(Result::unwrap).collect::<Vec<_>>(), [job, job]);
}
