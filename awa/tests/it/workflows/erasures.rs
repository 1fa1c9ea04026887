//! Erasing jobs in any state.

use std::collections::BTreeSet;

use awa::{ActionReport, Effect, Selection};
use serde_json::json;

use super::leftovers::prune_failures;
use super::scrubs::{MARKER, leave_marks, marked, marked_columns, plant};
use super::*;

/// The effects that only an erasure has. These tests reach each.
pub const EFFECTS: [Effect; 4] =
    [Effect::HookDropped, Effect::StillNeeded, Effect::Detached, Effect::Undecided];

fn of_user() -> Selection {
    "user=42".parse().unwrap()
}

fn noted(report: &ActionReport, effect: Effect) -> Vec<JobId> {
    report.sample(effect).iter().map(|note| note.job).collect()
}

#[tokio::test]
async fn an_erasure_does_as_planned_and_leaves_no_data() {
    for page_size in [1, 100] {
        let bench = Bench::new().await;
        let client = &bench.client;
        plant(&bench).await;
        client.enqueue(marked("waiting")).await.unwrap();
        let other = client.enqueue(job("other")).await.unwrap();
        let before = bench.picture().await;
        let plan = client.jobs(of_user()).erase(HOUR).page_size(page_size).plan().await.unwrap();
        assert_eq!(bench.picture().await, before);

        let done = client.confirm(&plan).page_size(page_size).await.unwrap();
        for report in [&plan, &done] {
            assert_eq!(Vec::from_iter(report.effects()), [Effect::Changed, Effect::HookDropped]);
            assert_eq!(report.changed(), 8);
            assert!(!report.leaves_data());
        }
        assert_eq!(marked_columns(&bench).await, BTreeSet::new());
        assert_eq!(client.jobs(Selection::all()).count().await.unwrap(), 1);
        assert_eq!(Vec::from_iter(drain(client, succeed).await.iter().map(|it| it.job)), [other]);
        let counted = "select completed + failed + cancelled from S.counts('q')";
        assert_eq!(bench.number(counted).await, 1);
    }
}

#[tokio::test]
async fn it_finds_a_stopped_dependant_that_was_pruned() {
    on_both(async |client| {
        let parent = client.track(job("bad")).await.unwrap();
        let stopped = client.track(marked("stopped").after([&parent])).await.unwrap();
        let other = client.track(job("other").after([&parent])).await.unwrap();
        drain(client, by_kind).await;
        prune(client).await;
        assert_eq!(client.jobs(of_user()).count().await.unwrap(), 0);
        assert_eq!(changed_by(client.jobs(of_user()).erase(HOUR)).await, [stopped.id()]);
        assert_eq!(retry_downstream(client, &[parent.id()]).await, [parent.id(), other.id()]);
    })
    .await;
}

/// Stores the marker as the job's kind says.
async fn store_marker(attempt: Attempt) -> Result<(), Failure> {
    if attempt.kind().contains("step") {
        attempt.step("mark", || async { Ok::<_, Failure>(MARKER.to_owned()) }).await?;
    }
    if attempt.kind().contains("result") {
        attempt.set_result(MARKER)?;
    }
    if attempt.kind().contains("bad") { Err(Failure::permanent(MARKER)) } else { Ok(()) }
}

#[tokio::test]
async fn terms_find_what_pruned_jobs_have_stored() {
    let terms =
        ["user=42", "user=42.0", "order.items.sku=a-1", "tag:vip", "user=42 queue:q", "paid=true"];
    for terms in terms {
        on_both(async |client| {
            let args = |user, sku| json!({ "user": user, "order": { "items": [{ "sku": sku }] }, "paid": user == 42 });
            let own = |kind| Job::new(kind, &args(42, "a-1")).queue("q").tag("vip");
            let mut ids =
                client.enqueue_many(["result", "step", "bad step"].map(own)).await.unwrap();
            for kind in ["result", "bad"] {
                ids.push(client.track(own(kind)).await.unwrap().id());
            }
            let other = client.track(Job::new("result", &args(7, "b")).queue("q")).await.unwrap();
            drain(client, store_marker).await;
            prune_failures(client).await;
            assert_eq!(client.jobs(Selection::all()).count().await.unwrap(), 0);

            let erase = |terms: &str| changed_by(client.jobs(terms.parse::<Selection>().unwrap()).erase(HOUR));
            for other in [r#"user="42""#, "sku=a-1", "user=42 kind:none", "user=42 tag:a-1", "user=42 key:k"] {
                assert_eq!(erase(other).await, [], "{other}");
            }
            assert_eq!(erase(terms).await, ids, "{terms}");
            assert_eq!(erase(terms).await, [], "{terms}");
            assert_eq!(other.status().await.unwrap().value::<String>().unwrap(), MARKER);
            assert_eq!(erase(&format!("contains:{MARKER}")).await, [other.id()]);
        })
        .await;
    }
}

#[tokio::test]
async fn a_pruned_job_is_found_only_by_the_args_of_its_retry() {
    for (kind, is_tracked) in [("result", true), ("bad", true), ("bad step", false)] {
        on_both(async |client| {
            let job = Job::new(kind, &json!({ "user": 7 })).queue("q");
            let id = if is_tracked {
                let id = client.track(job).await.unwrap().id();
                client.cancel(&[id], HOUR).await.unwrap();
                id
            } else {
                client.enqueue(job).await.unwrap()
            };
            drain(client, store_marker).await;
            let retry = client.jobs(Selection::ids([id])).retry();
            retry.args(&json!({ "user": 42 })).await.unwrap();
            drain(client, store_marker).await;
            prune_failures(client).await;
            assert_eq!(client.jobs(of_user()).count().await.unwrap(), 0);
            let former = "user=7".parse::<Selection>().unwrap();
            assert_eq!(changed_by(client.jobs(former).erase(HOUR)).await, [], "{kind}");
            let earlier = of_user().until(std::time::SystemTime::UNIX_EPOCH);
            assert_eq!(changed_by(client.jobs(earlier).erase(HOUR)).await, [], "{kind}");
            assert_eq!(changed_by(client.jobs(of_user()).erase(HOUR)).await, [id], "{kind}");
        })
        .await;
    }
}

#[tokio::test]
async fn large_args_have_few_terms_and_keep_their_shallow_ones() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let wide = serde_json::Map::from_iter((0..5_000).map(|n| (n.to_string(), json!(n))));
    let args = json!({ "a": Vec::from_iter(0..50_000), "b": wide, "c": [[1]], "user": 42 });
    let id = client.track(Job::new("result", &args).queue("q")).await.unwrap().id();
    assert!(bench.number("select cardinality(terms)::bigint from S.promises").await <= 1_010);
    drain(client, store_marker).await;
    prune(client).await;
    assert_eq!(client.jobs(of_user()).erase(HOUR).plan().await.unwrap().pruned_jobs(), 1);
    assert_eq!(changed_by(client.jobs(of_user()).erase(HOUR)).await, [id]);
}

#[tokio::test]
async fn it_names_the_pruned_jobs_whose_terms_cannot_tell() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let wide = serde_json::Map::from_iter((0..5_000).map(|n| (n.to_string(), json!(n))));
    let all_args = [
        json!({ "user": 7, "to": Vec::from_iter(0..101) }),
        json!({ "user": 7, "seen": wide }),
        json!({ "user": 7, "to": [1], "seen": { "4999": 1 } }),
        json!({ "user": 8 }),
    ];
    let mut ids = Vec::new();
    for args in &all_args {
        ids.push(client.track(Job::new("result", args).queue("q")).await.unwrap().id());
    }
    drain(client, store_marker).await;
    prune(client).await;
    let (long, wide, of_v063) = (ids[0], ids[1], ids[3]);
    bench.execute(&format!("update S.promises set terms = null where job_id = {of_v063}")).await;

    let cases = [
        ("to=42", r#"{"to": 42}"#, vec![long, of_v063]),
        ("to=42 user=7", r#"{"to": 42, "user": 7}"#, vec![long, of_v063]),
        ("seen.4999=4999", r#"{"seen": {"4999": 4999}}"#, vec![wide, of_v063]),
        ("to=42 user=9", r#"{"to": 42, "user": 9}"#, vec![of_v063]),
    ];
    for (terms, args, expected) in cases {
        let report = client.jobs(terms.parse::<Selection>().unwrap()).erase(HOUR).await.unwrap();
        assert_eq!(noted(&report, Effect::Undecided), expected, "{terms}");
        assert!(report.leaves_data() && report.changed() == 0, "{terms}");
        let erase = format!("select job_id || ' ' || outcome from S.erase('{args}')");
        let rows = Vec::from_iter(expected.iter().map(|job| format!("{job} undecided")));
        assert_eq!(bench.texts(&erase).await, rows, "{args}");
    }

    let by_value = format!("contains:{MARKER}").parse::<Selection>().unwrap();
    assert_eq!(changed_by(client.jobs(by_value).erase(HOUR)).await, ids);
    assert!(!client.jobs(of_user()).erase(HOUR).await.unwrap().leaves_data());
    assert_eq!(erase_in_sql(&bench).await, [""; 0]);
}

#[tokio::test]
async fn it_names_the_settings_that_it_leaves() {
    on_both(async |client| {
        let limits = awa::Limits::new().group_by_arg("user").order_by_arg("url");
        client.set_limits("q", limits.halt_on_failure()).await.unwrap();
        let of = |user| Job::new("bad", &json!({ "user": user, "url": "x" })).queue("q");
        let id = client.enqueue_many([of(42), of(7)]).await.unwrap()[0];
        drain(client, store_marker).await;
        for user in [42, 7] {
            client.pause_group("q", &user.to_string(), None).await.unwrap();
            let yearly = awa::NewSchedule::new("@yearly", "UTC", of(user));
            client.set_schedule(&format!("of {user}"), yearly).await.unwrap();
        }
        let by_id = client.jobs(Selection::ids([id])).erase(HOUR).plan().await.unwrap();
        let halt = r#"Ordering key "x" in group "42" of queue "q" is still halted: resume it."#;
        assert_eq!(by_id.settings_left(), [halt]);
        let report = client.jobs(of_user()).erase(HOUR).await.unwrap();
        let [group, key, schedule] = report.settings_left() else { panic!("{report}") };
        assert!(group.starts_with(r#"Group "42""#) && key == halt, "{report}");
        assert!(schedule.starts_with(r#"Schedule "of 42""#) && report.leaves_data(), "{report}");

        client.resume_group("q", "42").await.unwrap();
        client.resume_key("q", "42", "x").await.unwrap();
        client.remove_schedule("of 42").await.unwrap();
        assert!(!client.jobs(of_user()).erase(HOUR).await.unwrap().leaves_data());
    })
    .await;
}

#[tokio::test]
async fn it_says_when_its_terms_cannot_match_pruned_jobs() {
    on_both(async |client| {
        client.track(marked("result")).await.unwrap();
        drain(client, store_marker).await;
        prune(client).await;
        for (terms, leaves_data) in [("key:k", true), ("error:no", true), ("key:k user=7", false)] {
            let selection = terms.parse::<Selection>().unwrap();
            let report = client.jobs(selection).erase(HOUR).await.unwrap();
            assert_eq!((report.changed(), report.leaves_data()), (0, leaves_data), "{terms}");
        }
    })
    .await;
}

/// The rows of `awa.erase` for the user, as `outcome: count`.
async fn erase_in_sql(bench: &Bench) -> Vec<String> {
    let erase = r#"select outcome || ': ' || count(*) from S.erase('{"user": 42}', '0 s') group by outcome order by 1"#;
    bench.texts(erase).await
}

#[tokio::test]
async fn sql_cancels_first_and_then_leaves_no_data() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.track(marked("result")).await.unwrap();
    drain(client, store_marker).await;
    prune(client).await;
    plant(&bench).await;
    let other = client.enqueue(job("other").run_in(DAY)).await.unwrap();
    let [cancelling] = &erase_in_sql(&bench).await[..] else { panic!("it has erased jobs") };
    assert!(cancelling.starts_with("cancelling: "), "{cancelling}");
    drain(client, succeed).await;
    assert_eq!(erase_in_sql(&bench).await, ["erased: 8"]);
    assert_eq!(marked_columns(&bench).await, BTreeSet::new());
    assert_eq!(erase_in_sql(&bench).await, [""; 0]);
    assert_eq!(client.load(other).await.unwrap().unwrap().state, JobState::Scheduled);

    for args in ["{}", r#"{"a": {}}"#, r#"{"x": 7, "a": {}}"#, "42", "null", r#"{"user": [42]}"#] {
        let erase = bench.spelled(&format!("select S.erase('{args}')"));
        let error = bench.sql.batch_execute(&erase).await.unwrap_err();
        assert!(error.as_db_error().unwrap().message().contains("JSON object"), "{args}");
    }
}

#[tokio::test]
async fn sql_matches_args_as_a_selection_does() {
    let all_args = [
        json!({"a": {"b": 42}, "c": "x\"y"}),
        json!({"a": {"b": "42"}, "c": "x\"y"}),
        json!({"a": [{"b": [7, 42.0]}], "c": ["x\"y"]}),
        json!({"a": {"b": 42}}),
        json!({"a": {"b": 43}, "c": "x\"y"}),
        json!({"b": 42, "c": "x\"y"}),
    ];
    let bench = Bench::new().await;
    let client = &bench.client;
    let mut expected = Vec::new();
    for (is_tracked, is_pruned) in [(true, true), (true, false), (false, false)] {
        for (at, args) in all_args.iter().enumerate() {
            let job = Job::new("good", args).queue("q");
            let id = match is_tracked {
                true => client.track(job).await.unwrap().id(),
                false => client.enqueue(job).await.unwrap(),
            };
            expected.extend((at < 3).then_some(id));
        }
        drain(client, succeed).await;
        if is_pruned {
            prune(client).await;
        }
    }
    let selection: Selection = r#"a.b=42 c="x\"y""#.parse().unwrap();
    let plan = client.jobs(selection).erase(HOUR).plan().await.unwrap();
    assert_eq!(plan.changed(), 9);
    let erase = r#"select job_id::text from S.erase('{"a": {"b": 42}, "c": "x\"y"}')"#;
    assert_eq!(bench.texts(erase).await, Vec::from_iter(expected.iter().map(JobId::to_string)));
}

#[tokio::test]
async fn an_id_reaches_the_result_of_a_pruned_job() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let pruned = client.track(marked("good")).await.unwrap().id();
    drain(client, leave_marks).await;
    prune(client).await;
    assert!(marked_columns(&bench).await.contains("promises.value"));
    let done = client.jobs(Selection::ids([pruned, JobId(999)])).erase(HOUR).await.unwrap();
    assert_eq!(noted(&done, Effect::Changed), [pruned]);
    assert_eq!(noted(&done, Effect::NotFound), [JobId(999)]);
    assert_eq!(marked_columns(&bench).await, BTreeSet::new());
}

/// Returns a job whose result is needed, and the ids of its reader, a job whose hook has run, a parent and its two children.
async fn plant_leftovers(client: &Client) -> (awa::Tracked, [JobId; 5]) {
    let needed = client.track(marked("good")).await.unwrap();
    let reader = client.track(job("bad").after([&needed])).await.unwrap();
    let hooked = client.track(marked("bad").on_failure(job("hook"))).await.unwrap();
    let spawner = client.enqueue(marked("spawner")).await.unwrap();
    drain(client, async |attempt: Attempt| {
        if attempt.kind() == "spawner" {
            attempt.spawn_job::<()>("attached", job("attached")).await?;
            attempt.spawn_job::<()>("detached", job("detached")).detached().await?;
        }
        by_kind(attempt).await
    })
    .await;
    let children = client.tree(spawner).await.unwrap();
    let [attached, detached] = [0, 1].map(|at| children[at].id);
    (needed, [reader.id(), hooked.id(), spawner, attached, detached])
}

#[tokio::test]
async fn sql_names_what_it_leaves() {
    let bench = Bench::new().await;
    let (needed, [_, hooked, spawner, attached, detached]) = plant_leftovers(&bench.client).await;
    let needed = needed.id();
    let erase = r#"select job_id || ' ' || outcome from S.erase('{"user": 42}')"#;
    let expected = [
        (needed, "erased"),
        (needed, "still_needed"),
        (hooked, "erased"),
        (hooked, "hook_has_run"),
        (spawner, "erased"),
        (attached, "erased"),
        (detached, "detached"),
    ];
    assert_eq!(bench.texts(erase).await, expected.map(|(job, outcome)| format!("{job} {outcome}")));
}

#[tokio::test]
async fn it_names_what_it_leaves() {
    on_both(async |client| {
        let (needed, [reader, hooked, spawner, attached, detached]) = plant_leftovers(client).await;
        let plan = client.jobs(of_user()).erase(HOUR).plan().await.unwrap();
        for report in [&plan, &client.confirm(&plan).await.unwrap()] {
            let erased = [needed.id(), hooked, spawner, attached];
            assert_eq!(noted(report, Effect::Changed), erased);
            assert_eq!(noted(report, Effect::StillNeeded), [needed.id()]);
            assert_eq!(noted(report, Effect::HookHasRun), [hooked]);
            assert_eq!(noted(report, Effect::Detached), [detached]);
            assert!(report.leaves_data());
        }
        assert_eq!(needed.status().await.unwrap().value::<String>().unwrap(), "good");
        let rest = client.jobs(Selection::ids([needed.id(), reader])).erase(HOUR).page_size(1);
        assert!(!rest.await.unwrap().leaves_data());
        assert!(needed.status().await.is_err());
    })
    .await;
}

#[tokio::test]
async fn it_stops_a_running_job_and_runs_no_hook() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let running = client.track(marked("hangs").on_failure_or_cancel(marked("hook"))).await.unwrap();
    let worker = worker(client, async |attempt: Attempt| {
        attempt.step(MARKER, || async { Ok::<_, Failure>(()) }).await?;
        std::future::pending().await
    });
    let worker = worker.start().await.unwrap();
    bench.until("select count(*) from S.promises where kind = 'step'", |steps| steps == 1).await;
    let done = client.jobs(of_user()).erase(Duration::ZERO).await.unwrap();
    worker.shutdown(HOUR).await.unwrap();
    for effect in [Effect::Changed, Effect::Stopped, Effect::HookDropped] {
        assert_eq!(noted(&done, effect), [running.id()]);
    }
    assert_eq!(marked_columns(&bench).await, BTreeSet::new());
}

/// Whatever the interleaving, no job runs with blank args, and repeating the erasure until it finds nothing leaves no data.
#[tokio::test]
#[ignore = "large"]
async fn it_is_safe_beside_prunes_retries_and_claims() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let seen = Seen::default();
    let noting = seen.clone();
    let worker = worker(client, move |attempt: Attempt| {
        if !attempt.args().contains(MARKER) {
            noting.push("blank");
        }
        store_marker(attempt)
    });
    let worker = worker.start().await.unwrap();
    for round in 0..30 {
        for kind in ["bad", "plain", "result", "step", "bad step"] {
            client.enqueue(marked(kind)).await.unwrap();
            client.track(marked(kind)).await.unwrap();
        }
        let after = |ms: u64| tokio::time::sleep(Duration::from_millis(round * ms % 40));
        let retry = async {
            for _ in 0..3 {
                after(7).await;
                client.jobs(of_user()).retry().await.unwrap();
            }
        };
        let prune = async {
            after(11).await;
            prune(client).await;
        };
        let erase = async {
            after(13).await;
            client.jobs(of_user()).erase(Duration::ZERO).await.unwrap();
        };
        tokio::join!(retry, prune, erase);
        while client.jobs(of_user()).erase(Duration::ZERO).await.unwrap().matched() > 0 {}
        assert_eq!(marked_columns(&bench).await, BTreeSet::new(), "round {round}");
        let counted = "select failed + cancelled from S.counts('q')";
        assert_eq!(bench.number(counted).await, 0, "round {round}");
    }
    worker.shutdown(HOUR).await.unwrap();
    assert_eq!(seen.count("blank"), 0);
}
