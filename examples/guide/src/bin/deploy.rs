//! A worker process that shuts down gracefully on SIGTERM or Ctrl-C.

use std::time::Duration;

use awa::{Client, JobArgs, Worker};
use serde::{Deserialize, Serialize};
use tokio::signal::unix::{SignalKind, signal};

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "send_receipt", queue = "mail")]
struct SendReceipt {
    order: i64,
}

async fn send_receipt(receipt: SendReceipt) -> anyhow::Result<()> {
    println!("receipt of order {}", receipt.order);
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let mut sigterm = signal(SignalKind::terminate())?; // from Kubernetes, Docker, systemd
    let mut ctrl_c = signal(SignalKind::interrupt())?;

    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let jobs = Client::connect(&url, "awa").await?;
    jobs.declare_queue("mail", 1).await?;
    let worker = Worker::new(jobs).queue("mail", 64).handler(send_receipt).start().await?;
    println!("ready");

    tokio::select! { _ = sigterm.recv() => {}, _ = ctrl_c.recv() => {} }
    let stats = worker.shutdown(Duration::from_secs(25)).await?; // Kubernetes kills after 30 s
    println!("{} completed, {} released", stats.completed, stats.handed_back);
    Ok(())
}
