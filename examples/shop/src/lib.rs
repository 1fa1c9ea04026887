//! A web shop: an order and its jobs are stored in one transaction, exports take long and can be watched and cancelled,
//! a job waits for each bank transfer, a checkout refunds what it cannot ship, and partners receive webhooks in order.

mod checkout;
mod jobs;
mod mail;
mod privacy;
mod refunds;
mod transfers;
mod views;
mod webhooks;

use std::time::Duration;

use awa::{Client, Health, Job, JobId};
use awa_sqlx::Sqlx;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, post};
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use sqlx::PgPool;

pub use jobs::{ChargeCard, Export, SendReceipt, worker};
pub use refunds::{ReviewRefund, Vote};
pub use transfers::CollectTransfer;
pub use views::RecordView;
pub use webhooks::Webhook;

/// All that requests and handlers share.
#[derive(Clone)]
pub struct Shop {
    /// For the shop's own tables.
    pub pool: PgPool,
    /// For its jobs, on the same pool.
    pub jobs: Client,
}

/// An order as a browser sends it. `request` is a number that the browser chose: if it sends the order again, because the
/// answer was lost, there is still one order.
#[derive(Serialize, Deserialize)]
pub struct Order {
    pub request: i64,
    pub email: String,
    pub cents: i64,
}

impl Shop {
    /// Connects, and creates the tables that are missing.
    pub async fn open(url: &str) -> anyhow::Result<Self> {
        awa::migrate(url, "awa").await?;
        let pool = PgPool::connect(url).await?;
        let jobs = Client::with_driver(awa_sqlx::driver(pool.clone()), "awa").await?;
        jobs.declare_queue("orders", 1).await?;
        jobs.declare_queue("exports", 1).await?;
        jobs.declare_queue("views", 1).await?;
        mail::declare(&jobs).await?;
        webhooks::declare(&jobs).await?;
        sqlx::raw_sql(include_str!("tables.sql")).execute(&pool).await?;
        Ok(Self { pool, jobs })
    }

    /// Stores an order with its jobs, once for each request.
    pub async fn order(&self, order: &Order) -> anyhow::Result<i64> {
        let mut transaction = self.pool.begin().await?;
        let insert = "insert into orders (request, email, cents) values ($1, $2, $3)
                      on conflict (request) do nothing returning id";
        let insert = sqlx::query_scalar(insert).bind(order.request).bind(&order.email);
        let new = insert.bind(order.cents).fetch_optional(&mut *transaction).await?;
        let Some(order) = new else {
            let find = sqlx::query_scalar("select id from orders where request = $1");
            return Ok(find.bind(order.request).fetch_one(&mut *transaction).await?);
        };
        let jobs = [Job::from(ChargeCard { order }), Job::from(SendReceipt { order })];
        self.jobs.enqueue_many(jobs).tx(Sqlx(&mut *transaction)).await?;
        transaction.commit().await?;
        Ok(order)
    }

    /// Tells a customer how far an export is.
    pub async fn progress(&self, export: JobId) -> anyhow::Result<String> {
        let Some(row) = self.jobs.load(export).await? else { return Ok("unknown".to_owned()) };
        let rows: Option<u64> = self.jobs.progress(export).await?;
        Ok(rows.map_or(row.state.to_string(), |rows| format!("{}, {rows} rows", row.state)))
    }
}

/// The shop's pages.
pub fn routes(shop: Shop) -> Router {
    Router::new()
        .route("/orders", post(order))
        .route("/exports/{customer}/{rows}", post(export))
        .route("/exports/job/{job}", get(progress).delete(cancel))
        .route("/views/{item}", post(view))
        .route("/transfers", post(transfers::start))
        .route("/transfers/{handle}", get(transfers::owed))
        .route("/payments/{token}", post(transfers::paid))
        .route("/refunds/{order}", post(refunds::start))
        .route("/refunds/{order}/votes", post(refunds::vote))
        .route("/customers/{email}/jobs", delete(privacy::erase))
        .with_state(shop)
}

/// The probes of Kubernetes. While the database is away, the shop is alive and not ready.
pub fn probes(worker: Health) -> Router {
    let answer = |is_well, worker: &Health| {
        let status = if is_well { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
        (status, worker.to_string())
    };
    Router::new()
        .route("/livez", get(move |State(w): State<Health>| async move { answer(w.is_live(), &w) }))
        .route(
            "/readyz",
            get(move |State(w): State<Health>| async move { answer(w.is_ready(), &w) }),
        )
        .with_state(worker)
}

/// Any error, as an answer of the server.
struct Problem(anyhow::Error);

impl<E: Into<anyhow::Error>> From<E> for Problem {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        (StatusCode::INTERNAL_SERVER_ERROR, format!("{:#}", self.0)).into_response()
    }
}

async fn order(State(shop): State<Shop>, Json(order): Json<Order>) -> Result<Json<i64>, Problem> {
    Ok(Json(shop.order(&order).await?))
}

async fn view(State(shop): State<Shop>, Path(item): Path<String>) -> Result<(), Problem> {
    shop.jobs.enqueue(RecordView { item }).await?;
    Ok(())
}

/// Begins an export. While one of the customer's runs or waits, that is the answer.
async fn export(
    State(shop): State<Shop>,
    Path((customer, rows)): Path<(String, u64)>,
) -> Result<Json<i64>, Problem> {
    Ok(Json(shop.jobs.enqueue(Export { customer, rows }).await?.0))
}

/// The state of an export, and how many rows it has so far.
async fn progress(State(shop): State<Shop>, Path(job): Path<i64>) -> Result<String, Problem> {
    Ok(shop.progress(JobId(job)).await?)
}

/// Cancels an export. Its handler has ten seconds to end by itself.
async fn cancel(State(shop): State<Shop>, Path(job): Path<i64>) -> Result<String, Problem> {
    shop.jobs.cancel(&[JobId(job)], Duration::from_secs(10)).await?;
    Ok(shop.progress(JobId(job)).await?)
}
