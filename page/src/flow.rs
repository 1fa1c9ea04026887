//! How many jobs come into queues and leave them, from their counts while somebody looks.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use awa::{Instant, QueueStatus};
use maud::{Markup, html};

/// Time over which a rate is taken.
const RATE_WITHIN: Duration = Duration::from_secs(60);
/// Time that a sparkline shows at most.
const DRAWN_WITHIN: Duration = Duration::from_secs(300);
/// Counts that follow others sooner are left out: they may be the same ones, kept by the client.
const APART_MIN: Duration = Duration::from_millis(900);
/// Size of a sparkline in pixels.
const WIDTH: f64 = 96.0;
const HEIGHT: f64 = 20.0;

/// Jobs of a queue in a second.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Rates {
    /// Those that were enqueued.
    pub(crate) enter: f64,
    /// Those that ended.
    pub(crate) leave: f64,
}

/// The rates of a queue.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Flow {
    /// Those of the last minute.
    pub(crate) rates: Rates,
    /// Those between one count and the next, with the seconds between these; the oldest first.
    history: Vec<(f64, Rates)>,
}

impl Flow {
    /// Draws both rates over time, on one scale that begins at zero.
    pub(crate) fn sparkline(&self) -> Markup {
        let seconds: f64 = self.history.iter().map(|(seconds, _)| seconds).sum();
        let rates = self.history.iter().flat_map(|(_, rates)| [rates.enter, rates.leave]);
        let most = rates.fold(1.0, f64::max);
        let points = |of: fn(&Rates) -> f64| {
            let (mut x, mut points) = (0.0, String::new());
            for (length, rates) in &self.history {
                let y = HEIGHT * (1.0 - of(rates) / most);
                if points.is_empty() {
                    points = format!("0,{y:.1}");
                }
                x += WIDTH * length / seconds;
                points += &format!(" {x:.1},{y:.1}");
            }
            points
        };
        let told = format!("In and out over {seconds:.0} s, from 0 to {most:.0} jobs per second");
        html! {
            svg.spark width=(WIDTH) height=(HEIGHT) role="img" {
                title { (told) }
                polyline.enter points=(points(|rates| rates.enter)) {}
                polyline.leave points=(points(|rates| rates.leave)) {}
            }
        }
    }
}

/// Jobs of a queue until some time: how many were ever enqueued, and how many of them have ended.
#[derive(Clone, Copy, Debug)]
struct Passed {
    at: Instant,
    entered: i64,
    left: i64,
}

/// Counts of the last minutes.
#[derive(Default)]
pub(crate) struct Flows(BTreeMap<String, VecDeque<Passed>>);

impl Flows {
    /// Takes new counts in, and gives the flow of each queue that was counted before.
    pub(crate) fn add(&mut self, queues: &[QueueStatus], now: Instant) -> BTreeMap<String, Flow> {
        let mut flows = BTreeMap::new();
        for queue in queues {
            let Ok(counts) = &queue.counts else { continue };
            let left = counts.terminal_retained() + counts.pruned_other + counts.pruned_failed;
            let at = now.before(queue.counts_age.into());
            let passed = Passed { at, entered: counts.total(), left };
            let name = queue.queue.as_str().to_owned();
            if let Some(flow) = flow(self.0.entry(name.clone()).or_default(), passed) {
                flows.insert(name, flow);
            }
        }
        flows
    }
}

/// `None`: there are no two counts to compare.
fn flow(counts: &mut VecDeque<Passed>, now: Passed) -> Option<Flow> {
    counts.retain(|passed| passed.at > now.at.before(DRAWN_WITHIN.into()));
    if counts.back().is_none_or(|last| now.at >= last.at.after(APART_MIN.into())) {
        counts.push_back(now);
    }
    let rates = |seconds: f64, entered: i64, left: i64| Rates {
        enter: entered as f64 / seconds,
        leave: left as f64 / seconds,
    };
    let (mut history, mut lately) = (Vec::new(), (0.0, 0, 0));
    for (from, to) in counts.iter().zip(counts.iter().skip(1)) {
        let (entered, left) = (to.entered - from.entered, to.left - from.left);
        // Retries and discards make these counts lower, so the rates of that moment aren't known.
        if entered < 0 || left < 0 {
            continue;
        }
        let seconds = Duration::from(to.at.since(from.at)).as_secs_f64();
        history.push((seconds, rates(seconds, entered, left)));
        if from.at > now.at.before(RATE_WITHIN.into()) {
            lately = (lately.0 + seconds, lately.1 + entered, lately.2 + left);
        }
    }
    let (seconds, entered, left) = lately;
    (seconds > 0.0).then(|| Flow { rates: rates(seconds, entered, left), history })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rates are those of the last minute. The line goes further back, and both leave out the moment of a discard.
    #[test]
    fn jobs_are_counted_by_the_second() {
        let mut before = VecDeque::new();
        let mut at = |s: i64, entered, left| {
            flow(&mut before, Passed { at: Instant::from_unix_us(s * 1_000_000), entered, left })
        };
        assert_eq!(at(100, 50, 0), None);
        assert_eq!(at(110, 100, 20).unwrap().rates, Rates { enter: 5.0, leave: 2.0 });
        assert_eq!(at(160, 150, 20).unwrap().rates, Rates { enter: 1.0, leave: 0.0 });
        assert_eq!(at(161, 149, 19).unwrap().rates, Rates { enter: 1.0, leave: 0.0 });
        let last = at(197, 149, 55).unwrap();
        assert_eq!(last.rates, Rates { enter: 0.0, leave: 1.0 });
        let drawn = last.sparkline().into_string();
        for line in ["0,0.0 10.0,0.0 60.0,16.0 96.0,20.0", "0,12.0 10.0,12.0 60.0,20.0 96.0,16.0"] {
            assert!(drawn.contains(line), "{drawn}");
        }
    }
}
