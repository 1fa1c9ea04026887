//! Statements are named only where names work, and do not accumulate on the server.

/// sqlx 0.8 looks up any other type with a named statement.
#[tokio::test]
#[ignore = "slow tier"]
async fn every_step_uses_only_types_that_sqlx_0_8_knows() {
    use awa::engine::{Mode, Sql};
    use awa_core::SchemaName;
    use sqlx_core_0_8::{connection::Connection as _, executor::Executor as _};
    use sqlx_postgres_0_8::{PgConnection, PgTypeInfo, types::Oid};

    let server = crate::common::installed().await;
    let mut connection = PgConnection::connect(&crate::common::url(server.url())).await.unwrap();
    let sql = Sql::new(SchemaName::new("awa").unwrap());
    for step in awa_model_tests::samples::one_of_each().unwrap() {
        for statement in [sql.render(&step), sql.through_functions().render(&step)] {
            let (Mode::Bind(values) | Mode::PlanAndBind(values)) = statement.mode else { continue };
            let types: Vec<_> =
                values.iter().map(|(ty, _)| PgTypeInfo::with_oid(Oid(ty.oid()))).collect();
            connection.prepare_with(&statement.sql, &types).await.unwrap();
            assert_eq!(connection.cached_statements_size(), 1, "{step}");
            connection.clear_cached_statements().await.unwrap();
        }
    }
}

macro_rules! suite {
    ($version:ident, $core:ident, $postgres:ident) => {
        mod $version {
            use awa::{Attempt, Client, Failure, Job, Worker};
            use awa_sqlx::Sqlx;
            use tokio::task::JoinSet;
            use $core::executor::Executor as _;
            use $core::query::query;
            use $core::row::Row as _;
            use $postgres::{PgConnection, PgPool, PgPoolOptions, Postgres};

            use crate::common::{WAIT_MAX, installed, until, url};

            const POOL: u32 = 4;
            const ROUNDS: u32 = 4;

            fn job() -> Job {
                Job::new("order", &()).max_attempts(1)
            }

            async fn open(url: &str) -> (PgPool, Client) {
                let pool = PgPoolOptions::new().max_connections(POOL).connect(url).await.unwrap();
                let client = Client::with_driver(awa_sqlx::driver(pool.clone()), "awa");
                (pool, client.await.unwrap())
            }

            /// Stores three jobs per round: in a transaction, on a bare connection and on the pool.
            async fn produce(pool: PgPool, client: Client) {
                for _ in 0..ROUNDS {
                    let mut transaction = pool.begin().await.unwrap();
                    let own = query::<Postgres>("select $1").bind(7).persistent(false);
                    assert_eq!(transaction.fetch_one(own).await.unwrap().get::<i32, _>(0), 7);
                    client.enqueue(job()).tx(Sqlx(&mut *transaction)).await.unwrap();
                    transaction.commit().await.unwrap();

                    let mut bare = pool.acquire().await.unwrap();
                    client.enqueue(job()).tx(Sqlx(&mut *bare)).await.unwrap();
                    // Awa must not commit a transaction that sqlx does not know of.
                    bare.execute("begin").await.unwrap();
                    client.enqueue(job()).tx(Sqlx(&mut *bare)).await.unwrap();
                    bare.execute("rollback").await.unwrap();
                    drop(bare);

                    client.enqueue(job()).await.unwrap();
                }
            }

            /// Runs concurrent producers and a worker on one pool.
            async fn work(url: &str) -> PgPool {
                let (pool, client) = open(url).await;
                let handler = |attempt: Attempt| async move {
                    attempt.step("step", || async { Ok::<_, Failure>(1) }).await?;
                    let pool = attempt.state::<PgPool>().unwrap();
                    Ok(attempt.begin(Sqlx(pool)).await?.commit().await?)
                };
                let worker = Worker::new(client.clone()).queue("default", 2).state(pool.clone());
                let worker = worker.fallback(handler).start().await.unwrap();
                let producers = (0..POOL).map(|_| produce(pool.clone(), client.clone()));
                producers.collect::<JoinSet<_>>().join_all().await;
                let all_completed = async || {
                    let counts = client.counts("default").await.unwrap();
                    assert_eq!((counts.failed, counts.total()), (0, (3 * POOL * ROUNDS).into()));
                    counts.completed == counts.total()
                };
                until("every job has completed", all_completed).await;
                worker.shutdown(WAIT_MAX).await.unwrap();
                pool
            }

            async fn prepared(connection: &mut PgConnection) -> i64 {
                let count = "select count(*) from pg_prepared_statements";
                connection.fetch_one(count).await.unwrap().get(0)
            }

            /// The most prepared statements on any of the pool's backends.
            async fn most_prepared(pool: &PgPool) -> i64 {
                let (mut held, mut most) = (Vec::new(), 0);
                for _ in 0..POOL {
                    let mut transaction = pool.begin().await.unwrap();
                    most = most.max(prepared(&mut transaction).await);
                    held.push(transaction);
                }
                most
            }

            #[tokio::test]
            #[ignore = "large"]
            async fn a_disabled_cache_leaves_at_most_the_probe_prepared() {
                let server = installed().await;
                let pool = work(&(url(server.url()) + "&statement-cache-capacity=0")).await;
                assert!(most_prepared(&pool).await <= 1);
            }

            #[tokio::test]
            #[ignore = "slow tier"]
            async fn a_callers_connection_caches_once_the_application_does() {
                let server = installed().await;
                let client = Client::connect(server.url(), "awa").await.unwrap();
                let pool = PgPool::connect(&url(server.url())).await.unwrap();
                let mut transaction = pool.begin().await.unwrap();
                for expected in [0, 2, 2] {
                    client.enqueue(job()).tx(Sqlx(&mut *transaction)).await.unwrap();
                    assert_eq!(prepared(&mut transaction).await, expected);
                    transaction.execute(query::<Postgres>("select 1")).await.unwrap();
                }
            }

            #[tokio::test]
            #[ignore = "slow tier"]
            async fn without_a_cache_the_functions_are_used_while_they_exist() {
                let server = installed().await;
                let (pool, client) =
                    open(&(url(server.url()) + "&statement-cache-capacity=0")).await;
                pool.execute("drop function awa.enqueue_one").await.unwrap();
                let error = client.enqueue(job()).await.unwrap_err();
                assert_eq!(error.sqlstate().map(|state| state.code()), Some("42883"), "{error:#}");
                client.enqueue(job()).await.unwrap();
            }

            mod pgbouncer {
                use awa::engine::{Driver, Sql};
                use awa_core::SchemaName;
                use awa_devpg::PgBouncer;

                use super::*;

                async fn listens(pool: &PgPool) -> bool {
                    let sql = Sql::new(SchemaName::new("awa").unwrap());
                    awa_sqlx::driver(pool.clone()).listen(&sql).await.unwrap().is_some()
                }

                #[tokio::test]
                #[ignore = "needs PgBouncer"]
                async fn transaction_mode_leaves_nothing_on_its_backends() {
                    let server = installed().await;
                    let pooler = PgBouncer::start(&server, POOL).unwrap();
                    let pool = work(&url(&pooler.url())).await;
                    assert!(!listens(&pool).await);
                    assert_eq!(most_prepared(&pool).await, 0);
                    let leftovers = tokio::task::spawn_blocking(move || pooler.leftovers());
                    assert_eq!(leftovers.await.unwrap().unwrap(), Vec::<String>::new());
                }

                #[tokio::test]
                #[ignore = "needs PgBouncer"]
                async fn session_mode_listens() {
                    let server = installed().await;
                    let pooler = PgBouncer::start_in_session_mode(&server, 16).unwrap();
                    let pool = work(&url(&pooler.url())).await;
                    assert!(listens(&pool).await);
                    assert_eq!(most_prepared(&pool).await, 0);

                    // A role that cannot run the check polls instead.
                    pool.execute("create role app; revoke select on pg_locks from public")
                        .await
                        .unwrap();
                    let as_app = PgPoolOptions::new().after_connect(|connection, _| {
                        Box::pin(async { connection.execute("set role app").await.map(drop) })
                    });
                    assert!(!listens(&as_app.connect(&url(&pooler.url())).await.unwrap()).await);
                }
            }
        }
    };
}

suite!(v0_8, sqlx_core_0_8, sqlx_postgres_0_8);
suite!(v0_9, sqlx_core_0_9, sqlx_postgres_0_9);
