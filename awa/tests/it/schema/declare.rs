//! The SQL function `declare_queue` behaves like `Client::declare_queue`.

use awa::Job;

use crate::common::{Bench, connect_to};

#[tokio::test]
async fn sql_and_the_library_declare_and_reject_the_same_queues() {
    let (library, sql) = (Bench::new().await, Bench::new().await);
    for bench in [&library, &sql] {
        // A name from before control characters were rejected.
        bench
            .execute(
                "insert into S.queues (queue, shards) values (E'old\\n', 1);
                 insert into S.queue_lanes (queue, priority, enqueue_shard) values (E'old\\n', 2, 0)",
            )
            .await;
    }
    let worker = awa::connect(&sql.granted_url).await.unwrap();
    let declare = sql.spelled("select S.declare_queue($1, $2)");
    let (longest, long) = ("é".repeat(100), "é".repeat(101));
    let names = ["", &longest, &long, "it's {x}", "a\nb", "a\u{85}", "a\u{2029}", "old\n"];
    let shards = [0, -1, 65, 2, 1, 64, 2].map(|shards| ("mail", shards));
    for (name, shards) in names.map(|name| (name, 2)).into_iter().chain(shards) {
        let expected = library.client.declare_queue(name, shards.into()).await;
        let declared = worker.query_one(&declare, &[&name, &shards]).await;
        let declared = declared.map(|row| i64::from(row.get::<_, i32>(0))).map_err(|error| {
            let error = error.as_db_error().unwrap();
            assert_eq!(error.code().code(), "22023", "{error}");
            error.message().to_owned()
        });
        assert_eq!(declared, expected.map_err(|error| error.to_string()), "{name:?}, {shards}");
    }
    let lanes = library.spelled(
        "select string_agg(concat_ws(' ', queue, shards, priority, enqueue_shard), ',' order by lane_id)
           from S.queues join S.queue_lanes using (queue)",
    );
    let lanes = async |of: &Bench| of.sql.query_one(&lanes, &[]).await.unwrap().get::<_, String>(0);
    assert_eq!(lanes(&sql).await, lanes(&library).await);
    sql.client.enqueue(Job::new("k", &1).queue("mail").shard(63)).await.unwrap();

    for (arguments, field) in [("null", "queue"), ("'q', null", "shards")] {
        let call = sql.spelled(&format!("select S.declare_queue({arguments})"));
        let error = worker.batch_execute(&call).await.unwrap_err();
        assert_eq!(error.as_db_error().unwrap().message(), format!("{field} must not be null"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_declarations_keep_the_most_shards() {
    let bench = Bench::new().await;
    let (first, second) = (connect_to(&bench).await, connect_to(&bench).await);
    let pid: i32 = first.query_one("select pg_backend_pid()", &[]).await.unwrap().get(0);
    first.batch_execute(&bench.spelled("begin; select S.declare_queue('new', 3)")).await.unwrap();
    let declare = bench.spelled("select S.declare_queue('new', 2)");
    let (declared, ()) = tokio::join!(second.query_one(&declare, &[]), async {
        bench.blocked_by(pid).await;
        first.batch_execute("commit").await.unwrap();
    });
    assert_eq!(declared.unwrap().get::<_, i32>(0), 3);
    assert_eq!(bench.number("select shards from S.queues where queue = 'new'").await, 3);
    assert_eq!(bench.number("select count(*) from S.queue_lanes where queue = 'new'").await, 12);
}

/// The second job refreshes the client's lanes after the first job was assigned to a stale one.
#[tokio::test]
async fn an_enqueue_follows_a_queue_that_was_recreated_with_other_shards() {
    let bench = Bench::new().await;
    let recreate = async |shards| {
        bench.execute("truncate S.queues, S.queue_lanes").await;
        bench.another_client().await.declare_queue("q", shards).await.unwrap();
    };
    let jobs = || [0, 1].map(|shard| crate::common::job(0).shard(shard));
    recreate(2).await;
    bench.client.enqueue_many(jobs()).await.unwrap();
    recreate(3).await;
    let members = [0, 2].map(|shard| crate::common::job(0).shard(shard));
    bench.client.batch(members).await.unwrap();
    assert_eq!(bench.client.counts("q").await.unwrap().available, 2);

    recreate(1).await;
    let error = bench.client.enqueue_many(jobs()).await.unwrap_err();
    let is_unknown = matches!(error.as_user_error(), Some(awa::UserError::UnknownShard { .. }));
    assert!(is_unknown, "{error}");
}
