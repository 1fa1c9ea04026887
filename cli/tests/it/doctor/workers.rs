//! Findings about workers and maintenance.

use awa::{Client, Failure, RunningWorker, Worker};

use super::clinic::{Checked, Clinic};
use crate::common::WAIT_MAX;

const LEASE_ENDED: &str =
    "insert into S.leadership (holder, expires_at) values (7, now() - interval '1 h')";

/// Lists this process as a worker whose last heartbeat was a minute ago.
async fn silent_worker(c: &Clinic) {
    let columns = "worker_id, beat_at, host, process_id, version, queues, kinds";
    let values = format!(
        "1, now() - interval '1 min', 'web', {}, '0.1.0', '{{q}}', '{{k}}'",
        std::process::id()
    );
    c.execute(&format!("insert into S.workers ({columns}) values ({values})")).await;
}

fn idle(client: Client) -> Worker {
    Worker::new(client).queue("q", 1).fallback(async |_| Ok::<_, Failure>(()))
}

async fn stop(worker: RunningWorker) {
    worker.shutdown(WAIT_MAX).await.unwrap();
}

pub async fn a_silent_worker(c: Clinic) -> Checked {
    silent_worker(&c).await;
    c.shows("warning", "no heartbeat", &["on web", &format!(" {} ", std::process::id())]).await
}

/// No worker uses the role that may not lead, so no command grants it privileges, even while it is connected.
pub async fn no_leader_despite_privileges(c: Clinic) -> Checked {
    let (_, url) = c.role(Some("worker")).await;
    c.execute(LEASE_ENDED).await;
    c.shows("urgent", "No worker is running", &["No workers are running"]).await;

    let worker = idle(c.client.clone()).maintenance(None).start().await.unwrap();
    let listed = format!("{} active", std::process::id());
    c.shows("urgent", "maintenance disabled", &[&listed]).await;
    assert!(c.look("privileges").is_none());
    let _unrelated = awa::connect(&*url).await.unwrap();
    c.shows("urgent", "maintenance disabled", &[&listed]).await;
    stop(worker).await;

    let locker = c.session("begin; select from S.leadership for update").await;
    let worker = idle(c.client.clone()).start().await.unwrap();
    let checked = c.shows("urgent", "has locked the table", &["leadership for update"]).await;
    locker.batch_execute("rollback").await.unwrap();
    stop(worker).await;
    checked
}

/// No process has ever led this installation.
pub async fn no_role_may_lead(c: Clinic) -> Checked {
    let (role, url) = c.role(Some("worker")).await;
    let worker =
        idle(Client::connect(&*url, &c.bench.schema).await.unwrap()).start().await.unwrap();
    c.execute("update S.workers set started_at = now() - interval '1 h'").await;
    let words = format!("If they connect as role {role:?}");
    let checked = c.shows("urgent", &words, &[&format!("{} active", std::process::id())]).await;
    let mut found = c.finds("urgent", &words).await;
    let quoted = found.sentence.split('`').nth(1).unwrap();
    found.command = Some(format!("{quoted} --to={role} | psql"));
    c.run(&found).await;
    crate::common::wait::until("the worker leads", async || c.look("").is_none()).await;
    stop(worker).await;
    checked
}
