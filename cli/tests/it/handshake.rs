//! `awa work --reuse --handshake`, with shell scripts as the command. python/tests/test_worker.py has
//! the cases that need real concurrency.

use serde_json::Value;

use crate::common::commands::{Marks, ended};
use crate::common::{Bench, Ended, signal, wait};

/// Shell functions. `next` reads a line into `$line` and `$id`, and its last member into `$args`.
pub const PRELUDE: &str = r#"
    next() { read -r line || return; id=${line#*:}; id=${id%%,*}; args=${line##*:}; args=${args%?}; }
    send() { printf '%s\n' "$1" > /dev/fd/$AWA_RESPONSE_FD; }
    respond() { send "{\"id\":$id,$1}"; }
"#;

fn enqueue(bench: &Bench, args: impl IntoIterator<Item = usize>) -> Vec<i64> {
    let line = |args| format!("{{\"kind\":\"k\",\"args\":{args},\"max_attempts\":1}}\n");
    bench.enqueue(&args.into_iter().map(line).collect::<String>())
}

fn drain(bench: &Bench, script: &str, flags: &[&str]) -> Ended {
    let exec = format!("{PRELUDE}{script}");
    let work = ["work", "--drain", "--json", "--reuse", "--handshake", "--exec", &exec];
    bench.run(&[&work[..], flags].concat())
}

fn shown(bench: &Bench, job: i64) -> Value {
    bench.run(&["show", &job.to_string(), "--json"]).done().json()
}

#[test]
#[ignore = "slow tier"]
fn a_command_that_never_becomes_ready_costs_no_attempt() {
    let bench = Bench::new();
    let job = enqueue(&bench, [0])[0];
    drain(&bench, "echo no such module >&2; exit 3", &["q"]).fails(1, &["3", "no such module"]);
    drain(&bench, "send nonsense; sleep 600", &["q"]).fails(1, &["invalid line", "nonsense"]);
    drain(&bench, "exec sleep 600", &["q", "--ready-timeout", "1s"]).fails(1, &["--ready-timeout"]);
    drain(&bench, r#"send '{"ready":true}'; next"#, &[]).fails(1, &["no queues"]);
    assert_eq!(shown(&bench, job)["run_lease"], 0, "it was never claimed");

    drain(&bench, r#"send '{"ready":true}'"#, &["q"]).fails(1, &["before it read a job"]);
    let job = shown(&bench, job);
    assert_eq!((&job["state"], &job["attempt"]), (&"available".into(), &0.into()), "{job}");
}

#[test]
#[ignore = "slow tier"]
fn a_replacement_that_fails_to_start_stops_the_worker() {
    let (bench, marks) = (Bench::new(), Marks::new());
    enqueue(&bench, [0; 5]);
    let script = r#"[ -e MARKS ] && { echo broken since >&2; exit 1; }; touch MARKS
        send '{"ready":true}'; while next; do respond '"exit":0'; done"#;
    let flags = ["q", "--concurrency", "1", "--max-jobs-per-process", "2"];
    drain(&bench, &script.replace("MARKS", &marks.quoted()), &flags).fails(1, &["broken since"]);
    assert_eq!(["completed", "available"].map(|state| bench.count(state)), [2, 3]);
}

#[test]
#[ignore = "slow tier"]
fn one_process_has_several_jobs_and_responds_in_any_order() {
    let bench = Bench::new();
    let jobs = enqueue(&bench, 0..4);
    let script = r#"send '{"ready":true,"concurrency":100,"queues":["q"]}'
        for n in 0 1 2 3; do next; eval "id$args=$id"; done
        case $line in *'"queue":"q","max_attempts":1,"metadata":{},"tags":[],'*) ;; *) exit 1;; esac
        id=$id3; respond '"exit":0,"result":{"n":17}'
        id=$id2; respond '"exit":1,"snooze_s":3600'
        id=$id1; respond '"exit":198,"error":"no address"'
        id=$id0; respond '"exit":0'; respond '"log":"late"'
        next; exit 0"#;
    drain(&bench, script, &[]).done();
    let jobs: Vec<_> = jobs.into_iter().map(|job| shown(&bench, job)).collect();
    let states: Vec<_> = jobs.iter().map(|job| job["state"].as_str().unwrap()).collect();
    assert_eq!(states, ["completed", "failed", "scheduled", "completed"]);
    assert_eq!(jobs[2]["attempt"], 0);
    assert!(jobs[3].to_string().contains("\"n\":"), "{}", jobs[3]);
}

#[test]
#[ignore = "slow tier"]
fn a_job_is_stopped_by_a_line_and_its_process_goes_on() {
    let (bench, marks) = (Bench::new(), Marks::new());
    let jobs = enqueue(&bench, [1, 0]);
    let script = r#"send '{"ready":true}'
        while next; do echo "$args" >> MARKS; [ "$args" = 1 ] || respond '"exit":1'; done"#;
    let script = script.replace("MARKS", &marks.quoted());
    drain(&bench, &script, &["q", "--concurrency", "1", "--deadline-s", "1"]).done();
    assert_eq!(marks.lines(), ["1", "\"deadline\"", "0"]);
    assert!(shown(&bench, jobs[0]).to_string().contains("did not finish by its deadline"));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn without_a_flag_a_job_gets_its_deadline() {
    let bench = Bench::new();
    for kind in ["task", "other"] {
        bench.enqueue(&format!(r#"{{"kind":"{kind}","deadline_s":"2h"}}"#));
    }
    let script = r#"send '{"ready":true,"concurrency":2,"deadlines_s":{"task":60}}'; while next; do :; done"#;
    let exec = format!("{PRELUDE}{script}");
    let worker =
        bench.start(&["work", "q", "--reuse", "--handshake", "--grace-s", "0", "--exec", &exec]);
    let postgres = awa::connect(bench.url.as_str()).await.unwrap();
    let extended =
        format!("select from {}.leases where deadline_at > heartbeat_at + '2 hours'", bench.schema);
    let are_extended = async || postgres.query(&extended, &[]).await.unwrap().len() == 2;
    wait::until("both attempts are extended", are_extended).await;
    signal(&worker, "TERM");
    ended(worker).done();
}

#[test]
#[ignore = "slow tier"]
fn a_capped_deadline_names_the_flag_that_raises_it() {
    let bench = Bench::new();
    let job = bench.enqueue(r#"{"kind":"k","deadline_s":"2h","max_attempts":1}"#)[0];
    let script = r#"send '{"ready":true}'; next; next; respond '"exit":1'; next; exit 0"#;
    let flags = ["q", "--concurrency", "1", "--deadline-s", "1", "--max-job-deadline", "2s"];
    drain(&bench, script, &flags).done();
    let shown = bench.run(&["show", &job.to_string()]).done().out;
    for words in ["2s, set by --max-job-deadline", "from 7200s to 2s"] {
        assert!(shown.contains(words), "{shown}");
    }
}

#[test]
#[ignore = "slow tier"]
fn the_limit_of_single_jobs_does_not_lift_a_tasks_cap() {
    let bench = Bench::new();
    // Python stores a task's deadline with each of its jobs.
    let jobs = ["", r#","deadline_s":"1h""#]
        .map(|own| bench.enqueue(&format!(r#"{{"kind":"k","max_attempts":1{own}}}"#))[0]);
    let script = r#"send '{"ready":true,"deadlines_s":{"k":3600}}'
        while next; do next; respond '"exit":1'; done"#;
    let flags = ["q", "--concurrency", "1", "--deadline-s", "1", "--max-job-deadline", "2h"];
    let ended = drain(&bench, script, &flags).done();
    assert!(ended.err.contains("--deadline-s cuts the deadline"), "{}", ended.err);
    for job in jobs {
        let shown = bench.run(&["show", &job.to_string()]).done().out;
        assert!(shown.contains("1s, set by --deadline-s"), "{shown}");
        assert!(!shown.contains("--max-job-deadline"), "{shown}");
    }
}

#[test]
#[ignore = "slow tier"]
fn credentials_are_inherited_only_on_request() {
    let bench = Bench::new();
    for (flags, outcome) in [(&[][..], "failed"), (&["--keep-env"], "completed")] {
        enqueue(&bench, [0]);
        let work = ["work", "q", "--drain", "--json", "--exec", "[ -n \"$DATABASE_URL\" ]"];
        assert_eq!(bench.run(&[&work[..], flags].concat()).done().json()[outcome], 1);
    }
}

#[test]
#[ignore = "slow tier"]
fn output_is_traced_to_its_job_in_every_mode() {
    let bench = Bench::new();
    let print = r#"echo "out $args."; printf "err $args." >&2"#;
    let job = r#"job=${line#*:}; send "{\"job\":${job%%,*},\"exit\":0}""#;
    let modes = [
        (&[][..], format!("args=$(cat); {print}")),
        (&["--reuse"], format!("send ''; while next; do {print}; {job}; done")),
        (
            &["--reuse", "--handshake"],
            format!(r#"send '{{"ready":true}}'; while next; do {print}; respond '"exit":0'; done"#),
        ),
    ];
    for (mode, script) in modes {
        let jobs = enqueue(&bench, 0..3);
        let exec = format!("{PRELUDE}{script}");
        let work = ["work", "q", "--drain", "--concurrency", "2", "--exec", &exec];
        let worked = bench.run(&[&work[..], mode, &["--label-output", "--store-output"]].concat());
        for (args, job) in jobs.into_iter().enumerate() {
            let stored = bench.run(&["show", &job.to_string()]).done().out;
            assert_eq!(stored.matches("out ").count(), 1, "{mode:?}: {stored}");
            for line in [format!("out {args}."), format!("err {args}.")] {
                assert!(worked.err.contains(&format!("job {job}: {line}\n")), "{worked:?}");
                assert!(stored.contains(&line), "{mode:?}: {stored}");
            }
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn a_failure_report_is_not_lost_to_the_next_job() {
    let bench = Bench::new();
    let marks = Marks::new();
    enqueue(&bench, [0; 3]);
    // Like an error tracker, it reports in the background. Every job ends its process.
    let script = r#"send '{"ready":true,"report_failures":true}'
        while next; do case $line in
            '{"failed"'*) { sleep 0.2; echo reported >> MARKS; } & ;;
            *) exit 3;;
        esac; done; wait"#;
    let flags = ["q", "--concurrency=1", "--process-per-task"];
    drain(&bench, &script.replace("MARKS", &marks.quoted()), &flags).done();
    assert_eq!(marks.lines().len(), 3);
}
