//! Handlers that hold every connection of the pool that Awa borrows from.

use std::time::Duration;

use awa::{Attempt, Client, Failure, Job, SignalOutcome};

use crate::common::WAIT_MAX;

/// Waits for each kind of call, and for another job to be promoted, claimed and completed.
async fn wait_for_everything(attempt: &Attempt, client: &Client) -> Result<(), Failure> {
    attempt.step("step", || async { Ok::<_, Failure>(1) }).await?;
    attempt.extend(Duration::from_secs(3_600)).await?;
    attempt.progress(&1)?;
    while client.progress::<u8>(attempt.job()).await?.is_none() {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let signal = attempt.signal("signal").await?;
    assert_eq!(client.signal(signal.token(), &2).await?, SignalOutcome::Accepted);
    assert_eq!(signal.wait_in_place(WAIT_MAX).await?, Some(2));
    let child = || Job::new("child", &0).queue("children");
    attempt.add_members("members", [child()]).await?;
    client.enqueue(child()).await?;
    let later = client.track(child().run_in(Duration::from_millis(500))).await?;
    assert!(later.wait(WAIT_MAX).await?.outcome().is_some());
    Ok(())
}

macro_rules! suite {
    ($version:ident, $postgres:ident) => {
        mod $version {
            use std::sync::Arc;

            use awa::Worker;
            use awa_sqlx::Sqlx;
            use tokio::sync::Barrier;
            use $postgres::PgPoolOptions;

            use super::*;
            use crate::common::{installed, until, url};

            #[tokio::test]
            #[ignore = "large"]
            async fn handlers_that_hold_the_pool_can_wait_for_awa() {
                let server = installed().await;
                let url = url(server.url()) + "&application_name=shared";
                let pool = PgPoolOptions::new().max_connections(2).connect(&url).await.unwrap();
                let client = Client::with_driver(awa_sqlx::driver(pool.clone()), "awa");
                let client = client.await.unwrap();
                client.declare_queue("children", 1).await.unwrap();
                let shared = (client.clone(), pool.clone(), Arc::new(Barrier::new(2)));
                let parent = move |attempt: Attempt, _: u8| {
                    let (client, pool, both) = shared.clone();
                    async move {
                        let transaction = attempt.begin(Sqlx(&pool)).await?;
                        both.wait().await;
                        wait_for_everything(&attempt, &client).await?;
                        both.wait().await;
                        Ok::<_, Failure>(transaction.commit().await?)
                    }
                };
                let parents = vec![Job::new("parent", &0).max_attempts(1); 2];
                let batch = client.batch(parents).await.unwrap();
                let worker = Worker::new(client.clone()).queue("default", 2).queue("children", 2);
                let worker = worker.handler_of("parent", parent).fallback(|_| async { Ok(()) });
                let worker = worker.start().await.unwrap();
                assert_eq!(batch.wait(WAIT_MAX).await.unwrap().completed, 4);

                let admin = awa::connect(server.url()).await.unwrap();
                let count =
                    "select count(*) from pg_stat_activity where application_name = 'shared'";
                let outside = async || {
                    let all: i64 = admin.query_one(count, &[]).await.unwrap().get(0);
                    all - i64::from(pool.size())
                };
                until("only the dedicated connections remain", async || outside().await == 3).await;
                worker.shutdown(WAIT_MAX).await.unwrap();

                let _held = (pool.acquire().await.unwrap(), pool.acquire().await.unwrap());
                let call = || tokio::time::timeout(Duration::from_secs(1), client.database_time());
                until("a producer waits for the pool", async || call().await.is_err()).await;
            }
        }
    };
}

suite!(v0_8, sqlx_postgres_0_8);
suite!(v0_9, sqlx_postgres_0_9);
