//! Privileges after a restore with `--no-acl`, and the doctor's comparison of privileges.

use awa::{Access, Problem, Severity};

use super::execute::{ROLES, denied, hardened};
use crate::common::{self, Bench};

/// Leaves the functions as such a restore does. `cli/tests/it/backups.rs` runs a real one.
const LOSE_PRIVILEGES: &str =
    "update pg_proc set proacl = null where pronamespace = 'tested_schema'::regnamespace";

async fn findings(bench: &Bench) -> Vec<(Problem, Severity, String)> {
    let found = bench.client.diagnose().await.unwrap().into_iter();
    let wanted = [Problem::GrantMissing, Problem::GrantExcess, Problem::NotSeen];
    let found = found.filter(|found| wanted.contains(&found.problem));
    found.map(|found| (found.problem, found.severity, found.to_string())).collect()
}

#[tokio::test]
#[ignore = "slow tier"]
async fn migrating_and_granting_restrict_the_functions_and_lock_out_no_role() {
    let bench = Bench::new().await;
    let mut expected = Vec::new();
    for (role, access) in ROLES {
        common::make_role(&bench.sql, role).await;
        common::grant(&bench.sql, &bench.schema, role, access).await;
        expected.push((role, denied(&bench, role).await));
    }
    common::make_role(&bench.sql, "reads_all_data").await;
    bench.execute("grant pg_read_all_data to reads_all_data").await;
    expected.push(("reads_all_data", denied(&bench, "execute_reader").await));
    expected.push(("public", denied(&bench, "public").await));

    for repair in ["migrate", "grants", "upgrade"] {
        bench.execute(LOSE_PRIVILEGES).await;
        let found = findings(&bench).await;
        assert!(matches!(found[..], [(Problem::GrantExcess, Severity::Warning, _)]), "{found:?}");
        let migrate = async || awa::migrate(&bench.url, &bench.schema).await.unwrap().renewed;
        match repair {
            "migrate" => assert_eq!(migrate().await, ["the privileges of functions"]),
            "grants" => common::grant(&bench.sql, &bench.schema, ROLES[0].0, Access::Reader).await,
            _ => {
                bench
                    .execute("drop function S.functions_version, S.settle_ended_job cascade")
                    .await;
                assert_eq!(migrate().await, ["functions and views"]);
            }
        }
        for (role, functions) in &expected {
            assert_eq!(&denied(&bench, role).await, functions, "{role} after {repair}");
        }
        assert_eq!((findings(&bench).await, migrate().await), (vec![], vec![]));
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn public_may_borrow_the_owners_privileges_only_for_harmless_functions() {
    let open = "select proname::text from pg_proc
                 where pronamespace = 'tested_schema'::regnamespace and prosecdef and has_function_privilege('public', oid, 'execute')
                 order by 1";
    let harmless = [
        "announce_job",
        "await_standby",
        "history_id",
        "notifications_enabled",
        "older_protocol",
        "reopen_queue",
        "restarted_at",
    ];
    assert_eq!(Bench::new().await.texts(open).await, harmless);
}

/// The first assertion keeps `sqlgen/sql/leaf/expected_privileges.sql` equal to the scripts in `migrations/sql/grants`.
#[tokio::test]
#[ignore = "slow tier"]
async fn the_doctor_finds_every_kind_of_missing_and_excess_privilege() {
    let bench = hardened().await;
    bench.execute("grant execute on function S.cancel, S.job_state to execute_producer").await;
    assert_eq!(findings(&bench).await, []);
    let (missing, excess) = (Problem::GrantMissing, Problem::GrantExcess);
    for (problem, privilege, role) in [
        (missing, "usage on schema tested_schema", "execute_reader"),
        (missing, "select on S.live_jobs", "execute_reader"),
        (missing, "insert (kind) on S.deferred_jobs", "execute_producer"),
        (missing, "usage on S.position_seq", "execute_producer"),
        (missing, "execute on function S.track", "execute_producer"),
        (missing, "delete on S.promises", "execute_worker"),
        (missing, "truncate on S.leases_1", "execute_maintainer"),
        (excess, "execute on function S.cancel", "execute_reader"),
        (excess, "update on S.position_seq", "execute_worker"),
        (excess, "select (args) on S.ready_entries", "execute_producer"),
        (excess, "delete on S.deferred_jobs", "public"),
        (excess, "execute on function S.retry", "public"),
    ] {
        let mut changes =
            [format!("grant {privilege} to {role}"), format!("revoke {privilege} from {role}")];
        changes.rotate_left(usize::from(problem == missing));
        bench.execute(&changes[0]).await;
        let found = findings(&bench).await;
        let named = privilege.replace("S.", "").replace("schema tested_schema", "the schema");
        let [(kind, _, text)] = &found[..] else { panic!("{changes:?}: {found:?}") };
        assert!(
            *kind == problem && text.contains(&named) && text.to_lowercase().contains(role),
            "{text}"
        );
        bench.execute(&changes[1]).await;
    }
}
