//! The list has exactly the jobs that its terms select, however the address gives them.

use std::time::Duration;

use awa::{Attempt, Job, JobId, JobState, Selection, Worker};
use awa_page::Settings;
use serde_json::json;

use crate::common::forms::{HOUR, encoded, unescaped, writable};
use crate::common::wait::until;
use crate::common::{Answer, Bench, HOSTILE, Site, WAIT_MAX};

/// Stores jobs in six states, with more than a page of failed, scheduled and available jobs.
async fn fill(bench: &Bench) {
    let job = |n: u32| {
        let job =
            Job::new(["ship", "send mail"][n as usize % 2], &json!({ "n": n % 3, "to": "Ada" }));
        job.queue("mail").tag(if n < 4 { "vip" } else { "basic" })
    };
    let client = &bench.client;
    client.enqueue_many((0..6).map(job)).await.unwrap();
    let worker = Worker::new(client.clone()).queue("mail", 6).fallback(|_| async { Ok(()) });
    awa::testing::drain(worker).await.unwrap();
    let failing = (0..60).map(|n| job(n).max_attempts(if n < 55 { 1 } else { 2 }));
    bench.fail_once(failing.collect(), "timed \"out\"\nat line 2").await;
    let later = client.enqueue_many((0..60).map(|n| job(n).run_in((n + 1) * HOUR))).await.unwrap();
    client.cancel(&later[..6], Duration::ZERO).await.unwrap();
    client.enqueue_many((0..55).map(|n| job(n).queue("images"))).await.unwrap();
    client.enqueue(job(0).key("order 17")).await.unwrap();
    bench.settle().await;
}

fn find(terms: &str) -> String {
    format!("/jobs/find?q={}", encoded(terms))
}

/// The rest of each attribute that begins after `start`.
fn values(page: &Answer, start: &str) -> Vec<String> {
    page.body.split(start).skip(1).map(|rest| unescaped(rest.split('"').next().unwrap())).collect()
}

fn links(page: &Answer, attribute: &str) -> Vec<String> {
    let relative = values(page, &format!("{attribute} href=\""));
    relative.iter().map(|path| format!("/{}", path.trim_start_matches(['.', '/']))).collect()
}

fn in_box(page: &Answer) -> String {
    values(page, r#"type="text" name="q" value=""#)[0].trim_end().to_owned()
}

/// The jobs on all pages of a list, by id.
async fn listed(site: Site, path: &str) -> Vec<JobId> {
    let mut jobs = Vec::new();
    let mut next = Some(path.to_owned());
    while let Some(path) = next {
        let page = site.finished(&path).await;
        assert_eq!(page.status, 200, "{path}: {}", page.body);
        jobs.extend(values(&page, "<tr id=\"job-").iter().map(|id| JobId(id.parse().unwrap())));
        next = links(&page, r#"rel="next""#).pop();
    }
    jobs.sort();
    jobs
}

async fn selected(bench: &Bench, terms: &str) -> Vec<JobId> {
    let jobs = if terms.trim().is_empty() { Selection::all() } else { terms.parse().unwrap() };
    let all = bench.client.jobs(jobs).list(1_000).oldest_first().await.unwrap();
    all.into_iter().map(|job| job.unwrap().row.job).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn the_list_has_what_the_library_selects() {
    let bench = Bench::new().await;
    fill(&bench).await;
    let site = bench.page(Settings::default()).await;
    let single = JobState::ALL.map(|state| format!("state:{state}"));
    let several = ["", "state:failed,cancelled", "state:scheduled,retryable"];
    for states in single.iter().map(String::as_str).chain(several) {
        for rest in ["", "queue:mail", "to=Ada", "kind:\"send mail\" n=1", "vip"] {
            let terms = format!("{states} {rest}");
            assert_eq!(
                listed(site, &find(&terms)).await,
                selected(&bench, &terms).await,
                "{terms}"
            );
        }
    }
    for terms in ["id:1 id:9", "9", "key:\"order 17\"", "error:timed tag:vip since:2020-01-01"] {
        assert_eq!(listed(site, &find(terms)).await, selected(&bench, terms).await, "{terms}");
    }
    // Only counts know of more jobs than a page has, and only lists that need no scan stay live.
    for (terms, shown) in [
        ("state:failed,cancelled queue:mail", "61 failed or cancelled jobs in mail<"),
        ("queue:images", "55 jobs in images<"),
        ("state:scheduled queue:mail", "next due first"),
        ("", "182 jobs<"),
    ] {
        assert_eq!(site.get(&find(terms)).await.has(&[shown, "data-live"]).status, 200);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn addresses_with_fields_select_the_same_jobs_as_their_terms() {
    let bench = Bench::new().await;
    fill(&bench).await;
    let site = bench.page(Settings::default()).await;
    assert_eq!(listed(site, "/jobs").await, selected(&bench, "state:failed").await);
    for (fields, terms) in [
        ("state=&queue=&kind=&error=&arg=&args=&tag=&key=&from=&to=&q=", "state:failed"),
        ("state=available&queue=images", "state:available queue:images"),
        ("state=scheduled&kind=send+mail", "state:scheduled kind:\"send mail\""),
        ("error=%22out%22%0D%0Aat&group=55", "state:failed error:\"\\\"out\\\"\nat\""),
        ("state=completed&arg=n%3D1+to%3DAda", "state:completed n=1 to=Ada"),
        ("args=%22n%22:+2&tag=vip", r#"state:failed contains:"\"n\": 2" tag:vip"#),
        ("state=available&kind=ship&key=order+17", "state:available kind:ship key:\"order 17\""),
        (
            "from=2020-01-01+08:00&to=2999-01-01",
            "state:failed since:\"2020-01-01 08:00\" until:2999-01-01",
        ),
        ("kind=ship&q=kind:ship+vip", "state:failed kind:ship vip"),
        ("q=state:retryable", "state:retryable"),
        ("q=state:failed,cancelled", "state:failed,cancelled"),
        ("state=cancelled&q=state:failed,cancelled", "state:cancelled"),
    ] {
        let path = format!("/jobs?{fields}");
        let jobs = selected(&bench, terms).await;
        assert!(!jobs.is_empty(), "{terms}");
        assert_eq!(listed(site, &path).await, jobs, "{fields}");
        assert_eq!(in_box(&site.get(&path).await), terms);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_term_is_removed_singly_and_mistakes_keep_what_was_typed() {
    let site = Bench::new().await.page(Settings::default()).await;
    let all = "state:failed,cancelled queue:mail error:\"a b\" n=1";
    let rest = ["failed,", ",cancelled", " queue:mail", " error:\"a b\"", " n=1"]
        .map(|term| all.replace(term, ""));
    for (path, expected) in [
        (find(all), &rest[..]),
        (find("queue:mail group:acme"), &[String::new(), "queue:mail".to_owned()]),
        ("/jobs?queue=mail&error=a+b&arg=n%3D1&q=state:failed,cancelled".to_owned(), &rest),
        ("/jobs?state=failed".to_owned(), &[String::new()]),
    ] {
        let mut left = Vec::new();
        for link in links(&site.get(&path).await, r#"class="term""#) {
            left.push(in_box(&site.get(&link).await));
        }
        assert_eq!(left, expected, "{path}");
    }
    for (typed, status, fix) in [
        ("kind:k error:\"open", 400, "quote is not closed"),
        ("kind:k queue:mial", 400, "queue:mail"),
        ("kind:k state:faild", 200, "The states are"),
        ("kind:k since:lately", 200, "is not a valid time"),
    ] {
        let page =
            site.finished(&find(typed)).await.has(&[fix]).lacks(&["error:since", "error:state"]);
        assert_eq!((page.status, in_box(&page).as_str()), (status, typed));
    }
    let pinned = site.get("/jobs?queue=mail&q=group:acme+since:2h").await.location();
    assert!(pinned.contains("q=group%3aacme%20since%3a2"), "{pinned}");
}

#[tokio::test(flavor = "multi_thread")]
async fn suggestions_are_text_and_no_search_reveals_hidden_args() {
    let bench = Bench::new().await;
    let secret = Job::new("secret", &json!({ "card": "visa" })).tag("visa").key("visa");
    let jobs = [secret, Job::new(HOSTILE, &())].map(|job| job.max_attempts(1));
    bench.fail_once(jobs.into(), "declined").await;
    bench.settle().await;
    let worker = Worker::new(bench.client.clone()).queue("images", 1).maintenance(None);
    let worker = worker.handler_of("resize", |_: Attempt, (): ()| async { Ok(()) });
    let working = worker.start().await.unwrap();
    let site = bench.page(Settings { hidden_kinds: vec!["secret".into()], ..writable() }).await;

    site.get(&find("")).await.has(&["queue:images"]);
    until("the kinds of workers are suggested", async || {
        site.get(&find("")).await.body.contains("kind:resize")
    })
    .await;
    let page = site.get(&find("")).await.has(&["args hidden"]).lacks(&["visa", "<script>"]);
    let suggested = values(&page, "<option value=\"");
    let hostile = Selection::all().kind(HOSTILE).to_string();
    for term in ["error:", "state:running", "queue:images", "kind:resize", "kind:secret", &hostile]
    {
        assert!(suggested.iter().any(|option| option == term), "{term}: {suggested:?}");
    }
    assert_eq!(listed(site, &find(&hostile)).await.len(), 1);

    for scope in ["", "state:failed", "state:failed,cancelled", "state:failed kind:secret"] {
        for guess in ["card=visa", "tag:visa", "key:visa", "contains:visa", "visa"] {
            let terms = format!("{scope} {guess}");
            assert_eq!(selected(&bench, &terms).await.len(), 1, "{terms}");
            site.finished(&find(&terms))
                .await
                .has(&["No matching jobs", "skips the kinds with hidden args"]);
            let plan = format!("/jobs/change?do=retry&state=any&q={}", encoded(&terms));
            let answer = if guess == "visa" { "could not be planned" } else { "No jobs would be" };
            site.get(&plan).await.has(&[answer]).lacks(&["1 job", "1 failed"]);
        }
        site.get(&find(&format!("{scope} error:declined"))).await.has(&["Errors are hidden"]);
    }
    working.shutdown(WAIT_MAX).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn results_of_ids_and_free_text_are_changed_only_if_ticked() {
    let bench = Bench::new().await;
    let job = Job::new("k", &()).queue("mail").tag("vip");
    let jobs = bench.client.enqueue_many(vec![job; 3]).await.unwrap();
    let site = bench.page(writable()).await;
    let ids = format!("id:{} id:{}", jobs[1], jobs[2]);
    for (terms, job) in [("vip", jobs[0]), (&ids, jobs[1])] {
        let list = site.finished(&find(terms)).await.lacks(&["All matching jobs"]);
        let ticked = format!("{}&job-{job}=on&do=cancel", list.form("Selected jobs"));
        site.change(&ticked, "Cancel 1 job").await.has(&["jobs/find?q="]);
    }
    assert_eq!(selected(&bench, "state:cancelled").await, jobs[..2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_queue_is_suggested_only_once_it_has_reappeared() {
    let bench = Bench::new().await;
    let producer = awa::Client::connect(&bench.url, &bench.schema).await.unwrap();
    for queue in ["gone", "back"] {
        producer.declare_queue(queue, 1).await.unwrap();
        bench.client.remove_queue(queue).await.unwrap();
    }
    // This client knows the lanes, so it doesn't see the removal.
    producer.enqueue(Job::new("k", &()).queue("back")).await.unwrap();
    let site = bench.page(writable()).await;
    until("the queue is suggested", async || {
        site.finished(&find("kind:other")).await.lacks(&["queue:gone"]).body.contains("queue:back")
    })
    .await;
}
