//! Cancels the statements of Awa's clients at random, while commits are slow and slow statements are logged.
//!
//! PostgreSQL defers a cancellation that arrives during a commit. Logging the slow statement then delivers it, so the client
//! gets an error for a transaction that committed.

use std::time::Duration;

use anyhow::{Result, ensure};
use awa_devpg::{Options, Server};

use crate::lab::connect;
use crate::soak::admin::retry;
use crate::soak::clock::At;

/// Commits take at least 20 ms, and are logged. `commit_delay` has no effect without `fsync`.
const STORM: [&str; 3] = ["fsync = on", "commit_delay = 20000", "log_min_duration_statement = 10"];
const CALM: [&str; 3] = ["fsync = off", "commit_delay = 0", "log_min_duration_statement = -1"];

const APPLICATION: &str = "soak client";

/// Starts a server that is ready for storms.
pub(crate) async fn server(mut options: Options) -> Result<Server> {
    // Otherwise `fsync` is set on the command line, which overrides `ALTER SYSTEM`.
    options.durable = true;
    let settings =
        [("full_page_writes", "off"), ("commit_siblings", "0"), ("log_min_messages", "log")];
    options.settings.extend(settings.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let server = Server::acquire(&options)?;
    configure(server.url(), CALM).await?;
    Ok(server)
}

/// Returns a connection string whose sessions are exposed to storms.
pub(crate) fn exposed(url: &str) -> String {
    format!("{url} application_name='{APPLICATION}'")
}

/// Runs one storm, which starts again if it cancels nothing or another fault ends its session.
pub(crate) async fn run(url: &str, lasts: Duration) -> Result<()> {
    configure(url, STORM).await?;
    let cancelled = retry("cancelling statements", || cancel(url, lasts)).await?;
    println!("{}  {cancelled} cancellations were sent", At::now());
    configure(url, CALM).await
}

async fn configure(url: &str, settings: [&str; 3]) -> Result<()> {
    retry("changing the server's settings", || async {
        let sql = connect(url).await?;
        for setting in settings {
            sql.batch_execute(&format!("alter system set {setting}")).await?;
        }
        Ok(sql.batch_execute("select pg_reload_conf()").await?)
    })
    .await
}

async fn cancel(url: &str, lasts: Duration) -> Result<i64> {
    let sql = connect(url).await?;
    sql.batch_execute(include_str!("../../sql/soak/cancel_statements.sql")).await?;
    let call = "call pg_temp.cancel_statements($1, $2, 0)";
    let cancelled = sql.query_one(call, &[&APPLICATION, &lasts.as_secs_f64()]).await?.get(0);
    ensure!(cancelled > 0, "the storm found no statement to cancel");
    Ok(cancelled)
}
