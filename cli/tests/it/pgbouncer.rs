//! Several processes of Awa share the server connections of a PgBouncer in transaction mode.
//!
//! Run it with `cargo test -p awa-cli --test it -- --ignored pgbouncer::`. It needs PgBouncer.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::{Child, Stdio};

use awa_devpg::{PgBouncer, Server};

use crate::common::{Bench, Ended, WAIT_MAX};

const PRODUCERS: usize = 12;
const JOBS_EACH: usize = 40;
const WORKERS: usize = 3;

/// An installation behind a PgBouncer of its own, because looking for leftovers occupies all server connections.
fn pooled(flags: &'static [&'static str]) -> (Bench, PgBouncer) {
    let pooler = PgBouncer::start(Server::exclusive().unwrap(), 4).unwrap();
    (Bench::at(pooler.url(), flags), pooler)
}

fn ended(child: Child) -> Ended {
    let ended: Ended = child.wait_with_output().unwrap().into();
    ended.done()
}

/// H67: whether commands are told of the pooler or not, all jobs of many producers are there, and each runs once,
/// though the workers, which are processes of their own, give the same names to their statements.
#[test]
#[ignore = "needs PgBouncer"]
fn each_job_runs_once_where_processes_share_connections() {
    for flags in [&["--behind-pooler"][..], &[]] {
        let (bench, pooler) = pooled(flags);
        let lines = "{\"kind\":\"k\"}\n".repeat(JOBS_EACH);
        let marks = std::env::temp_dir().join(format!("awa-test-{}", bench.schema));
        let file = marks.with_extension("ndjson");
        fs::write(&file, lines).unwrap();
        let enqueue = ["enqueue", file.to_str().unwrap(), "--queue", "q"];
        let producers: Vec<_> = (0..PRODUCERS).map(|_| bench.start(&enqueue)).collect();
        producers.into_iter().for_each(|producer| drop(ended(producer)));
        fs::remove_file(&file).unwrap();
        let jobs = PRODUCERS * JOBS_EACH;
        assert_eq!(bench.count("available"), jobs as i64, "{flags:?}");

        let exec = format!("echo $AWA_JOB_ID >> '{}'", marks.display());
        let work = ["work", "q", "--drain", "--json", "--concurrency", "8", "--exec", &exec];
        let workers: Vec<_> = (0..WORKERS).map(|_| bench.start(&work)).collect();
        // Others look meanwhile.
        while bench.count("completed") < jobs as i64 / 2 {
            let listed = ["list", "--state", "completed", "--json"];
            bench.command(&listed).stdout(Stdio::null()).status().unwrap();
        }
        let done = workers.into_iter().map(|worker| ended(worker).json());
        let completed: i64 = done.map(|stats| stats["completed"].as_i64().unwrap()).sum();
        let ran = fs::read_to_string(&marks).unwrap();
        fs::remove_file(&marks).unwrap();
        let mut ran: Vec<_> = ran.lines().collect();
        assert_eq!((ran.len(), completed), (jobs, jobs as i64), "{flags:?}");
        ran.sort_unstable();
        ran.dedup();
        assert_eq!(ran.len(), jobs, "{flags:?}");
        let counts = ["completed", "total"].map(|state| bench.count(state));
        assert_eq!(counts, [jobs as i64; 2], "{flags:?}");
        assert_eq!(pooler.leftovers().unwrap(), Vec::<String>::new());
    }
}

/// H57: LISTEN delivers nothing through the pooler. A worker says so once, and finds new jobs by polling.
#[test]
#[ignore = "needs PgBouncer"]
fn a_worker_says_once_that_it_polls() {
    for flags in [&["--behind-pooler"][..], &[]] {
        let (bench, _pooler) = pooled(flags);
        bench.enqueue("{\"kind\":\"k\"}");
        let mark = std::env::temp_dir().join(format!("awa-test-{}", bench.schema));
        let exec = format!("until test -e '{}'; do sleep 0.05; done", mark.display());
        // A worker that says nothing ends all the same.
        let limit_s = WAIT_MAX.as_secs().to_string();
        let work = ["work", "q", "--drain", "--deadline-s", &limit_s, "--exec", &exec];
        let mut worker = bench.command(&work).env("AWA_LOG", "info").spawn().unwrap();
        let mut log = BufReader::new(worker.stderr.take().unwrap()).lines().map(Result::unwrap);
        let polls = |line: &String| line.contains("new jobs are found by polling");
        assert!(log.any(|line| polls(&line)), "{flags:?}");
        bench.enqueue("{\"kind\":\"k\"}");
        fs::write(&mark, "").unwrap();
        assert_eq!(log.find(polls), None, "{flags:?}");
        ended(worker);
        fs::remove_file(&mark).unwrap();
        assert_eq!(bench.count("completed"), 2);
    }
}

/// The demo locks a name for as long as it runs: through a pooler the lock would be another session's.
#[test]
#[ignore = "needs PgBouncer"]
fn the_demo_is_refused() {
    for flags in [&["--behind-pooler"][..], &[]] {
        let (bench, pooler) = pooled(flags);
        let demo = bench.command(&["demo", "--database-url", &bench.url]).output().unwrap();
        Ended::from(demo).fails(1, &["pooler", "connect to the server directly"]);
        assert_eq!(pooler.leftovers().unwrap(), Vec::<String>::new());
    }
}
