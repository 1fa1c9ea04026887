//! A busy transaction pooler must not be mistaken for a session pooler, or LISTEN would stay on a shared backend.

mod pgbouncer {
    use std::sync::Arc;

    use awa::engine::{Driver, Sql};
    use awa_core::SchemaName;
    use awa_devpg::PgBouncer;
    use awa_driver::tokio_postgres::{self, Client, Config, NoTls, config::Host};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, UnixStream};
    use tokio::sync::Mutex;

    use crate::common::installed;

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

    /// Returns the URL of a relay whose first connection always gets one backend, and whose others get the second.
    async fn with_worst_timing(pooler: &PgBouncer) -> String {
        let config: Config = pooler.url().parse().unwrap();
        let Host::Unix(directory) = &config.get_hosts()[0] else { panic!("{config:?}") };
        let socket = directory.join(format!(".s.PGSQL.{}", config.get_ports()[0]));
        let neighbours = Arc::new(Mutex::new(Neighbours::connect(pooler).await));
        let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = relay.local_addr().unwrap();
        let user = config.get_user().unwrap();
        tokio::spawn(async move {
            for backend in std::iter::once(0).chain(std::iter::repeat(1)) {
                let (mut requests, mut to_client) = relay.accept().await.unwrap().0.into_split();
                let (mut responses, mut to_pooler) =
                    UnixStream::connect(&socket).await.unwrap().into_split();
                tokio::spawn(async move { tokio::io::copy(&mut responses, &mut to_client).await });
                let neighbours = Arc::clone(&neighbours);
                tokio::spawn(async move {
                    let mut bytes = [0; 4096];
                    while let Ok(length @ 1..) = requests.read(&mut bytes).await {
                        neighbours.lock().await.leave_only(backend).await;
                        to_pooler.write_all(&bytes[..length]).await.unwrap();
                    }
                });
            }
        });
        format!(
            "postgres://{user}@{address}/{}?sslmode=disable",
            config.get_dbname().unwrap_or(user)
        )
    }

    macro_rules! suite {
        ($name:ident, $postgres:ident) => {
            #[tokio::test]
            #[ignore = "needs PgBouncer"]
            async fn $name() {
                let server = installed().await;
                let pooler = PgBouncer::start(&server, 2).unwrap();
                let url = with_worst_timing(&pooler).await;
                let driver = awa_sqlx::driver($postgres::PgPool::connect_lazy(&url).unwrap());
                let sql = Sql::new(SchemaName::new("awa").unwrap());
                assert!(driver.listen(&sql).await.unwrap().is_none());
            }
        };
    }

    suite!(sqlx_0_8_does_not_listen_on_a_backend_that_it_keeps_by_chance, sqlx_postgres_0_8);
    suite!(sqlx_0_9_does_not_listen_on_a_backend_that_it_keeps_by_chance, sqlx_postgres_0_9);
}
