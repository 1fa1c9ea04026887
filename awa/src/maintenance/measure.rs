//! Reports queues and rings through the facade `metrics`, with the feature of that name. Only the process that does the maintenance
//! does so: sums over all processes are right then.

mod limits;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use awa_driver::core::ask::ReadLimits;
use awa_driver::core::runtime::policy::RingReport;
use awa_driver::core::{Ring, SlotState};
use metrics::{Gauge, counter, gauge};
use tokio::sync::watch;

use super::MaintenanceStats;
use crate::client::{Client, QueueStatus};

/// Time between two reports.
const REPORT_EVERY: Duration = Duration::from_secs(15);

/// Global, like the recorder of `metrics`.
static IS_ENABLED: AtomicBool = AtomicBool::new(true);

/// Sets whether maintenance that this process starts from now on reports the leader's metrics.
/// Default: `true`.
///
/// The gauges cost a few queries every 15 s, so turn them off if no exporter is installed.
pub fn enable_leader_metrics(enabled: bool) {
    IS_ENABLED.store(enabled, Ordering::Relaxed);
}

type Labels = Vec<(&'static str, String)>;

/// Gauges that this process has set. They go to 0 when this is dropped: another process reports them then.
#[derive(Default)]
struct Gauges(BTreeMap<(&'static str, Labels), Gauge>, Labels);

impl Gauges {
    /// All its gauges carry the name of the client's installation, if it has one.
    fn of(client: &Client) -> Self {
        Self(BTreeMap::new(), client.metric_labels(&[]))
    }

    fn set(&mut self, name: &'static str, labels: &[(&'static str, &str)], value: f64) {
        let labels = labels.iter().map(|(name, of)| (*name, (*of).to_owned()));
        let labels: Labels = labels.chain(self.1.iter().cloned()).collect();
        let known = self.0.entry((name, labels));
        known.or_insert_with_key(|(name, labels)| gauge!(*name, labels)).set(value);
    }

    fn queue(&mut self, status: &QueueStatus) {
        let queue = ("queue", status.queue.as_str());
        if let Ok(counts) = &status.counts {
            for (state, jobs) in counts.named() {
                self.set("awa_jobs", &[queue, ("state", state)], jobs as f64);
            }
        }
        let waits = status.oldest_waiting.unwrap_or_default();
        self.set("awa_oldest_waiting_seconds", &[queue], waits.as_secs_f64());
        self.set("awa_paused", &[queue], f64::from(u8::from(!status.pauses.is_empty())));
        self.set("awa_workers", &[queue], status.workers as f64);
    }

    fn ring(&mut self, ring: Ring, report: &RingReport) {
        let (ring, blocked) = (("ring", ring.as_str()), report.blocked.len());
        let slots = [
            (SlotState::Open.as_str(), 1),
            (SlotState::Sealed.as_str(), report.sealed.saturating_sub(blocked)),
            ("blocked", blocked),
            (SlotState::Pruned.as_str(), report.pruned_ahead),
        ];
        for (state, slots) in slots {
            self.set("awa_ring_slots", &[ring, ("state", state)], slots as f64);
        }
        self.set("awa_ring_bytes", &[ring], report.total_bytes as f64);
    }
}

impl Drop for Gauges {
    fn drop(&mut self) {
        self.0.values().for_each(|gauge| gauge.set(0.0));
    }
}

/// Reports queues and rings whenever this process leads, for as long as it is awaited.
pub(super) async fn report(client: Client, mut stats: watch::Receiver<MaintenanceStats>) {
    if !IS_ENABLED.load(Ordering::Relaxed) {
        return;
    }
    let mut names = limits::Names::default();
    // The rings are looked at as soon as this process leads. An error: maintenance has ended.
    while stats.wait_for(|stats| stats.leading && !stats.rings.is_empty()).await.is_ok() {
        let (mut gauges, mut limits) = (Gauges::of(&client), limits::LimitGauges::default());
        loop {
            match client.queues_with(ReadLimits).await {
                Ok((queues, limited)) => {
                    queues.iter().for_each(|status| gauges.queue(status));
                    if let Err(error) = limits.report(&client, &queues, &limited, &mut names).await
                    {
                        client.log_failed("reading limits for metrics", &error);
                    }
                }
                Err(error) => client.log_failed("listing queues for metrics", &error),
            }
            let done = stats.borrow().clone();
            done.rings.iter().for_each(|(ring, report)| gauges.ring(*ring, report));
            counter!("awa_rescued_total", &gauges.1).absolute(done.rescued);
            counter!("awa_pruned_slots_total", &gauges.1).absolute(done.pruned);
            let resigned = stats.wait_for(|stats| !stats.leading);
            if tokio::time::timeout(REPORT_EVERY, resigned).await.is_ok() {
                break;
            }
        }
    }
}
