//! The dashboard reports expiry times by the stored retention.

use std::time::Duration;

use awa_page::Settings;

use crate::common::Bench;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn views_show_the_stored_retention() {
    let bench = Bench::new().await;
    let job = bench.fail("send", "no address").await;
    let retention = Duration::from_secs(30 * 86_400 + 1_800);
    bench.client.set_failed_retention(Some(retention)).await.unwrap();
    let site = bench.page(Settings::default()).await;
    for path in ["/failures", "/ring", "/jobs?state=failed", &format!("/jobs/{job}")] {
        let body = site.get(path).await.body;
        assert!(body.contains("30 d"), "{path}: {body}");
    }
}
