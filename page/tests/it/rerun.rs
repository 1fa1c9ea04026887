//! One decision to rerun jobs enqueues them once, however often its form is submitted.

use awa::{Job, JobId, Until};

use crate::common::Bench;
use crate::common::forms::writable;

const CHANGE: &str = "/jobs/change";
const LIST: &str = "/jobs?state=completed";

async fn completed(jobs: impl IntoIterator<Item = Job>) -> (Bench, Vec<JobId>) {
    let bench = Bench::new().await;
    let ids = bench.client.enqueue_many(jobs).await.unwrap();
    bench.complete_all().await;
    bench.settle().await;
    (bench, ids)
}

fn receipt(order: usize) -> Job {
    Job::new("receipt", &order).queue("mail")
}

async fn enqueued(bench: &Bench) -> i64 {
    bench.client.counts("mail").await.unwrap().available
}

#[tokio::test(flavor = "multi_thread")]
async fn a_form_that_is_submitted_again_enqueues_nothing() {
    let (bench, ids) = completed([receipt(1), receipt(2)]).await;
    let site = bench.page(writable()).await;
    for (view, jobs) in [(LIST.to_owned(), 2), (format!("/jobs/{}", ids[0]), 1)] {
        let before = enqueued(&bench).await;
        let address = site.get(&site.get(&view).await.link("Rerun…")).await.location();
        let plan = site.get(&address).await.has(&["not already rerun from another plan"]);
        let reloaded = site.get(&address).await;
        let replica = bench.page(writable()).await;
        let renewed = replica.confirm(&plan).await.has(&["Review the new plan"]);
        let form = plan.form("Rerun");
        let (unplanned, _) = form.split_once("&plan=").unwrap();
        assert_eq!(site.post(CHANGE, unplanned).await.has(&["needs a plan"]).status, 400);
        assert_eq!(enqueued(&bench).await, before);

        tokio::join!(site.confirm(&plan), site.confirm(&plan), replica.confirm(&renewed));
        site.confirm(&reloaded).await.has(&["No jobs were rerun", "already rerun"]);
        let restarted = bench.page(writable()).await;
        // The process that took the form first shows that result again.
        site.confirm(&plan).await;
        let mut pages = vec![restarted.confirm(&plan).await];
        for site in [site, replica, restarted] {
            pages.push(site.get(&address).await);
        }
        for page in pages {
            page.has(&["This rerun is already done", "choose Rerun again"]).lacks(&["<form"]);
        }
        assert_eq!(enqueued(&bench).await, before + jobs);

        // Choosing the action again is a new decision.
        let result = if jobs == 1 { "receipt is available" } else { "Enqueued 2 jobs again" };
        site.confirm(&site.choose(&view, "Rerun…").await).await.has(&[result]);
        assert_eq!(enqueued(&bench).await, before + 2 * jobs);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_held_key_is_an_exception_of_the_plan_and_the_result() {
    let keyed = || receipt(1).key("order-1").unique(Until::Done);
    let (bench, _) = completed([keyed(), receipt(2)]).await;
    let holder = format!("held by job {}</a>", bench.client.enqueue(keyed()).await.unwrap());
    let site = bench.page(writable()).await;
    let plan = site.choose(LIST, "Rerun…").await.has(&["Rerun 1 job", &holder, "retained"]);
    let result = site.confirm(&plan).await.has(&["Enqueued 1 job again", "New: <a", &holder]);
    let rest = result.link("Plan the remaining jobs");
    site.get(&rest).await.has(&["No jobs would be rerun", "already rerun", &holder]);
    bench.complete_all().await;
    // The holder has completed since the rerun was chosen.
    let cutoff =
        |form: String| form.split('&').find(|it| it.starts_with("until=")).unwrap().to_owned();
    let first = cutoff(plan.form("Rerun"));
    let plan = site.get(&rest).await.has(&["Rerun 1 job"]).lacks(&["superseded"]);
    assert_eq!(cutoff(plan.form("Rerun")), first);
    site.confirm(&plan).await.has(&["Enqueued 1 job again"]).lacks(&["remaining"]);

    bench.settle().await;
    site.choose(LIST, "Rerun…").await.has(&["superseded by job"]);
    let old = site.get("/jobs/change?state=completed&do=rerun&once=a-1").await;
    old.has(&["over 12 hours ago"]).lacks(&["<form"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn an_interrupted_rerun_is_finished_by_another_process() {
    // A transaction takes at most 250 keys.
    let keyed = |order| receipt(order).key(&format!("{order}")).unique(Until::Done);
    let (bench, _) = completed((0..=250).map(keyed)).await;
    let fault = "create function S.fail() returns trigger language plpgsql as $$begin raise 'out of order'; end$$;
        create trigger fail before insert on S.ready_entries for each row when (new.args::text = '250') execute function S.fail()";
    bench.execute(fault).await;
    let site = bench.page(writable()).await;
    let stopped = site.confirm(&site.choose(LIST, "Rerun…").await).await;
    let rest = stopped.has(&["out of order"]).link("Plan the remaining jobs");
    assert!(enqueued(&bench).await > 0);
    bench.execute("drop function S.fail cascade").await;
    let restarted = bench.page(writable()).await;
    restarted.confirm(&restarted.get(&rest).await).await.has(&["<h1>Enqueued"]);
    assert_eq!(enqueued(&bench).await, 251);
}
