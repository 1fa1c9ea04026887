//! Schedules that are set in the caller's transaction.

use awa::tokio_postgres::IsolationLevel;
use awa::{Client, NewSchedule, testing};

use super::status;
use crate::common::{Bench, job};

fn schedule(expression: &str) -> NewSchedule {
    NewSchedule::new(expression, "UTC", job(1).key("a"))
}

#[tokio::test]
async fn a_schedule_commits_and_rolls_back_with_its_transaction() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let mut postgres = awa::connect(&bench.url).await.unwrap();

    let transaction = postgres.transaction().await.unwrap();
    client.set_schedule("s", schedule("@daily")).tx(&transaction).await.unwrap();
    transaction.rollback().await.unwrap();
    assert_eq!(client.schedules().await.unwrap(), []);

    let transaction = postgres.transaction().await.unwrap();
    transaction.batch_execute("set local search_path = mine").await.unwrap();
    client.set_schedule("s", schedule("@daily")).tx(&transaction).await.unwrap();
    let next_at = client.set_schedule("s", schedule("@yearly")).tx(&transaction).await.unwrap();
    let invalid = client.set_schedule("s", schedule("never")).tx(&transaction).await.unwrap_err();
    assert!(invalid.as_user_error().is_some(), "{invalid}");
    let path = transaction.query_one("show search_path", &[]).await.unwrap();
    assert_eq!(path.get::<_, &str>(0), "mine");
    assert_eq!(client.schedules().await.unwrap(), []);
    transaction.commit().await.unwrap();
    let stored = status(&bench, "s").await;
    assert_eq!(stored.schedule.expression, "@yearly");
    assert_eq!(stored.next_at(), Some(next_at));

    let strict = postgres.build_transaction().isolation_level(IsolationLevel::RepeatableRead);
    let strict = strict.start().await.unwrap();
    let rejected = client.set_schedule("s", schedule("@daily")).tx(&strict).await.unwrap_err();
    assert!(rejected.as_isolation().is_some(), "{rejected}");
}

#[tokio::test]
async fn a_schedule_joins_a_transaction_in_memory() {
    let database = testing::driver(testing::World::default());
    let client = Client::with_driver(database.clone(), "awa").await.unwrap();
    client.declare_queue("q", 1).await.unwrap();
    let mut transaction = database.transaction().await;
    client.set_schedule("s", schedule("@daily")).tx(&mut transaction).await.unwrap();
    assert_eq!(client.schedules().await.unwrap(), []);
    transaction.commit().unwrap();
    assert_eq!(client.schedules().await.unwrap().len(), 1);
}
