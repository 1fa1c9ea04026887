//! Takes a named rate for a job that runs in a process.

use awa::Attempt;
use serde::Deserialize;
use serde_json::json;

/// The member `take_rate` of a process's line.
#[derive(Deserialize)]
pub(super) struct Request {
    /// Tells a job's concurrent calls apart.
    call: u64,
    name: String,
    cost: u32,
}

impl Request {
    /// Waits for the rate, and returns the line for the process. `None`: the job was stopped, which its own line reports, or has ended.
    pub(super) async fn serve(self, id: u64, attempt: Attempt) -> Option<String> {
        let Self { call, name, cost } = self;
        let outcome = match attempt.take_rate(&name, cost).await {
            Ok(()) => json!({ "call": call }),
            Err(_) if attempt.is_stop_requested() => return None,
            Err(failure) if failure.is_snooze() => {
                json!({ "call": call, "snooze_s": failure.delay().unwrap_or_default().as_secs_f64() })
            }
            Err(failure) => {
                json!({ "call": call, "error": failure.message(), "permanent": failure.is_permanent() })
            }
        };
        Some(format!("{}\n", json!({ "id": id, "rate": outcome })))
    }
}
