//! Changes that the browser tests don't make are audited too, with the number of jobs that they reach.

use awa::{Attempt, Failure, Job, Limits, Worker};

use crate::common::audit::{USER_HEADER, audited, changes_by};
use crate::common::forms::HOUR;
use crate::common::{Answer, Bench};

fn late() -> Job {
    Job::new("late", &()).queue("mail").run_in(HOUR)
}

async fn own(attempt: Attempt) -> Result<(), Failure> {
    attempt.spawn_job::<()>("child", late()).await?;
    attempt.spawn_batch("batch", [late(), late()]).await?;
    Err(Failure::permanent("it leaves its children"))
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelled_workflows_and_removed_limits_are_audited() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let root = client.enqueue(Job::new("owner", &()).queue("mail")).await.unwrap();
    let worker = Worker::new(client.clone()).queue("mail", 1).fallback(own);
    awa::testing::drain(worker).await.unwrap();
    let batch = client.batch([late(), late()]).await.unwrap().handle().id();
    let limits = Limits::new().group_by_arg("tenant");
    client.set_limits("images", limits.clone()).await.unwrap();

    let (site, user) = (bench.page(audited()).await, "auditee");
    let headers = [&*format!("origin: http://{}", site.0), &format!("{USER_HEADER}: {user}")];
    let post =
        async |path: &str, form: &str| -> Answer { site.send("POST", path, &headers, form).await };
    let form = site.send("GET", "/queues/limits?queue=images", &headers, "").await;
    let group = "/groups/limit?queue=images&group=acme";
    for (path, form) in [
        (&*format!("/jobs/{batch}/cancel-batch"), ""),
        (&format!("/jobs/{root}/cancel-tree"), ""),
        (group, "running=3"),
        (group, "running="),
        ("/queues/limits/remove?queue=images", &form.form("Remove limits")),
    ] {
        assert_eq!(post(path, form).await.status, 303, "{path}");
    }
    // A request that changes nothing is not logged as a change.
    assert_eq!(post(&format!("/jobs/{batch}/cancel-batch"), "").await.status, 409);

    let group = r#"filter="group “acme” of queue images" count=1"#;
    let expected = [
        format!(r#"action="cancel-batch" filter="batch {batch}" count=2"#),
        format!(r#"action="cancel-tree" filter="job {root}" count=3"#),
        format!(r#"action="set-limits" {group} limits="at most 3 running""#),
        format!(r#"action="remove-limits" {group}"#),
        format!(
            r#"action="remove-limits" filter="queue images" count=1 limits={:?}"#,
            limits.to_string()
        ),
    ];
    assert_eq!(changes_by(user), expected);
}
