//! Commands that the dashboard suggests.

use awa::Job;
use awa_page::Settings;

use crate::common::Bench;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_suggested_command_names_the_schema() {
    let bench = Bench::new().await;
    let job =
        bench.client.enqueue(Job::new("k", &"x".repeat(1 << 20)).queue("mail")).await.unwrap();
    let site = bench.page(Settings::default()).await;
    site.get(&format!("/jobs/{job}"))
        .await
        .has(&[&format!("awa --schema=tested_schema show {job}")]);
}
