//! `awa doctor`: its text, its JSON and its exit codes, and the command that it suggests for each finding.

mod clinic;
mod jobs;
mod server;
mod workers;

use awa::Problem;
use awa_devpg::Server;

use crate::common::{Bench, run};
use clinic::{Checked, Clinic};
pub use jobs::fail_tries;

/// Makes a test of each case, and lists the problems that they stage. A case can only end by checking a finding of its problem.
macro_rules! cases {
    ($($problem:ident: $module:ident::$case:ident,)+) => {
        pub const STAGED: &[Problem] = &[$(Problem::$problem),+];
        $(
            #[tokio::test(flavor = "multi_thread")]
            #[ignore = "slow tier"]
            async fn $case() {
                let clinic = Clinic::new(Problem::$problem, Bench::on(Server::exclusive().unwrap()));
                let _: Checked = $module::$case(clinic.await).await;
            }
        )+
    };
}

cases! {
    Schema: server::no_installation,
    Schema: server::an_older_or_damaged_schema,
    RelationsMissing: server::a_dropped_table,
    Copy: server::a_copy,
    IncompleteCopy: server::an_incomplete_copy,
    SequenceBehind: server::a_sequence_that_is_behind,
    SessionPins: server::an_open_transaction,
    PreparedPins: server::a_prepared_transaction,
    ReplicationSlotPins: server::an_inactive_slot,
    Setting: server::a_harmful_setting,
    Setting: server::harmful_settings_of_the_server,
    ConnectionLimit: server::connection_limits,
    Pooler: server::a_pooler,
    Publication: server::a_publication,
    PruningYields: server::a_hold,
    PruningYields: server::a_dump,
    GrantMissing: server::a_missing_grant,
    GrantExcess: server::excess_grants,
    NotSeen: server::checks_that_cannot_run,
    OldestJobWaits: jobs::a_backlog,
    OldestJobWaits: jobs::a_throttled_backlog,
    UnknownKind: jobs::an_unknown_kind,
    FailuresExpire: jobs::expiring_failures,
    FailuresExpire: jobs::expiring_dead_letters,
    FailuresCopied: jobs::copied_failures,
    AttemptsFail: jobs::numeric_errors,
    AttemptsFail: jobs::retries_until_none_is_left,
    JobsFailed: jobs::failed_jobs,
    TriesFail: jobs::failed_tries_of_completed_jobs,
    RingFull: jobs::a_full_ring,
    RingFull: jobs::a_ring_that_fills_up,
    SlotBlocked: jobs::a_blocked_slot,
    SlotBlocked: jobs::a_waiting_job_in_a_needed_slot,
    SlotBlocked: jobs::a_slot_that_no_job_blocks,
    RingFull: jobs::other_full_rings,
    DeadLettersExpireEarly: jobs::a_short_dead_letter_retention,
    ScheduleInvalid: jobs::an_invalid_schedule,
    ScheduleUndeclared: jobs::an_undeclared_schedule,
    ScheduleNotFired: jobs::an_unfired_schedule,
    OrderBlocked: jobs::a_head_that_awaits_its_successor,
    GroupPaused: jobs::a_paused_group,
    KeyHalted: jobs::a_halted_key,
    LimitsMissing: jobs::deleted_limits,
    LimitArgMissing: jobs::a_mistyped_argument,
    UnorderedAllowed: jobs::unordered_jobs_that_no_code_allows,
    DependantsStranded: jobs::a_stranded_dependant,
    WorkflowsStranded: jobs::a_stranded_workflow,
    WorkerSilent: workers::a_silent_worker,
    NoMaintenance: workers::no_leader_despite_privileges,
    NoMaintenance: workers::no_role_may_lead,
    StandbyPins: server::a_query_on_a_standby,
    CommitsWait: server::a_missing_standby,
    CatalogBloat: server::a_bloated_catalog,
    DiskFull: server::a_full_disk,
    CountsWrong: server::wrong_counts,
}

#[test]
fn every_problem_has_a_case() {
    let missing: Vec<_> = Problem::ALL.iter().filter(|problem| !STAGED.contains(problem)).collect();
    assert!(missing.is_empty(), "{missing:?}");
}

#[test]
fn it_exits_with_the_worst_severity() {
    let bench = Bench::new();
    let jobs = bench.enqueue("{\"kind\":\"k\"}");
    let well = bench.run(&["doctor", "--open-s", "100000"]);
    assert_eq!((well.code, well.err.as_str()), (Some(0), ""), "{well:?}");
    let urgent = bench.run(&["doctor", "--waiting-s", "0", "--open-s", "100000"]);
    assert_eq!(urgent.code, Some(2), "{urgent:?}");
    let lines: Vec<_> = urgent.out.lines().collect();
    let start = format!("urgent   Job {} in queue \"q\" has been waiting since 2", jobs[0]);
    assert!(lines[0].starts_with(&start), "{urgent:?}");
    let mend = format!("awa --schema={} queues", bench.schema);
    assert_eq!(lines[1], format!("{:9}{mend}", ""));

    let told = bench.run(&["doctor", "--waiting-s", "0", "--open-s", "100000", "--json"]).json();
    let found = &told[0];
    assert_eq!(
        (&found["problem"], &found["severity"]),
        (&"oldest_job_waits".into(), &"urgent".into())
    );
    assert_eq!((&found["subject"], &found["mend"]), (&"q".into(), &mend.into()));
    assert!(found["since"].as_str().unwrap().ends_with('Z'), "{found}");
    assert!(found["sentence"].as_str().unwrap().starts_with("Job "), "{found}");
}

/// A monitor must not take silence for health.
#[test]
fn a_server_that_can_not_be_asked_is_urgent() {
    let url = "postgresql://nobody@127.0.0.1:1/nothing";
    run(&["doctor", "--database-url", url]).fails(2, &["127.0.0.1"]);
}
