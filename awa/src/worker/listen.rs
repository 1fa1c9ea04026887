//! Listens for notifications of new jobs, so that a sleeping worker need not wait for its next
//! poll; and of requests to cancel jobs that it runs.

use std::sync::Arc;

use awa_driver::core::ops::{SCHEDULES_LANE, WAKE_UP_LANE};
use awa_driver::core::runtime::listening::{self, ListeningAction};
use awa_driver::core::{LaneId, QueueName, Span};
use awa_driver::listen::{Notification, Notified, subscribe_directly};
use awa_driver::{Error, Subscription};
use tokio::sync::mpsc::Sender;

use crate::attempt::cancels::Cancels;
use crate::client::Client;
use crate::clock::HostClock;
use crate::worker::connections::Bypass;
use crate::workflow::wake_ups::WakeUps;

/// Pause before listening is tried again.
const RETRY: std::time::Duration = std::time::Duration::from_secs(5);
/// The same while the server is at a connection limit, so that required connections get there first.
const RETRY_AT_LIMIT: std::time::Duration = std::time::Duration::from_secs(30);

/// The least time between two polls for skipped notifications. Every role of the database can claim that there were some.
const UNANNOUNCED_EVERY: Span = Span::from_ms(25);

/// Lanes that may have new jobs.
#[derive(Debug)]
pub(crate) enum Woken {
    /// Only these lanes.
    Lanes(Vec<LaneId>),
    /// These lanes, whose next jobs may get no notification.
    Throttled(Vec<LaneId>),
    /// Any lane, now and in the next moments, because SQL producers have skipped notifications.
    Unannounced,
    /// Any lane.
    All,
    /// Any lane, because a queue was resumed.
    Resumed,
    /// These lanes, and again and again for a while, in which no notification comes.
    Often(Vec<LaneId>, Span),
}

pub(crate) async fn listen(
    client: Client,
    queues: Vec<QueueName>,
    at: Bypass,
    wakes: Sender<Woken>,
    (cancels, wake_ups): (Cancels, Arc<WakeUps>),
) {
    let is_own = |lanes: &[LaneId]| {
        let mut known = queues.iter().filter_map(|queue| client.known_lanes(queue));
        known.any(|own| own.iter().any(|own| lanes.contains(&own.lane)))
    };
    let connector = at.direct.as_ref().or_else(|| client.driver().connector());
    let room_requested = async || match connector {
        // A direct connection takes no room from a pool behind a pooler.
        Some(direct) if at.direct.is_some() => direct.room_requested().await,
        Some(connector) => tokio::select! {
            biased;
            () = connector.room_requested() => {}
            () = client.supply().room_requested.notified() => {}
        },
        None => client.supply().room_requested.notified().await,
    };
    let subscribe = async || match &at.direct {
        Some(direct) => {
            let (main, answer_within) = (&**client.driver(), client.options().answer_within);
            subscribe_directly(direct, main, client.sql(), answer_within, client.seed()).await
        }
        None => at.driver.listen(client.sql()).await,
    };
    let (mut has_warned, mut has_listened) = (false, false);
    loop {
        let subscribed = subscribe().await;
        has_listened |= matches!(subscribed, Ok(Some(_)));
        // `None`: the connection was given up for a required one.
        let error = match subscribed {
            // The proxy has passed its test before, and a switchover can make it fail once.
            Ok(None) if has_listened && at.direct.is_some() => {
                Some(Error::overdue("test LISTEN", client.options().answer_within))
            }
            Ok(None) => break,
            Ok(Some(listener)) => tokio::select! {
                biased;
                () = room_requested() => None,
                // An idle listener would stay on the old server, and notifications now come from another.
                () = client.found_read_only().notified() => {
                    tokio::time::sleep(RETRY).await;
                    continue;
                }
                ended = forward(&client, listener, is_own, &wakes, (&cancels, &wake_ups)) => match ended {
                    Ok(()) => return,
                    Err(error) => Some(error),
                },
            },
            Err(error) => Some(error),
        };
        if let Some(error) = error.filter(|error| !error.is_connection_limit()) {
            client.log_failed("listening for new jobs", &error);
            tokio::time::sleep(RETRY).await;
            continue;
        }
        if !std::mem::replace(&mut has_warned, true) {
            tracing::warn!(
                "a connection limit leaves no connection for LISTEN: new jobs are found by polling until one is free"
            );
        }
        tokio::time::sleep(RETRY_AT_LIMIT).await;
    }
    if at.direct.is_some() {
        tracing::warn!(
            "the direct URL leads through a pooler that delivers no notifications: new jobs are found by polling"
        );
    } else {
        tracing::info!(
            "the driver does not listen, so new jobs are found by polling; behind a pooler, LISTEN needs a direct URL"
        );
    }
}

/// Forwards notifications until the worker is gone.
async fn forward(
    client: &Client,
    mut listener: Box<dyn Subscription>,
    is_own: impl Fn(&[LaneId]) -> bool,
    wakes: &Sender<Woken>,
    (cancels, wake_ups): (&Cancels, &WakeUps),
) -> Result<(), Error> {
    let (clock, mut listening) = (HostClock::start(), listening::Listening::default());
    // Jobs may have come while nobody listened.
    let mut woken = Some(Woken::All);
    let mut next_unannounced = clock.now();
    loop {
        if let Some(Woken::All) = woken {
            cancels.handle_notified(None);
            wake_ups.handle_missed();
        }
        if let Some(woken) = woken.take()
            && wakes.send(woken).await.is_err()
        {
            return Ok(());
        }
        match listening.poll(clock.now()) {
            Some(ListeningAction::Stop { lanes, pause }) => {
                listener.set_listening(false).await?;
                woken = Some(Woken::Often(lanes, pause));
            }
            Some(ListeningAction::Start) => {
                listener.set_listening(true).await?;
                woken = Some(Woken::All);
            }
            None => tokio::select! {
                biased;
                received = listener.receive() => match received? {
                    Notification { notified: Notified::Cancel(worker), .. } => {
                        cancels.handle_notified(Some(worker));
                        woken = listener.has_missed().then_some(Woken::All);
                    }
                    Notification { notified: Notified::Lanes(lanes), is_throttled, covers_all_lanes, .. } => {
                        if covers_all_lanes && clock.now() >= next_unannounced {
                            next_unannounced = clock.now().after(UNANNOUNCED_EVERY);
                            wake_ups.handle_unannounced();
                            if wakes.send(Woken::Unannounced).await.is_err() {
                                return Ok(());
                            }
                        }
                        if lanes.contains(&WAKE_UP_LANE) {
                            wake_ups.handle_notified(is_throttled);
                        }
                        if lanes.contains(&SCHEDULES_LANE) {
                            client.schedule_changes().send_replace(());
                        }
                        if is_own(&lanes) {
                            listening.handle_notified(&lanes, clock.now());
                        } else {
                            listening.handle_unrelated(clock.now());
                        }
                        woken = Some(match lanes {
                            _ if listener.has_missed() => Woken::All,
                            // A notification that names no lane is about all of them.
                            lanes if lanes.is_empty() => Woken::Resumed,
                            lanes if is_throttled => Woken::Throttled(lanes),
                            lanes => Woken::Lanes(lanes),
                        });
                    }
                },
                () = tokio::time::sleep_until(clock.at(listening.next_wake())) => {}
            },
        }
    }
}
