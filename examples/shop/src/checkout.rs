//! A checkout with compensation: it reserves stock, charges and ships, and refunds a purchase that cannot be shipped.
//!
//! Each step commits together with its writes, so crashes and retries never repeat it. An operator can still retry a
//! failed shipment by its id, or make the checkout forget its steps. So every write also checks the purchase's state,
//! which goes from `new` through `reserved` and `charged` to either `shipped` or `refunded`.
//!
//! Cancelling a checkout refunds nothing. `awa retry ID` resumes it.

use std::ops::ControlFlow::{Break, Continue};

use awa::workflow::Tried;
use awa::{Attempt, Failure, JobArgs, State, Tracked};
use awa_sqlx::Sqlx;
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;

use crate::Shop;

/// Completes a purchase. Its result is the parcel's number.
#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "checkout", queue = "orders", output = i64)]
pub(crate) struct Checkout {
    purchase: i64,
}

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "ship", queue = "orders", output = i64)]
pub(crate) struct Ship {
    purchase: i64,
}

impl Shop {
    /// Stores the purchase of one unit together with its checkout, and returns both.
    pub async fn buy(&self, item: &str, address: &str) -> anyhow::Result<(i64, Tracked)> {
        let mut transaction = self.pool.begin().await?;
        let insert = "insert into purchases (item, address, cents)
                      select item, $2, cents from stock where item = $1 returning id";
        let insert = sqlx::query_scalar(insert).bind(item).bind(address);
        let purchase = insert.fetch_one(&mut *transaction).await?;
        let checkout = self.jobs.track(Checkout { purchase }).tx(Sqlx(&mut *transaction)).await?;
        transaction.commit().await?;
        Ok((purchase, checkout))
    }
}

const TAKE: &str = "update stock s set units = units - 1 from purchases p
                    where p.id = $1 and s.item = p.item and s.units > 0";
const RELEASE: &str =
    "update stock s set units = units + 1 from purchases p where p.id = $1 and s.item = p.item";
const CHARGE: &str = "insert into payments select id, cents from purchases where id = $1";
const REFUND: &str = "insert into payments select id, -cents from purchases where id = $1";

pub(crate) async fn checkout(
    State(shop): State<Shop>,
    attempt: Attempt,
    Checkout { purchase }: Checkout,
) -> Result<i64, Failure> {
    if let Continue(mut step) = attempt.begin_step::<(), _>("reserve", Sqlx(&shop.pool)).await? {
        if advance(&mut step, purchase, "new", "reserved").await?
            && !write(&mut step, purchase, TAKE).await?
        {
            return Err(Failure::permanent("out of stock"));
        }
        step.commit(()).await?;
    }
    if let Continue(mut step) = attempt.begin_step::<(), _>("charge", Sqlx(&shop.pool)).await? {
        if advance(&mut step, purchase, "reserved", "charged").await? {
            write(&mut step, purchase, CHARGE).await?;
        }
        step.commit(()).await?;
    }
    let error = match attempt.spawn("ship", Ship { purchase }).await?.try_result().await? {
        Tried::Done(parcel) => return Ok(parcel),
        Tried::Failed(error) => error.into(),
        // The refund checks whether the purchase has shipped, so an unknown outcome is safe too.
        Tried::Unknown(error) => error.into(),
        _ => return Err(Failure::unsupported("a new kind of outcome")),
    };
    let parcel: Option<i64> = match attempt.begin_step("refund", Sqlx(&shop.pool)).await? {
        Break(parcel) => parcel,
        Continue(mut step) => {
            if advance(&mut step, purchase, "charged", "refunded").await? {
                write(&mut step, purchase, REFUND).await?;
                write(&mut step, purchase, RELEASE).await?;
            }
            // A manual retry may have shipped the purchase since its shipment failed.
            let find = sqlx::query_scalar("select parcel from purchases where id = $1");
            let parcel = find.bind(purchase).fetch_one(&mut *step).await?;
            step.commit(parcel).await?
        }
    };
    parcel.ok_or(error)
}

/// Idempotent, so it needs no step: a purchase keeps its first parcel.
pub(crate) async fn ship(State(shop): State<Shop>, ship: Ship) -> Result<i64, Failure> {
    let find = sqlx::query_scalar("select address from purchases where id = $1");
    let address: String = find.bind(ship.purchase).fetch_one(&shop.pool).await?;
    if address.is_empty() {
        return Err(Failure::permanent("the purchase has no address"));
    }
    let update =
        "update purchases set state = 'shipped', parcel = coalesce(parcel, nextval('parcels'))
                  where id = $1 and state in ('charged', 'shipped') returning parcel";
    let parcel = sqlx::query_scalar(update).bind(ship.purchase).fetch_optional(&shop.pool).await?;
    parcel.ok_or_else(|| Failure::permanent("the purchase was refunded"))
}

/// Changes a purchase's state and locks its row. Returns `false` if its state is not `from`.
async fn advance(
    sql: &mut PgConnection,
    purchase: i64,
    from: &str,
    to: &str,
) -> sqlx::Result<bool> {
    let update = sqlx::query("update purchases set state = $3 where id = $1 and state = $2");
    Ok(update.bind(purchase).bind(from).bind(to).execute(sql).await?.rows_affected() > 0)
}

/// Returns whether the statement wrote a row.
async fn write(
    sql: &mut PgConnection,
    purchase: i64,
    statement: &'static str,
) -> sqlx::Result<bool> {
    Ok(sqlx::query(statement).bind(purchase).execute(sql).await?.rows_affected() > 0)
}
