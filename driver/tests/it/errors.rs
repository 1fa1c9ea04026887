//! Tests the text and classification of errors.

use std::error::Error as _;
use std::time::Duration;

use awa_core::{Fault, Refusal, UserError};
use awa_devpg::Server;
use awa_driver::{ClientError, Connector, Error, ServerError};
use tokio_postgres::error::SqlState;

/// The server's message and its code are printed once, and its whole answer is accessible.
#[tokio::test]
async fn the_servers_words_are_said_once() {
    let connector = Connector::from_text(Server::shared().unwrap().url()).unwrap();
    let client = connector.connect().await.unwrap();
    let broken =
        client.batch_execute("create temp table t (i int check (i > 0)); insert into t values (0)");
    let error = Error::postgres("store", broken.await.unwrap_err());
    assert_eq!(error.to_string(), "store failed");
    let words =
        "new row for relation \"t\" violates check constraint \"t_i_check\" (SQLSTATE 23514)";
    let cause = error.source().unwrap();
    assert_eq!((cause.to_string().as_str(), cause.source().is_none()), (words, true));
    assert_eq!(format!("{error:#}"), format!("store failed: {words}"));
    let whole = error.as_postgres().and_then(|e| e.as_db_error()).unwrap();
    assert_eq!(whole.constraint(), Some("t_i_check"));
    assert!(error.is_invalid_data() && !error.is_connection());
}

fn server_error(code: &str, ends_session: bool) -> ServerError {
    let (message, code) = (String::new(), SqlState::from_code(code));
    ServerError { code, ends_session, message, table: None, column: None, constraint: None }
}

/// An error of tokio-postgres's with two causes of its own.
async fn lost() -> tokio_postgres::Error {
    let url = "host=/nowhere port=5433 user=ada";
    tokio_postgres::connect(url, tokio_postgres::NoTls).await.err().unwrap()
}

/// One error of each kind that has a public constructor.
async fn each() -> Vec<Error> {
    let unusable = Connector::from_text("host=localhost prot=5432").err().unwrap();
    let unreachable = |url| async move { Connector::from_text(url).unwrap().connect().await };
    let fault = Fault::Negative { what: "failed", value: -1 };
    let schema = "awa".to_owned();
    vec![
        Error::postgres("claim", lost().await),
        Error::unknown("commit", lost().await),
        unusable,
        unreachable("host=/nowhere user=ada").await.unwrap_err(),
        unreachable("host=/nowhere,/elsewhere user=ada").await.unwrap_err(),
        Error::overdue("wait for a free connection", Duration::from_secs(30)),
        Error::fault("count", fault),
        Error::panicked("prune", "oh"),
        UserError::UnknownSchema { schema }.into(),
        Error::refused("enqueue", Refusal::Conflict),
    ]
}

fn layers(error: &Error) -> Vec<String> {
    let mut layers = vec![error.to_string()];
    let mut cause = std::error::Error::source(error);
    while let Some(inner) = cause {
        layers.push(inner.to_string());
        cause = inner.source();
    }
    layers
}

/// No layer of an error chain repeats the text of another, as in "a: a: b".
#[tokio::test]
async fn a_chain_says_nothing_twice() {
    let mut most = 0;
    for error in each().await {
        let layers = layers(&error);
        for (at, layer) in layers.iter().enumerate() {
            let others = layers.iter().enumerate().filter(|(other, _)| *other != at);
            for (_, other) in others {
                assert!(!other.contains(layer.as_str()), "{layer:?} is in {other:?}");
            }
        }
        assert_eq!(format!("{error:#}"), layers.join(": "));
        most = most.max(layers.len());
    }
    assert!(most > 2, "a chain of two can hide what the third would tell");
}

/// The text of a single layer is a full sentence with the important facts.
#[tokio::test]
async fn a_layer_is_a_sentence_of_its_own() {
    let said: Vec<_> = each().await.iter().map(Error::to_string).collect();
    let expected = [
        "claim failed",
        "commit: the connection was lost before the server answered, so the change may or may not be stored",
        "the connection settings can't be used",
        "connect to /nowhere/.s.PGSQL.5432 failed",
        "connect to /nowhere/.s.PGSQL.5432, /elsewhere/.s.PGSQL.5432 failed",
        "wait for a free connection: timed out after 30s",
        "count failed and was rolled back",
        "prune panicked: oh",
        "schema \"awa\" has no Awa installation: run `awa migrate` for it, or call awa::migrate",
        "enqueue: deadlock or serialization conflict with another session",
    ];
    assert_eq!(said, expected);
}

/// Jobs of several callers are enqueued again only if nothing of them can be stored. A pooler that loses its
/// server in COMMIT sends an error with a SQLSTATE, too.
#[tokio::test]
async fn only_what_was_rolled_back_is_split() {
    let split: Vec<_> = each().await.into_iter().filter(Error::can_be_split).collect();
    let split: Vec<_> = split.iter().map(Error::to_string).collect();
    let known =
        "schema \"awa\" has no Awa installation: run `awa migrate` for it, or call awa::migrate";
    assert_eq!(split, [known, "enqueue: deadlock or serialization conflict with another session"]);
    let by_code = |code| {
        let server = server_error(code, code == "57P01");
        Error::postgres("enqueue", ClientError::of_server(server, "refused")).can_be_split()
    };
    let of_a_job = ["22003", "23514", "42501", "54000", "P0001", "JOB01", "57014"];
    let of_all = ["08P01", "08006", "25006", "40003", "53100", "57P01", "58000", "XX000"];
    assert_eq!((of_a_job.map(by_code), of_all.map(by_code)), ([true; 7], [false; 8]));
}

/// tokio-postgres's error stays reachable if there is one.
#[tokio::test]
async fn what_is_at_the_bottom_can_be_had() {
    let has = each().await.iter().filter(|e| e.as_postgres().is_some()).count();
    assert_eq!(has, 2, "claim and commit");
}

#[test]
fn a_commit_that_the_server_never_read_has_a_known_outcome() {
    let is_unknown = |(code, message): (&str, &str)| {
        let server = ServerError { message: message.to_owned(), ..server_error(code, true) };
        Error::of_commit(ClientError::of_server(server, "ended")).is_outcome_unknown()
    };
    let known = [("25P03", ""), ("57P05", ""), ("08P01", "query_wait_timeout")];
    let unknown = [("57P01", ""), ("25P04", ""), ("08P01", "query_timeout")];
    assert_eq!((known.map(is_unknown), unknown.map(is_unknown)), ([false; 3], [true; 3]));
}

#[test]
fn errors_that_end_a_connection_are_connection_errors() {
    let is_connection = |code| {
        let source = ClientError::of_server(server_error(code, true), "ended");
        Error::postgres("claim", source).is_connection()
    };
    let lost = ["08000", "08006", "08P01", "57P01", "57P05", "25P03", "25P04"];
    let others = ["57014", "25P02", "42501", "53100"];
    assert_eq!((lost.map(is_connection), others.map(is_connection)), ([true; 7], [false; 4]));
}
