//! Runs Awa's conformance suite on the driver.

use awa::tokio_postgres::{Config, NoTls};
use awa_deadpool_example::Deadpool;
use deadpool_postgres::{Manager, Pool};

#[tokio::test]
async fn the_driver_conforms() -> Result<(), awa_sim::ConformanceError> {
    awa_sim::conformance(|url| async move {
        let config: Config = url.parse().unwrap();
        let pool = Pool::builder(Manager::new(config.clone(), NoTls)).max_size(4).build();
        Deadpool::new(pool.unwrap()).listening_at(config)
    })
    .await
}
