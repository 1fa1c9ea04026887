//! sqlx's migrator installs and upgrades Awa.

use std::fs;

use awa::{Client, Job, MigrationScript, SchemaName};
use awa_devpg::Server;
use sqlx_core_0_8::connection::Connection as _;
use sqlx_core_0_8::migrate::{MigrateError, Migrator};
use sqlx_postgres_0_8::PgConnection;

use crate::common::url;

/// Runs these scripts as a directory of migrations.
async fn migrate(database: &str, scripts: &[&str]) -> Result<(), MigrateError> {
    let directory = std::env::temp_dir().join(format!("awa-migrator-{}", std::process::id()));
    fs::create_dir(&directory).unwrap();
    for (number, script) in (1..).zip(scripts) {
        fs::write(directory.join(format!("{number}_step.sql")), script).unwrap();
    }
    let migrator = Migrator::new(directory.as_path()).await.unwrap();
    fs::remove_dir_all(directory).unwrap();
    let mut connection = PgConnection::connect(&url(database)).await.unwrap();
    let result = migrator.run(&mut connection).await;
    connection.close().await.unwrap();
    result
}

#[tokio::test]
#[ignore = "large"]
async fn the_migrator_installs_and_upgrades_in_its_own_transactions() {
    let (old, new) = (SchemaName::new("old").unwrap(), SchemaName::new("new").unwrap());
    let all = awa::migration_script(&old);
    let v044 = format!("{} commit", all.split_once("-- v045:").unwrap().0);
    let server = Server::exclusive().unwrap();
    let database = format!("{} dbname={}", server.url(), server.create_database(&v044).unwrap());
    let install = MigrationScript::install(&new).without_transaction().to_string();
    let upgrade = MigrationScript::upgrade(&old, 44).unwrap().without_transaction().to_string();

    // A later failure in the same migration rolls the upgrade back.
    let error = migrate(&database, &[&install, &format!("{upgrade} select 1 / 0")]).await;
    assert!(error.unwrap_err().to_string().contains("division by zero"));
    let behind = Client::connect(&database, "old").await.unwrap_err();
    assert!(matches!(behind.as_mismatch(), Some(awa::Mismatch::SchemaOlder { found: 44, .. })));

    let declare = "select old.declare_queue('mail'), new.declare_queue('mail')";
    migrate(&database, &[&install, &upgrade, declare]).await.unwrap();
    for schema in ["old", "new"] {
        let client = Client::connect(&database, schema).await.unwrap();
        client.enqueue(Job::new("send", &1).queue("mail")).await.unwrap();
    }

    let error = migrate(&database, &[&install, &upgrade, declare, &upgrade]).await.unwrap_err();
    assert!(error.to_string().contains("this script upgrades Awa from v044, but"), "{error}");
}
