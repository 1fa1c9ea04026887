//! The checkout: a purchase is never both refunded and shipped.

use std::time::Duration;

use awa::testing::{self, Database};
use awa::{Effect, JobId, Selection, Tracked};
use shop::{Shop, worker};

const ADDRESS: &str = "12 St James's Square";
const HOUR: Duration = Duration::from_secs(3_600);

/// One purchase of an item that costs 500 cents and has the given stock.
struct Purchase {
    shop: Shop,
    id: i64,
    checkout: Tracked,
}

impl Purchase {
    async fn new(shop: &Shop, item: &str, units: i64, address: &str) -> Self {
        let insert = sqlx::query("insert into stock values ($1, 500, $2)").bind(item).bind(units);
        insert.execute(&shop.pool).await.unwrap();
        let (id, checkout) = shop.buy(item, address).await.unwrap();
        Self { shop: shop.clone(), id, checkout }
    }

    async fn start(units: i64, address: &str) -> (Database, Self) {
        let (database, shop) = super::open().await;
        (database, Self::new(&shop, "loom", units, address).await)
    }

    async fn sql(&self, statement: &'static str) {
        sqlx::raw_sql(statement).execute(&self.shop.pool).await.unwrap();
    }

    async fn fix_address(&self) {
        self.sql("update purchases set address = 'Ockham Park'").await;
    }

    async fn shipment(&self) -> JobId {
        self.shop.jobs.tree(self.checkout.id()).await.unwrap()[0].id
    }

    /// Runs the due jobs, and describes the shop's tables.
    async fn drain(&self) -> String {
        testing::drain(worker(&self.shop)).await.unwrap();
        self.describe().await
    }

    async fn describe(&self) -> String {
        let describe = "select format('%s, %s parcel, payments %s, stock %s', state, (parcel is not null)::int,
                          array(select cents from payments where purchase = p.id order by 1 desc), units)
                        from purchases p join stock using (item) where id = $1";
        sqlx::query_scalar(describe).bind(self.id).fetch_one(&self.shop.pool).await.unwrap()
    }

    async fn parcel(&self) -> i64 {
        self.checkout.status().await.unwrap().value().unwrap()
    }

    async fn error(&self) -> String {
        self.checkout.status().await.unwrap().error().unwrap()
    }
}

const SHIPPED: &str = "shipped, 1 parcel, payments {500}, stock 2";
const REFUNDED: &str = "refunded, 0 parcel, payments {500,-500}, stock 3";
const CHARGED: &str = "charged, 0 parcel, payments {500}, stock 2";

#[tokio::test]
async fn a_purchase_is_charged_and_shipped() {
    let (_database, purchase) = Purchase::start(3, ADDRESS).await;
    assert_eq!(purchase.drain().await, SHIPPED);
    assert_eq!(purchase.parcel().await, 1);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_purchase_without_stock_is_not_charged_until_it_is_retried() {
    let (_database, purchase) = Purchase::start(0, ADDRESS).await;
    assert_eq!(purchase.drain().await, "new, 0 parcel, payments {}, stock 0");
    assert_eq!(purchase.error().await, "out of stock");
    purchase.sql("update stock set units = 3").await;
    purchase.shop.jobs.retry(purchase.checkout.id()).await.unwrap();
    assert_eq!(purchase.drain().await, SHIPPED);
}

#[tokio::test]
#[ignore = "large"]
async fn no_retry_ships_a_refunded_purchase() {
    let (_database, purchase) = Purchase::start(3, "").await;
    assert_eq!(purchase.drain().await, REFUNDED);
    assert!(purchase.error().await.contains("no address"));
    purchase.fix_address().await;
    let (jobs, checkout) = (&purchase.shop.jobs, purchase.checkout.id());
    let shipment = purchase.shipment().await;

    assert_eq!(jobs.retry(checkout).await.unwrap().retried, [checkout]);
    assert_eq!(purchase.drain().await, REFUNDED);
    let report = jobs.jobs(Selection::ids([checkout])).retry_downstream().await.unwrap();
    assert_eq!((report.changed(), report.count(Effect::Revived)), (1, 0));
    assert_eq!(purchase.drain().await, REFUNDED);
    assert_eq!(jobs.retry(shipment).await.unwrap().retried, [shipment]);
    assert_eq!(purchase.drain().await, REFUNDED);
    let report = jobs.jobs(Selection::ids([shipment])).retry_downstream().await.unwrap();
    assert_eq!(report.changed(), 1);
    assert_eq!(purchase.drain().await, REFUNDED);
    for step in ["refund", "ship", "charge"] {
        jobs.retry_from_step(checkout, step).await.unwrap();
        assert_eq!(purchase.drain().await, REFUNDED, "from {step}");
    }
    jobs.retry_fresh(checkout).await.unwrap();
    assert_eq!(purchase.drain().await, REFUNDED);
    assert!(purchase.error().await.contains("was refunded"));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_shipment_that_is_retried_before_the_refund_commits_prevents_it() {
    let (_database, purchase) = Purchase::start(3, "").await;
    purchase.sql("alter table payments add constraint no_refunds check (cents > 0)").await;
    assert_eq!(purchase.drain().await, CHARGED);
    purchase.fix_address().await;
    purchase.shop.jobs.retry(purchase.shipment().await).await.unwrap();
    assert_eq!(purchase.drain().await, SHIPPED);

    purchase.sql("alter table payments drop constraint no_refunds").await;
    testing::advance(&purchase.shop.jobs, HOUR).await.unwrap();
    assert_eq!(purchase.drain().await, SHIPPED);
    assert_eq!(purchase.parcel().await, 1);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_downstream_retry_resumes_a_cancelled_checkout() {
    let (_database, purchase) = Purchase::start(3, ADDRESS).await;
    let (jobs, checkout) = (&purchase.shop.jobs, purchase.checkout.id());
    purchase.sql("alter table purchases add constraint no_parcels check (parcel is null)").await;
    assert_eq!(purchase.drain().await, CHARGED);
    jobs.cancel(&[checkout], Duration::ZERO).await.unwrap();
    assert_eq!(purchase.drain().await, CHARGED);

    purchase.sql("alter table purchases drop constraint no_parcels").await;
    jobs.jobs(Selection::ids([checkout])).retry_downstream().await.unwrap();
    testing::advance(jobs, HOUR).await.unwrap();
    assert_eq!(purchase.drain().await, SHIPPED);
    assert!(purchase.parcel().await > 0);
}

#[tokio::test]
#[ignore = "large"]
async fn interrupted_and_repeated_handlers_write_once() {
    let (_database, shop) = super::open().await;
    let mut pairs = Vec::new();
    for pair in 0..4 {
        let good = Purchase::new(&shop, &format!("good {pair}"), 3, ADDRESS).await;
        pairs.push((good, Purchase::new(&shop, &format!("bad {pair}"), 3, "").await));
    }
    // Each job is disturbed differently.
    testing::drain(testing::disturb(worker(&shop), 1)).await.unwrap();
    for (good, bad) in pairs {
        assert_eq!([good.describe().await, bad.describe().await], [SHIPPED, REFUNDED]);
        assert!(good.parcel().await > 0 && bad.error().await.contains("no address"));
    }
}
