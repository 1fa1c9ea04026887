//! Change data capture: Awa keeps working when its tables are published.

use std::collections::BTreeSet;
use std::path::Path;

use awa::Problem;
use awa::engine::Ring;

use crate::common::Bench;

/// Collects the tables that the SQL files under `dir` update or delete from.
fn collect_changed(dir: &Path, tables: &mut BTreeSet<String>) {
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            collect_changed(&path, tables);
            continue;
        }
        let text = std::fs::read_to_string(&path).unwrap();
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        for verb in ["update {schema}.", "delete from {schema}."] {
            for rest in text.split(verb).skip(1) {
                let end = rest.find([' ', ';']).unwrap_or(rest.len());
                let table = rest[..end].trim_end_matches("_{slot}");
                tables.extend(Ring::ALL.map(|ring| table.replace("{ring}", &ring.to_string())));
            }
        }
    }
}

/// Covers what the SQL files name and, for upserts and dynamic SQL, what the library's role may change.
#[tokio::test]
#[ignore = "slow tier"]
async fn every_table_that_is_updated_or_deleted_from_has_a_replica_identity() {
    let bench = Bench::new().await;
    let granted = format!(
        "select distinct c.relname::text from pg_class c, aclexplode(c.relacl) a
          where c.relnamespace = '{}'::regnamespace and c.relkind in ('r', 'p') and not c.relispartition
            and a.grantee <> c.relowner and a.privilege_type in ('UPDATE', 'DELETE')",
        bench.schema
    );
    let mut tables: BTreeSet<_> = bench.texts(&granted).await.into_iter().collect();
    for dir in ["../sqlgen/sql", "../migrations/sql"] {
        collect_changed(&Path::new(env!("CARGO_MANIFEST_DIR")).join(dir), &mut tables);
    }
    assert!(tables.contains("ready_entries") && tables.contains("leadership"), "{tables:?}");

    bench.execute("create publication cdc for all tables").await;
    for table in tables {
        let leaves = format!(
            "select relid::text from pg_partition_tree('S.{table}') where isleaf
              union select 'S.{table}'::regclass::text"
        );
        for leaf in bench.texts(&leaves).await {
            // PostgreSQL checks the identity when the statement starts.
            let deleted = bench.sql.batch_execute(&format!("delete from {leaf} where false")).await;
            deleted.unwrap_or_else(|error| panic!("{leaf}: {error:?}"));
        }
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_doctor_reports_publications_that_omit_prunes() {
    let bench = Bench::new().await;
    let via_root = "with (publish_via_partition_root)";
    bench
        .execute(&format!(
            "create table public.orders (id int) partition by list (id);
             create publication plain for all tables;
             create publication orders for table public.orders, S.queues {via_root};
             create publication history for table S.done_entries {via_root};
             create publication \"it's all\" for all tables {via_root}"
        ))
        .await;
    let mut found = bench.client.diagnose().await.unwrap();
    found.retain(|finding| finding.problem == Problem::Publication);
    let names: Vec<_> = found.iter().map(|finding| finding.subject.as_str()).collect();
    assert_eq!(names, ["history", "it's all"]);
    let listed = bench.sql.query(found[1].mend.as_deref().unwrap(), &[]).await.unwrap();
    assert!(listed.iter().any(|row| row.get::<_, &str>(1) == "done_entries"));
}
