//! The server, its settings, and the rights of roles.

use awa::{Access, Client, ClientOptions, Problem, Severity};

use super::common::faults::{private, soon};
use super::common::{self, Bench, as_role, connect_to};
use super::{awa_on, finding, findings, mend, reads, strict};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn settings_that_hurt_are_reported() {
    let server = private(&[]);
    let bench = Bench::at(server.url(), "awa").await;
    let role = "Ada \"L\"\n";
    bench.execute("create role \"Ada \"\"L\"\"\n\"; alter role \"Ada \"\"L\"\"\n\" set statement_timeout = '1s'").await;
    assert!(findings(&bench.client, Problem::Setting).await.is_empty(), "it has no rights here");
    bench
        .execute(
            "grant usage on schema S to \"Ada \"\"L\"\"\n\""
                .replace("schema S", "schema awa")
                .as_str(),
        )
        .await;
    let found = finding(&bench.client, Problem::Setting).await;
    let end = "is 1s for role \"Ada \\\"L\\\"\\n\", so claims and enqueues can time out while the server is busy.";
    reads(&found, Severity::Warning, "The setting statement_timeout ", end);
    let reset = "alter role U&\"Ada \"\"L\"\"\\000A\" reset statement_timeout;";
    assert!(found.mend.as_ref().unwrap().contains(reset), "{found:?}");
    assert_eq!((found.subject.as_str(), role.len()), ("statement_timeout", 8));
    mend(&bench, &found).await;

    let database: String =
        bench.sql.query_one("select current_database()", &[]).await.unwrap().get(0);
    bench
        .execute(&format!("alter database {database} set default_transaction_read_only = on"))
        .await;
    let found = finding(&bench.client, Problem::Setting).await;
    let text = format!("The setting default_transaction_read_only is on for database {database:?}");
    reads(&found, Severity::Urgent, &text, ", so no job can be enqueued or claimed.");
    mend(&bench, &found).await;

    bench.execute("alter system set track_activities = off").await;
    bench.execute("select pg_reload_conf()").await;
    let found = finding(&bench.client, Problem::Setting).await;
    let text = "The setting track_activities is off, so blocking sessions cannot be identified.";
    reads(&found, Severity::Warning, text, "");
    let command = "alter system set track_activities = 'on'; select pg_reload_conf();";
    assert!(found.mend.as_ref().unwrap().starts_with(command), "{found:?}");
    mend(&bench, &found).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn too_few_locks_are_reported() {
    let server = private(&[("max_locks_per_transaction", "20"), ("max_connections", "50")]);
    let bench = Bench::at(server.url(), "awa").await;
    let found = finding(&bench.client, Problem::Setting).await;
    reads(&found, Severity::Warning, "The setting max_locks_per_transaction is 20, so ", ".");
    let advice = " lock space; changing it requires a server restart. Raise it to at least 1";
    assert!(found.to_string().contains(advice), "{found}");
    let shown = bench.sql.query_one(found.mend.as_deref().unwrap(), &[]).await.unwrap();
    assert_eq!(shown.get::<_, &str>("setting"), "20");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_role_that_lacks_rights_is_reported() {
    let bench = Bench::new().await;
    let role = format!("{} worker", bench.database());
    common::make_role(&bench.sql, &role).await;
    for access in [Access::Reader, Access::Worker, Access::Maintainer] {
        common::grant(&bench.sql, &bench.schema, &role, access).await;
        assert!(findings(&bench.client, Problem::GrantMissing).await.is_empty(), "{access:?}");
    }
    bench.execute(&format!("revoke insert on S.time_reports from \"{role}\"")).await;
    let found = finding(&bench.client, Problem::GrantMissing).await;
    let text = format!(
        "Role {role:?} is used as a maintainer but lacks the privilege to insert on time_reports."
    );
    reads(&found, Severity::Warning, &text, "");
    let command = format!(
        "{}grants maintainer --to='{role}' | psql \"$DATABASE_URL\" -v ON_ERROR_STOP=1",
        awa_on(&bench)
    );
    assert_eq!(found.mend, Some(command));
    common::grant(&bench.sql, &bench.schema, &role, Access::Worker).await;
    bench.execute(&format!("revoke insert on S.flow_attempts from \"{role}\"")).await;
    let found = finding(&bench.client, Problem::GrantMissing).await;
    reads(
        &found,
        Severity::Warning,
        "Role ",
        "insert on flow_attempts. Apply the grants as the schema's owner.",
    );
    bench.execute(&format!("drop owned by \"{role}\"; drop role \"{role}\"")).await;
}

/// Such roles serve reports, backups or an application's own SQL, so they must not change the doctor's exit code.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_role_that_was_granted_by_hand_is_only_noted() {
    let bench = Bench::new().await;
    let (role, schema) = (format!("{}_by_hand", bench.database()), &bench.schema);
    common::make_role(&bench.sql, &role).await;
    for grants in [
        vec![format!("select on all tables in schema {schema}")],
        vec![
            format!("select on all tables in schema {schema}"),
            format!("execute on all functions in schema {schema}"),
        ],
        vec![format!("select, insert, update, delete on all tables in schema {schema}")],
        vec![format!("all on all tables in schema {schema}")],
        vec!["insert on S.ready_entries".to_owned()],
    ] {
        for grant in &grants {
            bench.execute(&format!("grant {grant} to \"{role}\"")).await;
        }
        let found = finding(&bench.client, Problem::GrantMissing).await;
        assert_eq!(found.severity, Severity::Note, "{grants:?}: {found}");
        bench.execute(&format!("drop owned by \"{role}\"")).await;
    }
    for access in [Access::Producer, Access::Worker] {
        common::grant(&bench.sql, schema, &role, access).await;
        bench.execute(&format!("revoke execute on function S.track from \"{role}\"")).await;
        let found = finding(&bench.client, Problem::GrantMissing).await;
        assert_eq!(found.severity, Severity::Warning, "{found}");
    }
    bench.execute(&format!("drop owned by \"{role}\"; drop role \"{role}\"")).await;
}

/// A schema that doesn't fit is a finding, and the server is looked at all the same.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_schema_that_does_not_fit_is_reported() {
    let bench = Bench::new().await;
    bench
        .execute("update S.schema_migrations set version = 90, oldest = 90 where version = 43")
        .await;
    let open = connect_to(&bench).await;
    open.batch_execute("begin; select pg_current_xact_id()").await.unwrap();
    let connections = ClientOptions::default();
    let diagnose =
        async |schema| awa::diagnose(&*bench.url, schema, connections, strict()).await.unwrap();
    let found = diagnose(&bench.schema).await;
    let [schema, session] = found.as_slice() else { panic!("{found:#?}") };
    let start = format!("Schema {:?} is at v090 and this build knows only v0", bench.schema);
    reads(schema, Severity::Urgent, &start, ": update this program.");
    assert_eq!((schema.problem, session.problem), (Problem::Schema, Problem::SessionPins));
    open.batch_execute("rollback").await.unwrap();
    let found = diagnose("elsewhere").await;
    assert_eq!(found[0].mend.as_deref(), Some("awa --schema=elsewhere migrate"), "{found:#?}");
}

/// A reader sees most of it, and what it can't see is a note. A producer is told which rights it lacks.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_role_with_few_rights_learns_what_it_could_not_see() {
    let bench = Bench::new().await;
    bench.enqueue(1).await;
    for access in [Access::Reader, Access::Producer] {
        let role = format!("{}_{access:?}", bench.database()).to_lowercase();
        common::make_role(&bench.sql, &role).await;
        common::grant(&bench.sql, &bench.schema, &role, access).await;
        let client = Client::connect(as_role(&bench.url, &role), &bench.schema).await.unwrap();
        let mut notes = findings(&client, Problem::NotSeen).await;
        // The least urgent is the last.
        let unseen = notes.pop().unwrap();
        let start = format!("Role {role:?} cannot see the age of other roles' transactions");
        reads(
            &unseen,
            Severity::Note,
            &start,
            ", so long-running transactions and commits that wait for a standby may go unreported.",
        );
        assert_eq!(unseen.mend, Some(format!("grant pg_read_all_stats to \"{role}\";")));
        let waits = findings(&client, Problem::OldestJobWaits).await;
        if access == Access::Reader {
            assert_eq!((notes.len(), waits.len()), (0, 1), "{notes:#?}");
        } else {
            let text = format!(
                "Role {role:?} lacks the privileges to check: the stored retention, waiting jobs, "
            );
            reads(&notes[0], Severity::Warning, &text, ".");
            assert_eq!(waits, []);
        }
        drop(client);
    }
}

/// A table that somebody has locked holds up nobody: the rest is reported.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn no_lock_is_waited_for() {
    let bench = Bench::new().await;
    bench.enqueue(1).await;
    let holder = connect_to(&bench).await;
    holder.batch_execute(&bench.spelled("begin; lock table S.done_entries_0")).await.unwrap();
    let found = soon("an answer", bench.client.diagnose_with(strict())).await.unwrap();
    let of = |problem| {
        found.iter().find(|f| f.problem == problem).unwrap_or_else(|| panic!("{found:#?}"))
    };
    let unseen = of(Problem::NotSeen);
    reads(
        unseen,
        Severity::Warning,
        "Could not check failed jobs: ",
        "lock timeout (SQLSTATE 55P03).",
    );
    assert!(of(Problem::SessionPins).to_string().contains("cannot be pruned"));
    of(Problem::OldestJobWaits);
}

/// A role that may not even read the version of the schema learns nothing about jobs, which a monitor must not take for health.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_stranger_learns_that_nothing_was_seen() {
    let bench = Bench::new().await;
    let role = format!("{}_stranger", bench.database());
    common::make_role(&bench.sql, &role).await;
    let (connections, url) = (ClientOptions::default(), as_role(&bench.url, &role));
    let found = awa::diagnose(&*url, &bench.schema, connections, strict()).await.unwrap();
    let start = "Could not check the schema: permission denied for schema ";
    let end = "(SQLSTATE 42501). Apply the grants as the schema's owner.";
    reads(&found[0], Severity::Urgent, start, end);
}
