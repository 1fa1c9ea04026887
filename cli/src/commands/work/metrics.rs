//! Collects the worker's metrics for Prometheus.

use std::time::Duration;

use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};

use crate::output::Failed;

/// The text exposition format.
pub(super) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
/// Histogram bounds in seconds. Jobs run and wait for anything from a millisecond to hours.
const BUCKETS: [f64; 19] = [
    0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 150.0, 300.0,
    900.0, 3_600.0, 14_400.0,
];
const UPKEEP_EVERY: Duration = Duration::from_secs(5);

/// The recorder of this process.
#[derive(Clone)]
pub(super) struct Exporter(PrometheusHandle);

impl Exporter {
    /// Starts recording. Call it once, before the worker starts.
    pub(super) fn install() -> Result<Self, Failed> {
        let builder = PrometheusBuilder::new().set_buckets(&BUCKETS);
        let handle = builder.and_then(PrometheusBuilder::install_recorder);
        let handle = handle.map_err(|error| Failed::other("record metrics", error))?;
        awa::enable_leader_metrics(true);
        Ok(Self(handle))
    }

    pub(super) fn render(&self) -> String {
        self.0.render()
    }

    /// Folds recorded durations into their buckets. Otherwise they would accumulate until the next scrape.
    pub(super) async fn keep_up(self) {
        loop {
            tokio::time::sleep(UPKEEP_EVERY).await;
            self.0.run_upkeep();
        }
    }
}
