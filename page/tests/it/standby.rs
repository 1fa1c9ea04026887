//! A repeated form reports nothing that a failover to the synchronous standby could undo.

use awa::{Client, Job};

use crate::common::forms::writable;
use crate::common::{Bench, Site, standby, without_login};

/// These forms read the job first, and call no change if there is nothing left to do.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_repeated_form_waits_for_the_synchronous_standby() {
    let server = standby::server();
    let bench = Bench::on(&server).await;
    let failed = bench.fail("mail", "down").await;
    let batch = bench.client.batch([Job::new("k", &())]).await.unwrap().handle().id();
    let local = bench.page(writable()).await;
    let client = Client::connect(standby::synchronous(&bench.url), &bench.schema).await.unwrap();
    let synchronous = Site::of(awa_page::router(client, without_login(writable()))).await;
    for path in [format!("/jobs/{batch}/cancel-batch"), format!("/jobs/{failed}/edit")] {
        assert_eq!(local.post(&path, "args=1").await.status, 303, "{path}");
        assert!(
            standby::is_awaited_by(&bench.sql, synchronous.post(&path, "args=1")).await,
            "{path}"
        );
    }
}
