//! Sends receipts until Ctrl-C is pressed.

use std::time::Duration;

use awa::{Client, JobArgs, State, Worker};
use serde::{Deserialize, Serialize};
use tokio::signal::unix::{SignalKind, signal};

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "send_receipt", queue = "mail")]
struct SendReceipt {
    order: i64,
    email: String,
}

/// State shared by all handlers, such as a pool or an HTTP client.
#[derive(Clone)]
struct App {
    sender: String,
}

async fn send_receipt(State(app): State<App>, receipt: SendReceipt) -> anyhow::Result<()> {
    println!("from {} to {}: order {}", app.sender, receipt.email, receipt.order);
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let jobs = Client::connect(&url, "awa").await?;
    jobs.declare_queue("mail", 1).await?;
    let mut ctrl_c = signal(SignalKind::interrupt())?;

    let worker = Worker::new(jobs.clone())
        .queue("mail", 16)
        .state(App { sender: "shop@example.org".to_owned() })
        .handler(send_receipt)
        .start()
        .await?;
    jobs.enqueue(SendReceipt { order: 17, email: "ada@example.org".to_owned() }).await?;

    ctrl_c.recv().await;
    worker.shutdown(Duration::from_secs(8)).await?;
    Ok(())
}
