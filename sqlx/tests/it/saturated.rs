//! A busy transaction pooler must not be mistaken for a session pooler, or LISTEN would stay on a shared backend.

mod pgbouncer {
    use awa::engine::{Driver, Sql};
    use awa_core::SchemaName;
    use awa_devpg::PgBouncer;
    use awa_devpg::proxy::{Direction, Proxy};
    use awa_driver::tokio_postgres::{self, Client, NoTls};
    use tokio::runtime::Handle;

    use crate::common::{installed, url};

    /// Two clients of a pooler with two backends. One of them is always in a transaction.
    struct Neighbours {
        clients: [Client; 2],
        idle: usize,
    }

    impl Neighbours {
        async fn connect(pooler: &PgBouncer) -> Self {
            let begin = async || {
                let (client, connection) =
                    tokio_postgres::connect(&pooler.url(), NoTls).await.unwrap();
                tokio::spawn(connection);
                client.batch_execute("begin").await.unwrap();
                client
            };
            let clients = [begin().await, begin().await];
            clients[0].batch_execute("commit").await.unwrap();
            Self { clients, idle: 0 }
        }

        async fn leave_only(&mut self, backend: usize) {
            if backend != self.idle {
                self.clients[self.idle].batch_execute("begin").await.unwrap();
                self.clients[backend].batch_execute("commit").await.unwrap();
                self.idle = backend;
            }
        }
    }

    /// Returns a proxy whose first connection always gets one backend, and whose others get the second.
    async fn with_worst_timing(pooler: &PgBouncer) -> Proxy {
        let mut neighbours = Neighbours::connect(pooler).await;
        let runtime = Handle::current();
        let proxy = Proxy::to_pooler(pooler).unwrap();
        proxy.observe(Direction::ToServer, move |message| {
            runtime.block_on(neighbours.leave_only(message.connection().min(1)));
        });
        proxy
    }

    macro_rules! suite {
        ($name:ident, $postgres:ident) => {
            // Dropping the proxy waits for its observer, which needs a running runtime.
            #[tokio::test(flavor = "multi_thread")]
            #[ignore = "needs PgBouncer"]
            async fn $name() {
                let server = installed().await;
                let pooler = PgBouncer::start(&server, 2).unwrap();
                let proxy = with_worst_timing(&pooler).await;
                let url = url(&proxy.url());
                let driver = awa_sqlx::driver($postgres::PgPool::connect_lazy(&url).unwrap());
                let sql = Sql::new(SchemaName::new("awa").unwrap());
                assert!(driver.listen(&sql).await.unwrap().is_none());
            }
        };
    }

    suite!(sqlx_0_8_does_not_listen_on_a_backend_that_it_keeps_by_chance, sqlx_postgres_0_8);
    suite!(sqlx_0_9_does_not_listen_on_a_backend_that_it_keeps_by_chance, sqlx_postgres_0_9);
}
