//! Routes from a contender to the server: direct, through PgBouncer, or through a delaying proxy.

mod delay;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use awa::tokio_postgres::{Config, config::Host};
use awa_devpg::{PgBouncer, Server};
use tokio::sync::Mutex;

use crate::lab::{connect, with_database};
use delay::{DelayProxy, Traffic};

/// PgBouncer's default number of server connections per database.
const POOL_SIZE: u32 = 20;
/// Queries whose median gives a round-trip time.
const PINGS: usize = 41;
/// The delay at which a proxy's own overhead is measured.
const CALIBRATION: Duration = Duration::from_millis(1);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Route {
    /// The server's Unix socket.
    Direct,
    /// PgBouncer in transaction mode.
    Pooled,
    /// A TCP proxy that adds this round-trip time.
    Delayed(Duration),
    /// That proxy in front of PgBouncer, which is beside the server.
    DistantPooler(Duration),
}

/// An open route to one database. Dropping it closes the pooler's server connections.
pub struct Link {
    pub url: String,
    /// The round-trip time that the proxy added when the link was opened.
    pub added: Option<Duration>,
    /// The traffic of all links with the same delay.
    pub traffic: Option<Traffic>,
    pooler: Option<PgBouncer>,
    _pooler_proxy: Option<DelayProxy>,
}

impl Link {
    /// Whether the link leads through a pooler that supports prepared statements.
    pub fn tracks_statements(&self) -> bool {
        let version = self.pooler.as_ref().and_then(|_| PgBouncer::installed_version());
        version.as_deref().is_some_and(is_at_least_1_24)
    }
}

/// Whether this version of PgBouncer tracks prepared statements by default.
pub fn is_at_least_1_24(version: &str) -> bool {
    let numbers = version.split('.').map_while(|number| number.parse::<u32>().ok());
    numbers.ge([1, 24])
}

/// Opens links. Each delay has one proxy, so that all contenders share its calibration.
#[derive(Default)]
pub struct Routes {
    proxies: Mutex<BTreeMap<Duration, DelayProxy>>,
}

impl Routes {
    pub async fn open(&self, server: &Server, database: &str, route: Route) -> Result<Link> {
        let mut traffic = None;
        let mut pooler_proxy = None;
        let (url, added, pooler) = match route {
            Route::Direct => (server.url().to_owned(), None, None),
            Route::Pooled => {
                let pooler = PgBouncer::start(server, POOL_SIZE)?;
                (pooler.url(), None, Some(pooler))
            }
            Route::DistantPooler(delay) => {
                let pooler = PgBouncer::start(server, POOL_SIZE)?;
                let url = url_of(pooler_proxy.insert(calibrated(&pooler.url(), delay).await?));
                let added = added(&pooler.url(), &url).await?;
                (url, Some(added), Some(pooler))
            }
            Route::Delayed(delay) => {
                let mut proxies = self.proxies.lock().await;
                let proxy = match proxies.entry(delay) {
                    Entry::Occupied(proxy) => proxy.into_mut(),
                    Entry::Vacant(entry) => entry.insert(calibrated(server.url(), delay).await?),
                };
                traffic = Some(proxy.traffic());
                let url = url_of(proxy);
                let added = added(server.url(), &url).await?;
                (url, Some(added), None)
            }
        };
        Ok(Link {
            url: with_database(&url, database)?,
            added,
            traffic,
            pooler,
            _pooler_proxy: pooler_proxy,
        })
    }
}

/// Starts a proxy that adds `delay` in total, including its forwarding and its timer's lateness.
async fn calibrated(direct: &str, delay: Duration) -> Result<DelayProxy> {
    let socket = socket(direct)?;
    let trial = DelayProxy::start(socket.clone(), CALIBRATION).await?;
    let overhead = added(direct, &url_of(&trial)).await?.saturating_sub(CALIBRATION);
    // Scheduling noise on a busy machine must not cancel the delay. Samples record the real one.
    DelayProxy::start(socket, delay - overhead.min(delay / 4)).await
}

fn url_of(proxy: &DelayProxy) -> String {
    let address = proxy.address();
    format!("host={} port={} user=postgres dbname=postgres", address.ip(), address.port())
}

/// The Unix socket that `url` leads to.
pub fn socket(url: &str) -> Result<PathBuf> {
    let config: Config = url.parse()?;
    let ([Host::Unix(directory)], [port]) = (config.get_hosts(), config.get_ports()) else {
        bail!("the server is not on a Unix socket");
    };
    Ok(directory.join(format!(".s.PGSQL.{port}")))
}

/// How much longer a round trip to `url` takes than a direct one.
async fn added(direct: &str, url: &str) -> Result<Duration> {
    Ok(round_trip(url).await?.saturating_sub(round_trip(direct).await?))
}

/// The median time of an empty query.
async fn round_trip(url: &str) -> Result<Duration> {
    let sql = connect(url).await?;
    let pinging = tokio::spawn(async move {
        let mut times = Vec::new();
        for _ in 0..PINGS {
            let sent = Instant::now();
            sql.batch_execute("").await?;
            times.push(sent.elapsed());
        }
        times.sort();
        Ok(times[PINGS / 2])
    });
    pinging.await?
}
