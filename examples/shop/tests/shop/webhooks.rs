//! The webhook sender, against a mock on loopback.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::testing;
use axum::Router;
use axum::http::StatusCode;
use axum::routing::post;
use shop::{Shop, Webhook, worker};
use tokio::net::TcpListener;

/// Records each body. A body such as `a1=429` gets that status once, and any other request 200.
struct Mock {
    url: String,
    received: Arc<Mutex<Vec<String>>>,
}

impl Mock {
    async fn start() -> Self {
        let received = Arc::new(Mutex::new(Vec::<String>::new()));
        let log = Arc::clone(&received);
        let respond = move |body: String| async move {
            let mut log = log.lock().unwrap();
            let status = body.split_once('=').filter(|_| !log.contains(&body));
            let status = status.map_or(StatusCode::OK, |(_, status)| status.parse().unwrap());
            log.push(body);
            (status, [("retry-after", "3000")])
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let routes = Router::new().route("/{endpoint}", post(respond));
        tokio::spawn(async move { axum::serve(listener, routes).await });
        Self { url, received }
    }

    /// The first letter of an event names its endpoint.
    async fn enqueue(&self, shop: &Shop, tenant: &str, events: &str) {
        for event in events.split(' ') {
            let endpoint = format!("{}/{}", self.url, &event[..1]);
            let webhook = Webhook { tenant: tenant.into(), endpoint, body: event.into() };
            shop.jobs.enqueue(webhook).await.unwrap();
        }
    }

    /// Sends what may be sent after `seconds`, and returns all bodies so far.
    async fn after(&self, shop: &Shop, seconds: u64) -> String {
        testing::advance(&shop.jobs, Duration::from_secs(seconds)).await.unwrap();
        testing::drain(worker(shop)).await.unwrap();
        self.received.lock().unwrap().join(" ")
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn partners_take_turns_and_each_endpoint_keeps_its_order() {
    let ((_database, shop), mock) = (super::open().await, Mock::start().await);
    mock.enqueue(&shop, "acme", "a1=503 a2=400 a3 b1 b2").await;
    mock.enqueue(&shop, "globex", "g1").await;
    assert!(mock.after(&shop, 0).await.starts_with("a1=503 g1 b1 "));
    let all = mock.after(&shop, 60).await;
    let of = |endpoint| Vec::from_iter(all.split(' ').filter(|body| body.starts_with(endpoint)));
    assert_eq!(of('a'), ["a1=503", "a1=503", "a2=400"]);
    assert_eq!(of('b'), ["b1", "b2"]);
    assert_eq!(shop.jobs.counts("webhooks").await.unwrap().failed, 1);

    let halted = shop.jobs.halted_keys("webhooks", 10).await.unwrap();
    shop.jobs.retry(halted[0].halt.failed_job().unwrap()).await.unwrap();
    assert!(mock.after(&shop, 0).await.ends_with(" a2=400 a3"));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_429_pauses_only_its_partner() {
    let ((_database, shop), mock) = (super::open().await, Mock::start().await);
    mock.enqueue(&shop, "acme", "a1=429 a2 b1").await;
    mock.enqueue(&shop, "globex", "g1 g2").await;
    assert_eq!(mock.after(&shop, 0).await, "a1=429 g1 g2");
    assert_eq!(mock.after(&shop, 2_000).await, "a1=429 g1 g2");
    assert_eq!(mock.after(&shop, 1_001).await, "a1=429 g1 g2 b1 a1=429 a2");
}
