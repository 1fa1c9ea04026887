//! Terms in lists and actions, lists by due time, and moves.

use awa::Job;
use awa_page::Settings;
use serde_json::json;

use crate::common::Bench;
use crate::common::forms::{HOUR, unescaped, writable};

#[tokio::test]
#[ignore = "slow tier"]
async fn scheduled_jobs_are_paged_by_due_time_and_moved_by_terms() {
    let bench = Bench::new().await;
    let job = |n: u32| Job::new("k", &json!({ "n": n })).queue("mail").run_in(n * HOUR);
    let ids = bench.client.enqueue_many((1..=51).map(job)).await.unwrap();
    let site = bench.page(writable()).await;
    let [first, last] = [ids[0], ids[50]].map(|job| format!("id=\"job-{job}\""));
    let page = site.get("/jobs?state=scheduled").await.has(&[&first]).lacks(&[&last]);
    let later = page.body.split("\">Later").next().unwrap().rsplit('"').next().unwrap();
    site.get(&unescaped(later.trim_start_matches('.'))).await.has(&[&last]).lacks(&[&first]);

    site.finished("/jobs?args=1").await.has(&["state=waiting_external"]);
    site.finished("/jobs/find?q=n:1").await.has(&["No job found", "find?q=n%3D1\""]);
    site.finished("/jobs/find?q=n%3D1").await.has(&[&first, "q=state%3Ascheduled%20n%3D1"]);
    for action in ["", "&do=cancel", "&do=move"] {
        let path = format!("/jobs/change?state=scheduled{action}");
        assert_eq!(site.get(&format!("{path}&q=n:1")).await.has(&["unknown term"]).status, 400);
        assert_eq!(site.get(&format!("{path}&queue=mial")).await.status, 400);
    }
    for name in ["queue=%00", "kind=%00", &format!("kind={}", "k".repeat(2_000))] {
        let form = format!("{name}&do=retry&until=1&plan=1");
        assert_eq!(site.post("/jobs/change", &form).await.status, 400);
    }
    site.finished("/jobs/find?q=kind:k").await.has(&["Run early…", "Retry failed…", "Rerun…"]);
    site.finished("/jobs/find?q=n%3D1+state:scheduled").await.has(&["History reaches back"]);
    site.change("state=scheduled&q=n%3D1&do=move&target=images", "Move 1 job")
        .await
        .has(&["Moved 1 job to images"]);
    site.change("state=scheduled&q=n%3D1&do=reschedule&at=2100-01-01+00:00", "Reschedule 1 job")
        .await;
    let row = bench.client.load(ids[0]).await.unwrap().unwrap();
    assert_eq!((&*row.queue, &*row.run_at.utc()), ("images", "2100-01-01 00:00:00"));

    let hiding = bench.page(Settings { hidden_kinds: vec!["k".into()], ..writable() }).await;
    for path in ["/jobs?q=n%3D2", "/jobs/change?q=kind:k+reason:", "/jobs/find?q=error:x"] {
        hiding.get(path).await.has(&["are hidden"]);
    }
    hiding.finished("/jobs/find?q=contains:2+state:scheduled").await.has(&["No matching jobs"]);
    let ticked = format!("/jobs/change?state=any&q={0}&job-{0}=on&do=cancel", ids[1]);
    hiding.get(&ticked).await.has(&["Cancel 1 job"]).lacks(&["leaves out"]);

    // An ordered queue is moved although it has received a job since the first plan.
    for queue in ["old", "new"] {
        bench.client.declare_queue(queue, 1).await.unwrap();
        bench.client.set_limits(queue, awa::Limits::new().order_by_arg("n")).await.unwrap();
    }
    let ordered = Job::new("k", &json!({ "n": 1 })).queue("old");
    bench.client.enqueue(ordered.clone()).await.unwrap();
    let plan = site.get("/jobs/change?state=any&q=queue:old&do=move&target=new").await;
    bench.client.enqueue(ordered).await.unwrap();
    let renewed = hiding.confirm(&plan).await.has(&["Review the new plan"]);
    hiding.confirm(&renewed).await.has(&["Moved 2 jobs to new"]);
}
