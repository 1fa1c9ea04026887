//! The search box, exact filters, and logs in the timeline.

use awa::{Attempt, Failure, Job, Worker};
use awa_page::Settings;
use serde_json::json;

use crate::common::{Bench, HOSTILE};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_search_covers_all_states_and_reveals_nothing_of_hidden_kinds() {
    let bench = Bench::new().await;
    let job = |kind, order: i64| {
        Job::new(kind, &json!({ "order": order * 1_000, "to": HOSTILE })).queue("mail")
    };
    let done = bench.client.enqueue_many([job("ship", 17), job("secret", 17)]).await.unwrap();
    let worker = Worker::new(bench.client.clone()).queue("mail", 2).fallback(
        |attempt: Attempt| async move {
            attempt.log(&format!("card 4242 {HOSTILE}"));
            Ok::<_, Failure>(())
        },
    );
    awa::testing::drain(worker).await.unwrap();
    bench.client.enqueue_many(vec![job("ship", 170); 51]).await.unwrap();
    let link = |place: usize| format!("jobs/{}\"", done[place]);

    let site = bench.page(Settings::default()).await;
    let found = site.finished("/jobs/find?q=order%3D17000").await;
    let found = found.has(&[
        "Found 2 jobs<",
        "The search is complete",
        "History reaches back to",
        "completed",
        &link(0),
        &link(1),
    ]);
    assert!(!found.body.contains("<script>alert"));
    site.finished("/jobs/find?q=170000").await.has(&[
        "Found 50 jobs or more",
        ">Older<",
        "before=",
    ]);
    site.finished("/jobs/find?q=order%3D17")
        .await
        .has(&["No job found", "History reaches back to"]);
    assert_eq!(
        site.get("/jobs/find?q=%3D17").await.has(&["NAME=VALUE", "value=\"=17\""]).status,
        400
    );
    site.finished("/jobs?state=completed&arg=order%3D17000")
        .await
        .has(&["2 completed jobs with these arguments"]);
    site.finished("/jobs?state=available&arg=order%3D17000").await.has(&["No matching jobs"]);
    let shown = site
        .get(&format!("/jobs/{}", done[1]))
        .await
        .has(&["Timeline", "card 4242 &lt;script&gt;"]);
    assert!(!shown.body.contains("<script>alert"));

    let site = bench
        .page(Settings { hidden_kinds: ["secret".to_owned()].into(), ..Settings::default() })
        .await;
    for typed in ["order%3D17000", "17000"] {
        site.finished(&format!("/jobs/find?q={typed}")).await.has(&[
            "Found 1 job<",
            &link(0),
            "skips the kinds with hidden args",
        ]);
    }
    let by_id =
        site.finished(&format!("/jobs/find?q={}", done[1])).await.has(&[&link(1), "args hidden"]);
    let shown = site.get(&format!("/jobs/{}", done[1])).await.has(&["The log is hidden"]);
    assert!(!by_id.body.contains("17000") && !shown.body.contains("4242"));
    assert_eq!(site.get("/jobs?state=completed&arg=order%3D17000").await.status, 400);
}
