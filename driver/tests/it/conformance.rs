//! Runs the same random histories on the World and on PostgreSQL: the answers after every operation
//! and the tables must be equal.

use awa_core::Operation;
use awa_driver::{Connector, Embedded, Executor, Session, Sql, Statements};
use awa_model_tests::history::Trouble;
use awa_model_tests::world::Mutation;

use crate::on_postgres::suite::{RINGS, conform, histories};
use crate::on_postgres::{Connection, OnPostgres};

/// A session as it is behind a pooler that does not track prepared statements.
struct Unprepared(Session);

impl Connection for Unprepared {
    async fn connect(server: &str, sql: &Sql) -> Self {
        let client = Connector::from_text(server).unwrap().connect().await.unwrap().into_client();
        Self(Session::new(client, sql.clone(), Statements::Unnamed).through_functions())
    }

    async fn script(&mut self, text: &str) {
        self.0.script(text).await;
    }

    fn executor(&mut self) -> impl Executor {
        self.0.executor()
    }

    async fn run<O: Operation>(
        &mut self,
        embedded: &Embedded,
        operation: O,
    ) -> Result<O::Outcome, Trouble> {
        Connection::run(&mut self.0, embedded, operation).await
    }
}

/// H36, R026-01, R026-22, R026-23, R032-06: PostgreSQL gives the World's answers, and its tables
/// agree with the Ledger. Evidence ranges, batch numbers and positions are equal, too.
#[test]
fn postgres_does_what_the_world_does() {
    histories::<Session>(2);
}

#[test]
fn the_cached_functions_do_what_the_world_does() {
    histories::<Unprepared>(1);
}

/// The comparison detects a defect: in the answers, and in the tables alone.
#[test]
fn a_broken_world_is_told_from_postgres() {
    let lines = [
        "enqueue 2 a/2",
        "cancel job 2",
        "claim a/2 1",
        "claim a/2 9",
        "fail all",
        "rotate queue",
        "prune queue keep all",
    ];
    let ops = lines.map(|line| line.parse().unwrap());
    let mut postgres = OnPostgres::<Session>::migrated("conformance_broken");
    for (mutation, due) in [
        (Mutation::None, None),
        (Mutation::FrontierForgotten, Some("line 3, claim a/2 1: answers: ")),
        (Mutation::CarryForgetsDelta, Some("line 7, prune queue keep all: tables: ")),
        (Mutation::CarriesCancelled, Some("line 7, prune queue keep all: World: Ledger: ")),
    ] {
        postgres.reset(RINGS);
        let (used, played) = conform(mutation, postgres, &ops);
        postgres = used;
        let told = played.err().map(|wrong| wrong.to_string());
        let as_due = match (&told, due) {
            (Some(told), Some(due)) => told.starts_with(due),
            (None, None) => true,
            (Some(_), None) | (None, Some(_)) => false,
        };
        assert!(as_due, "{mutation:?}: {told:?}");
    }
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "slow tier"]
    fn postgres_does_what_the_world_does() {
        histories::<Session>(40);
    }

    #[test]
    #[ignore = "slow tier"]
    fn the_cached_functions_do_what_the_world_does() {
        histories::<Unprepared>(6);
    }
}
