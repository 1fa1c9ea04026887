//! Tests of the shop: with a database of its own each, and handlers that run when the test says so.
#![allow(clippy::unwrap_used)]

#[path = "shop/checkout.rs"]
mod checkout;
#[path = "shop/refunds.rs"]
mod refunds;
#[path = "shop/webhooks.rs"]
mod webhooks;

use std::time::Duration;

use awa::testing::{self, Database};
use awa::{
    CancelOutcome, Client, Job, JobId, JobState, NewSchedule, Rate, Selection, SignalOutcome,
};
use awa_devpg::Server;
use shop::{ChargeCard, CollectTransfer, Export, Order, RecordView, SendReceipt, Shop, worker};
use sqlx::postgres::{PgConnectOptions, PgPoolOptions};

async fn open() -> (Database, Shop) {
    let database = Database::new(&Server::shared().unwrap().uri()).await.unwrap();
    let shop = Shop::open(database.url()).await.unwrap();
    // Otherwise a test that runs at 02:30 would see one more job. A worker replaces the definition, but keeps the pause.
    let nightly = NewSchedule::new("@daily", "UTC", Job::new("report", &()));
    shop.jobs.set_schedule("nightly", nightly).await.unwrap();
    shop.jobs.pause_schedule("nightly", "tests").await.unwrap();
    (database, shop)
}

fn order(request: i64, cents: i64) -> Order {
    Order { request, email: "ada@example.org".to_owned(), cents }
}

#[tokio::test]
async fn an_order_has_its_jobs_once() {
    let (_database, shop) = open().await;
    let id = shop.order(&order(7, 1000)).await.unwrap();
    assert_eq!(shop.order(&order(7, 1000)).await.unwrap(), id, "sent twice");
    let charges: Vec<ChargeCard> = testing::enqueued(&shop.jobs).await.unwrap();
    assert_eq!(charges, [ChargeCard { order: id }]);
    let receipts: Vec<SendReceipt> = testing::enqueued(&shop.jobs).await.unwrap();
    assert_eq!(receipts, [SendReceipt { order: id }]);

    let ended = testing::drain(worker(&shop)).await.unwrap();
    let states: Vec<_> = ended.iter().map(|job| (job.kind.as_str(), job.state)).collect();
    let done = JobState::Completed;
    assert_eq!(states, [("charge_card", done), ("send_receipt", done)]);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn receipts_and_exports_share_the_mail_quota() {
    let (_database, shop) = open().await;
    shop.jobs.set_rate("mail", Rate::per_hour(1)).await.unwrap();
    shop.order(&order(1, 1000)).await.unwrap();
    testing::drain(worker(&shop)).await.unwrap();

    shop.jobs.enqueue(Export { customer: "ada".to_owned(), rows: 1 }).await.unwrap();
    assert_eq!(testing::drain(worker(&shop)).await.unwrap()[0].state, JobState::Scheduled);
    testing::advance(&shop.jobs, Duration::from_secs(3_600)).await.unwrap();
    assert_eq!(testing::drain(worker(&shop)).await.unwrap()[0].state, JobState::Completed);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_order_without_a_price_is_not_tried_again() {
    let (_database, shop) = open().await;
    shop.order(&order(1, 0)).await.unwrap();
    let ended = testing::drain(worker(&shop)).await.unwrap();
    assert_eq!(ended[0].state, JobState::Failed);
    assert!(ended[0].payload.as_ref().unwrap().contains("there is nothing to pay"));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_unknown_item_fails_only_its_own_view() {
    let (_database, shop) = open().await;
    sqlx::query("insert into stock values ('kettle', 100, 1)").execute(&shop.pool).await.unwrap();
    let views = ["kettle", "unicorn", "kettle"].map(|item| RecordView { item: item.into() });
    let jobs = shop.jobs.enqueue_many(views).await.unwrap();
    let running = worker(&shop).start().await.unwrap();
    running.watch().wait_for(|stats| stats.completed + stats.failed == 3).await.unwrap();
    running.shutdown(Duration::from_secs(8)).await.unwrap();
    assert_eq!(shop.jobs.load(jobs[1]).await.unwrap().unwrap().state, JobState::Failed);
    let count = sqlx::query_scalar("select count(*) from views");
    let stored: i64 = count.fetch_one(&shop.pool).await.unwrap();
    assert_eq!(stored, 2);
}

/// While an export runs, the customer sees its rows, and cancels it.
#[tokio::test]
#[ignore = "slow tier"]
async fn an_export_can_be_watched_and_cancelled() {
    let (_database, shop) = open().await;
    let endless = Export { customer: "ada".to_owned(), rows: u64::MAX };
    let job = shop.jobs.enqueue(endless).await.unwrap();
    let watched = async {
        while !shop.progress(job).await.unwrap().contains("running, ") {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
        shop.jobs.cancel(&[job], Duration::from_secs(60)).await.unwrap()
    };
    let (ended, told) = tokio::join!(testing::drain(worker(&shop)), watched);
    assert_eq!(told[&job], CancelOutcome::Stopped);
    assert_eq!(ended.unwrap()[0].state, JobState::Cancelled);
    assert!(shop.progress(job).await.unwrap().starts_with("cancelled, "));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_export_goes_on_where_it_stopped() {
    let (_database, shop) = open().await;
    let export = || Export { customer: "ada".to_owned(), rows: 100 };
    let job = shop.jobs.enqueue(export()).await.unwrap();
    assert_eq!(shop.jobs.enqueue(export()).await.unwrap(), job, "one at a time for a customer");
    let ended = testing::drain(worker(&shop)).await.unwrap();
    assert_eq!((ended[0].job, ended[0].state), (job, JobState::Completed));
    let count = sqlx::query_scalar("select count(*) from exported");
    let lines: i64 = count.fetch_one(&shop.pool).await.unwrap();
    assert_eq!(lines, 100);
    let again: JobId = shop.jobs.enqueue(export()).await.unwrap();
    assert_ne!(again, job, "it has ended");
}

/// Awa borrows the shop's connections, so a producer needs none of its own.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_producer_opens_no_connection_outside_the_pool() {
    let (database, _) = open().await;
    // Only this pool has the name; a connection that copied its options would have it too.
    let options: PgConnectOptions = database.url().parse().unwrap();
    let pool = PgPoolOptions::new().max_connections(1);
    let pool = pool.connect_with(options.application_name("producer")).await.unwrap();
    let jobs = Client::with_driver(awa_sqlx::driver(pool.clone()), "awa").await.unwrap();
    let shop = Shop { pool, jobs };

    shop.order(&order(1, 1000)).await.unwrap();
    let export = shop.jobs.enqueue(Export { customer: "ada".to_owned(), rows: 1 }).await.unwrap();
    shop.jobs.flush_notifications().await;
    assert_eq!(shop.progress(export).await.unwrap(), "available");
    assert_eq!(shop.jobs.counts("orders").await.unwrap().available, 2);

    let newer = "select count(*) from pg_stat_activity
                 where datname = current_database() and backend_type = 'client backend'
                   and (application_name = 'producer' or backend_start >=
                     (select backend_start from pg_stat_activity where pid = pg_backend_pid()))";
    let sessions: i64 = sqlx::query_scalar(newer).fetch_one(&shop.pool).await.unwrap();
    assert_eq!(sessions, 1);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_transfer_is_awaited_for_three_days() {
    let (_database, shop) = open().await;
    let invoice = || CollectTransfer { email: "ada@example.org".to_owned(), cents: 1000 };
    let paid = shop.jobs.track(invoice()).await.unwrap();
    let unpaid = shop.jobs.track(invoice()).await.unwrap();
    testing::drain(worker(&shop)).await.unwrap();
    assert_eq!(shop.jobs.counts("orders").await.unwrap().waiting_external, 2);

    let token = shop.jobs.workflow(paid.id()).await.unwrap().awaited.unwrap().handle.unwrap();
    assert_eq!(shop.jobs.signal(&token.to_string(), &900).await.unwrap(), SignalOutcome::Accepted);
    testing::drain(worker(&shop)).await.unwrap();
    assert_eq!(paid.status().await.unwrap().value::<i64>().unwrap(), 100);

    testing::advance(&shop.jobs, Duration::from_secs(4 * 86_400)).await.unwrap();
    testing::drain(worker(&shop)).await.unwrap();
    assert_eq!(unpaid.status().await.unwrap().error().unwrap(), "not paid within three days");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn erasing_a_customers_jobs_leaves_those_of_others() {
    let (_database, shop) = open().await;
    for email in ["ada@example.org", "bob@example.org"] {
        shop.jobs.enqueue(Export { customer: email.to_owned(), rows: 1 }).await.unwrap();
        shop.jobs.track(CollectTransfer { email: email.to_owned(), cents: 1000 }).await.unwrap();
    }
    testing::drain(worker(&shop)).await.unwrap();
    shop.erase_jobs_of("ada@example.org").await.unwrap();
    let count = async |text| shop.jobs.jobs(Selection::all().contains(text)).count().await.unwrap();
    assert_eq!((count("ada@").await, count("bob@").await), (0, 2));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_nightly_report_runs() {
    let (_database, shop) = open().await;
    testing::drain(worker(&shop)).await.unwrap();
    shop.jobs.resume_schedule("nightly").await.unwrap();
    testing::advance(&shop.jobs, Duration::from_secs(26 * 3_600)).await.unwrap();
    let ended = testing::drain(worker(&shop)).await.unwrap();
    assert_eq!((ended[0].kind.as_str(), ended[0].state), ("report", JobState::Completed));
}
