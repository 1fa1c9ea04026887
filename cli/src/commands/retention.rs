//! Shows and changes the stored retention.

use std::process::ExitCode;
use std::time::Duration;

use awa::{Maintenance, StoredRetention};
use awa_core::ShortRetention;
use clap::Args;
use serde_json::json;

use super::{Done, Invocation};

#[derive(Debug, Args)]
pub(crate) struct ChangeRetention {
    /// Store this retention for failed jobs, even if it is shorter.
    #[arg(long, value_name = "SECONDS", value_parser = crate::options::times::seconds)]
    failed_retention_s: Option<u64>,
    /// Store this retention for dead letters and retained completed jobs, even if it is shorter.
    #[arg(long, value_name = "SECONDS", value_parser = crate::options::times::seconds)]
    dead_letter_retention_s: Option<u64>,
    /// Store this retention for completed and cancelled jobs, even if it is shorter. The ring keeps
    /// them for less when it needs the space.
    #[arg(long, value_name = "SECONDS", value_parser = crate::options::times::seconds)]
    completed_retention_s: Option<u64>,
    /// Remove the stored values, except those given by the other flags.
    #[arg(long)]
    reset: bool,
}

pub(super) async fn retention(invocation: &Invocation, options: &ChangeRetention) -> Done {
    let client = invocation.client().await?;
    let failed = options.failed_retention_s.map(Duration::from_secs);
    let dead_letter = options.dead_letter_retention_s.map(Duration::from_secs);
    if options.reset || failed.is_some() {
        client.set_failed_retention(failed).await?;
    }
    if options.reset || dead_letter.is_some() {
        client.set_dead_letter_retention(dead_letter).await?;
    }
    let completed = options.completed_retention_s.map(Duration::from_secs);
    if options.reset || completed.is_some() {
        client.set_completed_retention(completed).await?;
    }
    let (stored, default) = (client.retention().await?, Maintenance::default());
    warn_if_short(stored);
    let (_, dead_letter) =
        stored.or_settings(default.failed_retention, default.dead_letter_retention);
    let text = format!(
        "Failed jobs:  {}\nDead letters: {}\nCompleted:    {}",
        described(stored.failed, default.failed_retention),
        described(stored.dead_letter, dead_letter),
        described(stored.completed, default.completed_retention),
    );
    let value = json!({
        "failed_retention_s": stored.failed.map(|kept| kept.as_secs()),
        "dead_letter_retention_s": stored.dead_letter.map(|kept| kept.as_secs()),
        "completed_retention_s": stored.completed.map(|kept| kept.as_secs()),
    });
    invocation.say(&text, &value)?;
    Ok(ExitCode::SUCCESS)
}

/// Warns if dead letters expire before other failed jobs.
pub(super) fn warn_if_short(stored: StoredRetention) {
    if let Some(warning) = ShortRetention::stored(stored) {
        eprintln!("awa: warning: {}", crate::suggest::in_text(&warning.to_string()));
    }
}

fn described(stored: Option<Duration>, default: Duration) -> String {
    stored.map_or_else(|| format!("not stored; the default is {}", length(default)), length)
}

/// The seconds, and the days or hours if they are whole: `259200 s (3 days)`.
pub(super) fn length(retention: Duration) -> String {
    let seconds = retention.as_secs();
    let units = [(86_400, "day"), (3_600, "hour")];
    match units.into_iter().find(|&(unit, _)| seconds > 0 && seconds.is_multiple_of(unit)) {
        Some((unit, name)) if seconds == unit => format!("{seconds} s (1 {name})"),
        Some((unit, name)) => format!("{seconds} s ({} {name}s)", seconds / unit),
        None => format!("{seconds} s"),
    }
}
