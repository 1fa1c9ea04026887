//! An operator chooses an action, sees its plan and confirms it with the primary button.

use awa::JobState::{
    self, Available, Cancelled, Completed, Failed, Retryable, Running, Scheduled, WaitingExternal,
};
use awa::{Attempt, Failure, Job, JobId, Worker};
use awa_page::Settings;

use crate::common::forms::{HOUR, encoded, writable};
use crate::common::wait::until;
use crate::common::{Answer, Bench, HOSTILE};

/// Each action, with its options and the states that it takes from a search over any states.
const ACTIONS: [(&str, &str, &[JobState]); 8] = [
    ("Retry failed…", "", &[Failed]),
    ("Retry now…", "", &[Retryable]),
    ("Run early…", "", &[Scheduled, Retryable]),
    ("Rerun…", "", &[Completed]),
    ("Reschedule…", "&at=3h", &[Scheduled, Retryable]),
    ("Move…", "&priority=4", &[Available, Scheduled, Retryable, WaitingExternal]),
    ("Cancel…", "", &[Available, Scheduled, Retryable, Running, WaitingExternal]),
    ("Discard…", "", &[Failed]),
];

/// A job of this kind in each state, with `text` in its args and errors. Keep the worker for the running job.
async fn one_in_each_state(
    bench: &Bench,
    kind: &str,
    text: &str,
) -> (Vec<(JobState, JobId)>, impl Sized + use<>) {
    let client = &bench.client;
    let job = |state: JobState| Job::new(kind, &(state.as_str(), text)).queue("mail");
    let parent = client.track(job(Scheduled).run_in(HOUR)).await.unwrap();
    let waiting = client.track(job(WaitingExternal).after([&parent])).await.unwrap();
    let cancelled = client.enqueue(job(Cancelled)).await.unwrap();
    client.cancel(&[cancelled], HOUR).await.unwrap();
    let mut jobs =
        vec![(Scheduled, parent.id()), (WaitingExternal, waiting.id()), (Cancelled, cancelled)];
    jobs.push((Available, client.enqueue(job(Available).queue("images")).await.unwrap()));
    for state in [Retryable, Completed, Failed, Running] {
        jobs.push((state, client.enqueue(job(state)).await.unwrap()));
    }
    let handle = |_: Attempt, (state, error): (String, String)| async move {
        match &*state {
            "retryable" => Err(Failure::retry_after(error, HOUR)),
            "failed" => Err(Failure::permanent(error)),
            "completed" => Ok(()),
            _ => std::future::pending().await,
        }
    };
    let worker = Worker::new(client.clone()).queue("mail", 4).maintenance(None);
    let working = worker.handler_of(kind, handle).start().await.unwrap();
    for &(state, job) in &jobs {
        until("the job has its state", async || bench.state(job).await == Some(state)).await;
    }
    bench.settle().await;
    (jobs, working)
}

/// Whether a plan's table has this job.
fn lists(plan: &Answer, job: JobId) -> bool {
    plan.body.contains(&format!("/{job}\">{job}</a></td>"))
}

#[tokio::test(flavor = "multi_thread")]
async fn each_plan_takes_only_its_states_and_shows_their_jobs_as_text() {
    let bench = Bench::new().await;
    let (jobs, _working) = one_in_each_state(&bench, HOSTILE, &format!("4111 {HOSTILE}")).await;
    let site = bench.page(writable()).await;
    let hiding =
        bench.page(Settings { hidden_kinds: vec![HOSTILE.to_owned()], ..writable() }).await;
    let list = site.finished("/jobs?state=any").await;
    for (label, options, states) in ACTIONS {
        let path = list.link(label) + options;
        let plan = site.follow(&path).await.has(&[
            "It selects only",
            "<td>&lt;script",
            "4111 &lt;script",
            "<time",
        ]);
        for (state, job) in &jobs {
            assert_eq!(lists(&plan, *job), states.contains(state), "{label} {state}");
        }
        let has_errors = states.contains(&Failed) || states.contains(&Retryable);
        assert_eq!(plan.body.contains("\">4111 &lt;script"), has_errors, "{label}");
        assert_eq!(
            plan.body.contains("gone\""),
            matches!(label, "Cancel…" | "Discard…"),
            "{label}"
        );
        assert_eq!(plan.lacks(&["<script>alert"]).body.matches("method=\"post\"").count(), 1);
        hiding.follow(&path).await.has(&["args hidden"]).lacks(&["4111 "]);
        hiding
            .follow(&format!("{path}&q=contains:4111"))
            .await
            .has(&["No jobs would be", "hidden args"]);

        let empty = site.follow(&format!("{path}&kind=other")).await;
        empty.has(&["No jobs would be"]).lacks(&["0 jobs", "<form"]);
    }
    let retry = site.follow(&list.link("Retry failed…")).await;
    site.follow(&retry.link("Include cancelled jobs…")).await.has(&["Retry 2 jobs"]);
    let ticks = Vec::from_iter(jobs.iter().map(|(_, job)| format!("job-{job}=on"))).join("&");
    let ticked = format!("/jobs/change?{}&{ticks}&do=discard", list.form("Selected jobs"));
    site.get(&ticked).await.has(&["Discard 2 jobs", "leaves out 6 jobs"]);

    let terms =
        format!("/jobs/find?q={}", encoded("state:failed,cancelled,scheduled contains:<script>"));
    let plan = site.choose(&terms, "Discard…").await.has(&["only failed and cancelled jobs"]);
    let result = site.confirm(&plan).await.has(&["Discarded 2 jobs"]).lacks(&["</li>", "<script>"]);
    let back = site.follow(&result.link("Back to the list")).await;
    back.has(&["contains:&lt;script&gt;", "state:cancelled", "state:scheduled"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_job_in_any_state_is_changed_only_from_a_plan() {
    let bench = Bench::new().await;
    let (jobs, _working) = one_in_each_state(&bench, "k", "no").await;
    let site = bench.page(writable()).await;
    for (state, job) in jobs.into_iter().rev() {
        let (label, result) = match state {
            Available | WaitingExternal | Running => ("Cancel…", "k was cancelled"),
            Scheduled => ("Run now…", "<h1>k is "),
            Retryable => ("Retry now…", "<h1>k is "),
            Completed => ("Rerun…", "rerun of"),
            Failed | Cancelled => ("Discard…", "Discarded 1 job"),
        };
        let view = site.get(&format!("/jobs/{job}")).await.lacks(&["method=\"post\""]);
        let plan = site.follow(&view.link(label)).await;
        assert!(lists(&plan, job), "{plan:?}");
        assert_eq!(bench.state(job).await, Some(state));
        // The running handler would use up its grace period.
        if state != Running {
            site.confirm(&plan).await.has(&[result]).lacks(&["k is scheduled"]);
        }
        if state == Retryable {
            let attempt = async || bench.client.load(job).await.unwrap().unwrap().attempt.0;
            until("the job runs again", async || attempt().await == 2).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_action_and_its_options_are_asked_for_and_never_assumed() {
    let bench = Bench::new().await;
    let job = bench.client.enqueue(Job::new("k", &1).queue("mail").run_in(HOUR)).await.unwrap();
    let site = bench.page(writable()).await;
    let choices = site.get("/jobs/change?state=scheduled").await.lacks(&["<form", "go\""]);
    for (label, field) in [("Move…", "target"), ("Reschedule…", "at")] {
        let form = site.get(&choices.link(label)).await.lacks(&["alert"]).form("Show the plan");
        let page = site.get(&format!("/jobs/change?{form}&{field}=%3Cb%3E")).await;
        assert_eq!(page.has(&["role=\"alert\"", "value=\"&lt;b&gt;\""]).status, 400);
    }
    site.follow("/jobs/change?state=scheduled&do=rerun").await.has(&["applies to completed jobs"]);
    site.get(&format!("/jobs/change?job={job}&do=retry-now")).await.has(&["No jobs would be"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_failure_group_is_retried_from_its_row() {
    let bench = Bench::new().await;
    let job = || Job::new("k", &1);
    bench.fail_once(vec![job()], "no such file").await;
    bench.fail_once(vec![job(), job(), job().max_attempts(1)], "connection refused").await;
    bench.settle().await;
    let site = bench.page(writable()).await;
    for (label, result) in [("Retry now…", "Made 2 jobs available"), ("Retry…", "Retried 1 job")]
    {
        site.confirm(&site.choose("/failures", label).await).await.has(&[result]);
    }
    assert_eq!(bench.client.counts("mail").await.unwrap().retryable, 1);
    bench.page(Settings::default()).await.get("/failures").await.lacks(&["jobs/change"]);
}
