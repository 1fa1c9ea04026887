//! Runs a worker with a schedule, and prints each metric that it reports, with its type and labels.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;

use awa::workflow::StepPolicy;
use awa::{Attempt, Client, Failure, JobArgs, Worker};
use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};

static SEEN: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

struct Names;

fn see(kind: &str, key: &Key) {
    let mut seen = SEEN.lock().unwrap();
    seen.insert(format!("{kind} {}", key.name()));
    seen.extend(key.labels().map(|l| format!("{kind} {} {}={}", key.name(), l.key(), l.value())));
}

impl Recorder for Names {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        see("counter", key);
        Counter::noop()
    }

    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        see("gauge", key);
        Gauge::noop()
    }

    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
        see("histogram", key);
        Histogram::noop()
    }
}

#[derive(serde::Serialize, serde::Deserialize, JobArgs)]
#[job(kind = "report", queue = "reports")]
struct Report {}

async fn report(attempt: Attempt, _: Report) -> Result<(), Failure> {
    let reject = async || Err::<(), _>(Failure::permanent("rejected"));
    let _failed = attempt.try_step("send", StepPolicy::new(), reject).await?;
    Ok(())
}

/// Arguments: the names of the metrics to wait for, for a minute at most.
#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    metrics::set_global_recorder(Names)?;
    let client = Client::connect(&std::env::var("DATABASE_URL")?, "awa").await?;
    client.declare_queue("reports", 1).await?;
    client.enqueue(Report {}).await?;
    let worker = Worker::new(client).queue("reports", 1).handler(report);
    let worker = worker.cron("leap-day", "0 0 29 2 *", "UTC", Report {}).start().await?;
    worker.watch().wait_for(|stats| stats.completed >= 1).await?;

    let is_seen = |name: String| SEEN.lock().unwrap().iter().any(|line| line.ends_with(&name));
    for _ in 0..600 {
        if std::env::args().skip(1).all(is_seen) {
            break;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    worker.shutdown(Duration::from_secs(25)).await?;
    SEEN.lock().unwrap().iter().for_each(|line| println!("{line}"));
    Ok(())
}
