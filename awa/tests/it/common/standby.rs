//! A server whose synchronous standby is down. The tests of other crates include this file with `#[path]`.
//!
//! Its sessions commit locally by default. Such a commit is visible although the standby lacks it, as after a crash of the primary.

use awa::tokio_postgres::Client;
use awa_devpg::{Options, Server};

use super::wait::until;

pub const AWAITS_STANDBY: &str = "from pg_stat_activity where wait_event = 'SyncRep'";

pub fn server() -> Server {
    let settings = [("synchronous_standby_names", "down"), ("synchronous_commit", "local")];
    let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    Server::acquire(&Options { ignore_database_url: true, settings, ..Options::default() }).unwrap()
}

/// The connection string of sessions that wait for the standby.
pub fn synchronous(url: &str) -> String {
    format!("{url} options=-csynchronous_commit=on")
}

/// Whether `call` waits for the standby before it returns. The call is then dropped, and its session terminated.
pub async fn is_awaited_by(owner: &Client, call: impl Future) -> bool {
    let any = async |columns: &str| {
        !owner.query(&format!("select {columns} {AWAITS_STANDBY}"), &[]).await.unwrap().is_empty()
    };
    tokio::select! {
        _ = call => return false,
        () = until("the call waits or returns", async || any("").await) => {}
    }
    until("the session has ended", async || !any("pg_terminate_backend(pid)").await).await;
    true
}

/// Runs `call` while every wait for the standby is cancelled.
#[allow(dead_code, reason = "not every crate that includes this file cancels waits")]
pub async fn with_watchdog<T>(owner: &Client, call: impl IntoFuture<Output = T>) -> T {
    // Each is cancelled once, because a second signal could hit the session's next statement.
    let cancel = format!(
        "select backend_xid::text, pg_cancel_backend(pid) {AWAITS_STANDBY} and backend_xid is not null and backend_xid::text <> all ($1)"
    );
    let mut cancelled = Vec::<String>::new();
    let watchdog = until("the call returns", async || {
        let rows = owner.query(&cancel, &[&cancelled]).await.unwrap();
        cancelled.extend(rows.iter().map(|row| row.get::<_, String>(0)));
        false
    });
    tokio::select! {
        result = call => result,
        () = watchdog => unreachable!(),
    }
}
