//! A sqlx pool whose TLS is weaker than psql's causes a warning. `awa-connect` tests the rules.

use awa::Client;
use tracing::level_filters::LevelFilter;

use crate::common::SCHEMA;
use crate::common::log::Log;

/// The pools are closed, so nothing connects.
#[tokio::test]
async fn a_pool_that_ignores_its_root_certificate_is_reported() {
    let (log, _guard) = Log::start(LevelFilter::WARN);
    macro_rules! warnings {
        ($postgres:ident, $host:literal) => {{
            let options = $postgres::PgConnectOptions::new().host($host).username("a:b/c#");
            let options = options.ssl_mode($postgres::PgSslMode::Require).ssl_root_cert("ca.crt");
            let pool = $postgres::PgPool::connect_lazy_with(options);
            pool.close().await;
            Client::with_driver(awa_sqlx::driver(pool), SCHEMA).await.unwrap_err();
            log.count(concat!($host, "\" does not verify the server's certificate"))
        }};
    }
    assert_eq!(warnings!(sqlx_postgres_0_8, "::1"), 1);
    assert_eq!(warnings!(sqlx_postgres_0_9, "localhost"), 1);
    assert_eq!(warnings!(sqlx_postgres_0_8, "/sockets"), 0);
    assert_eq!(warnings!(sqlx_postgres_0_9, "/sockets"), 0);
}
