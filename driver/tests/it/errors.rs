//! Tests the text of errors from the server.

use std::error::Error as _;

use awa_devpg::Server;
use awa_driver::{Connector, Error};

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
