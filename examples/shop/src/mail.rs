//! Sends mail. Receipts and exports have their own queues, but share the provider's quota.

use awa::{Attempt, Client, Failure, Rate};

const RATE: &str = "mail";

/// A restart keeps an operator's change, such as `awa rate set mail 5/s`.
pub(crate) async fn declare(jobs: &Client) -> Result<(), awa::Error> {
    jobs.declare_rate(RATE, Rate::per_second(20).burst(10)).await
}

/// Snoozes the job if the quota is used up for more than a few seconds.
pub(crate) async fn send(attempt: &Attempt, to: &str, text: &str) -> Result<(), Failure> {
    attempt.take_rate(RATE, 1).await?;
    println!("to {to}: {text}");
    Ok(())
}
