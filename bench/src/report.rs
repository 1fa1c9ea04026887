//! Results of a run: medians with their spread, ratios to the baselines, as a table and as JSON.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use comfy_table::{CellAlignment, Table, presets};
use serde::{Deserialize, Serialize};

use crate::calls::{Call, Calls, Latency};
use crate::conditions::Conditions;
use crate::meter::Cost;
use crate::target::{self, Target};
use crate::timed::ms;

/// One measurement.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Sample {
    /// Name of the scenario.
    pub(crate) scenario: String,
    /// Name of the case.
    pub(crate) case: String,
    /// Name of the contender.
    pub(crate) contender: String,
    /// Cost of the measured work.
    pub(crate) cost: Cost,
    /// Latency of a call; the scenario's note says what a call is. `None`: the bench made none.
    pub(crate) latency: Option<Latency>,
    /// Figures of this scenario's own, by name with unit.
    pub(crate) figures: BTreeMap<String, f64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) targets: Vec<Target>,
}

impl Sample {
    /// Records the round-trip time that a link added, if the route was delayed.
    pub(crate) fn with_delay(self, added: Option<Duration>) -> Self {
        match added {
            Some(added) => self.with("added round trip ms", ms(added)),
            None => self,
        }
    }

    pub(crate) fn new(
        scenario: &str,
        case: impl Into<String>,
        contender: &str,
        cost: Cost,
    ) -> Self {
        Self {
            scenario: scenario.to_owned(),
            case: case.into(),
            contender: contender.to_owned(),
            cost,
            latency: None,
            figures: BTreeMap::new(),
            targets: Vec::new(),
        }
    }

    /// Sets the latency of calls. `None`: there were none.
    pub(crate) fn with_latency(mut self, latency: Option<Latency>) -> Self {
        self.latency = latency;
        self
    }

    /// Sets the latency to that of one kind of call; latencies of other kinds become figures.
    pub(crate) fn with_calls(mut self, of: Call, calls: &Calls) -> Self {
        self.latency = calls.latencies().get(&of).copied();
        self.figures.extend(calls.figures(of));
        self
    }

    pub(crate) fn with_targets(mut self, targets: impl IntoIterator<Item = Target>) -> Self {
        self.targets.extend(targets);
        self
    }

    pub(crate) fn with(mut self, name: &str, value: f64) -> Self {
        self.figures.insert(name.to_owned(), value);
        self
    }
}

/// Explanation of all tables.
const HOW_TO_READ: &str = "
Medians of the runs; server, client, WAL, records, images, transactions and dead rows are those of one unit
(a job unless said otherwise), and where any are dead, the last column has all of a run by relation. × plain and
× floor are the figure before them over that baseline's: of what is spent, less than 1 is less. What was not
measured is blank. p50, p99 and p99.9 are of one run's calls, from asked to answered by this process's clock; of
fewer than a thousand calls the last is the slowest.
";

/// All results of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) conditions: Conditions,
    pub(crate) samples: Vec<Sample>,
}

/// Median, least and most.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Spread {
    pub(crate) median: f64,
    pub(crate) least: f64,
    pub(crate) most: f64,
}

impl Spread {
    pub(crate) fn of(mut values: Vec<f64>) -> Option<Self> {
        values.retain(|value| value.is_finite());
        values.sort_by(f64::total_cmp);
        let middle = values.len() / 2;
        let median = match values.len() {
            0 => return None,
            n if n % 2 == 1 => values[middle],
            _ => f64::midpoint(values[middle - 1], values[middle]),
        };
        Some(Self { median, least: values[0], most: values[values.len() - 1] })
    }
}

impl Report {
    /// Samples by scenario, case and contender, in the order in which they first appear.
    pub(crate) fn groups(&self) -> Vec<Vec<&Sample>> {
        let mut groups: Vec<Vec<&Sample>> = Vec::new();
        for sample in &self.samples {
            let alike = groups.iter_mut().find(|group| {
                group[0].scenario == sample.scenario
                    && group[0].case == sample.case
                    && group[0].contender == sample.contender
            });
            match alike {
                Some(group) => group.push(sample),
                None => groups.push(vec![sample]),
            }
        }
        groups
    }

    /// Ratio of a group's figure to that of `contender` in the same case.
    fn ratio(&self, group: &[&Sample], contender: &str, figure: Figure) -> Option<f64> {
        let first = group[0];
        let same = self.samples.iter().filter(|other| {
            other.scenario == first.scenario
                && other.case == first.case
                && other.contender == contender
        });
        let theirs = median(&same.collect::<Vec<_>>(), figure)?;
        // A contender is not compared with itself.
        (first.contender != contender).then_some(median(group, figure)? / theirs)
    }

    /// The report as text for people.
    pub(crate) fn text(&self) -> String {
        let mut text = self.conditions.text();
        text.push_str(HOW_TO_READ);
        let groups = self.groups();
        let mut scenarios: Vec<&str> = groups.iter().map(|group| &*group[0].scenario).collect();
        scenarios.dedup();
        for scenario in scenarios {
            let of_it: Vec<_> = groups.iter().filter(|g| g[0].scenario == scenario).collect();
            let note = crate::scenario::note(scenario);
            let _ = write!(text, "\n{scenario}: {note}\n{}\n", self.table(&of_it));
            if let Some(targets) = target::table(&of_it) {
                let _ = write!(text, "\n{scenario}: targets\n{targets}\n");
            }
        }
        text
    }

    /// A table without its empty columns.
    fn table(&self, groups: &[&Vec<&Sample>]) -> Table {
        let rows: Vec<_> = groups.iter().map(|group| self.row(group)).collect();
        let filled = |place: &usize| rows.iter().any(|row| !row[*place].1.is_empty());
        let places: Vec<usize> = (0..rows[0].len()).filter(filled).collect();
        let mut table = Table::new();
        table.load_style(presets::NOTHING);
        table.set_header(places.iter().map(|place| rows[0][*place].0));
        for row in &rows {
            table.add_row(places.iter().map(|place| &row[*place].1));
        }
        for (column, place) in table.column_iter_mut().zip(&places) {
            if !["case", "contender", ""].contains(&rows[0][*place].0) {
                column.set_cell_alignment(CellAlignment::Right);
            }
        }
        table
    }

    /// Cells with the heads of their columns.
    fn row(&self, group: &[&Sample]) -> Vec<(&'static str, String)> {
        let alone = |(head, figure): (&'static str, Figure)| {
            (head, median(group, figure).map_or_else(String::new, short))
        };
        let compared = |(head, figure): (&'static str, Figure)| {
            let beside = |contender| {
                let ratio = self.ratio(group, contender, figure);
                ratio.map_or_else(String::new, short)
            };
            [
                alone((head, figure)),
                ("× plain", beside("plain table")),
                ("× floor", beside("floor")),
            ]
        };
        let rates = Spread::of(group.iter().map(|sample| sample.cost.rate()).collect());
        let spread = rates.filter(|_| group.len() > 1);
        let spread = spread.map(|s| format!("{}–{}", short(s.least), short(s.most)));
        let calls = group[0].latency.map(|latency| latency.calls.to_string());
        let mut row = vec![
            ("case", group[0].case.clone()),
            ("contender", group[0].contender.clone()),
            ("runs", group.len().to_string()),
        ];
        row.extend(compared(RATE));
        row.push(("spread", spread.unwrap_or_default()));
        row.extend(compared(SERVER_TIME));
        row.extend(compared(WAL));
        row.extend(SPENT.map(alone));
        row.push(("calls", calls.unwrap_or_default()));
        row.extend(PERCENTILES.map(alone));
        row.push(("", figures(group)));
        row
    }
}

/// Reads a figure of a sample; `None` if it was not measured.
pub(crate) type Figure = fn(&Sample) -> Option<f64>;

const RATE: (&str, Figure) = ("/s", |s| Some(s.cost.rate()));
const SERVER_TIME: (&str, Figure) = ("server µs", |s| s.cost.each(s.cost.server_cpu_us));
const WAL: (&str, Figure) = ("WAL B", |s| s.cost.each(s.cost.wal_bytes));
const SPENT: [(&str, Figure); 5] = [
    ("client µs", |s| s.cost.each(s.cost.client_cpu_us)),
    ("records", |s| s.cost.each(s.cost.wal_records)),
    ("images B", |s| s.cost.each(s.cost.page_image_bytes)),
    ("tx", |s| s.cost.each(s.cost.transactions)),
    ("dead", |s| s.cost.dead_each()),
];
const PERCENTILES: [(&str, Figure); 3] = [
    ("p50 ms", |s| Some(s.latency?.p50)),
    ("p99", |s| Some(s.latency?.p99)),
    ("p99.9", |s| Some(s.latency?.p999)),
];

impl Sample {
    /// The figure that the report prints under this name: a column, or one of the scenario's own.
    pub(crate) fn figure(&self, name: &str) -> Option<f64> {
        let mut columns = [RATE, SERVER_TIME, WAL].into_iter().chain(SPENT).chain(PERCENTILES);
        match columns.find(|(head, _)| *head == name) {
            Some((_, figure)) => figure(self),
            None => self.figures.get(name).copied(),
        }
    }
}

/// Median of a figure. `None`: no sample has it.
pub(crate) fn median(samples: &[&Sample], figure: Figure) -> Option<f64> {
    let values = samples.iter().filter_map(|sample| figure(sample));
    Spread::of(values.collect()).map(|spread| spread.median)
}

/// Medians of a scenario's own figures, and of dead rows by relation, name by name.
fn figures(group: &[&Sample]) -> String {
    let mut named: BTreeMap<String, Vec<f64>> = BTreeMap::new();
    for sample in group {
        for (name, value) in &sample.figures {
            named.entry(name.clone()).or_default().push(*value);
        }
        for (relation, rows) in sample.cost.dead.iter().flatten() {
            named.entry(format!("dead in {relation}")).or_default().push(*rows as f64);
        }
    }
    let medians = named
        .into_iter()
        .filter_map(|(name, values)| Some(format!("{name} {}", short(Spread::of(values)?.median))));
    medians.collect::<Vec<_>>().join(", ")
}

/// Formats a number with about three digits, none after the point of a whole one, and separates thousands.
pub(crate) fn short(value: f64) -> String {
    let size = value.abs();
    if size >= 1000.0 {
        let mut digits = format!("{:.0}", value.abs());
        let mut place = digits.len();
        while place > 3 {
            place -= 3;
            digits.insert(place, ',');
        }
        if value < 0.0 { format!("-{digits}") } else { digits }
    } else if size >= 100.0 || value.fract() == 0.0 {
        format!("{value:.0}")
    } else if size >= 10.0 {
        format!("{value:.1}")
    } else if size >= 0.01 {
        format!("{value:.2}")
    } else {
        format!("{value:.4}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_lies_in_the_middle() {
        let spread =
            |values: &[f64]| Spread::of(values.to_vec()).map(|s| (s.least, s.median, s.most));
        assert_eq!(spread(&[3.0, 1.0, 2.0]), Some((1.0, 2.0, 3.0)));
        assert_eq!(spread(&[4.0, 1.0]), Some((1.0, 2.5, 4.0)));
        assert_eq!(spread(&[f64::NAN]), None);
    }

    fn text(samples: Vec<Sample>) -> String {
        let conditions = Conditions {
            commit: None,
            processor: None,
            cores: 2,
            memory_bytes: 1 << 30,
            server: "a server".into(),
            pgbouncer: None,
            settings: vec![],
        };
        Report { conditions, samples }.text()
    }

    /// Words of the table's head, and of a contender's row.
    fn cells(text: &str, contender: &str) -> (Vec<String>, Vec<String>) {
        let words = |line: &str| line.split_whitespace().map(str::to_owned).collect();
        let mut lines = text.lines().skip_while(|line| !line.trim_start().starts_with("case "));
        let head = words(lines.next().expect("a head"));
        (head, words(lines.find(|line| line.contains(contender)).expect("a row")))
    }

    #[test]
    fn a_row_says_how_many_runs_and_calls_it_is_of() {
        let latency = Latency { calls: 41, p50: 11.25, p99: 22.5, p999: 33.75, max: 44.0 };
        let sample = |contender: &str, latency: Option<Latency>| {
            let cost = Cost { jobs: 10, seconds: 1.0, ..Cost::default() };
            Sample::new("drain", "usual", contender, cost).with_latency(latency)
        };
        let text = text(vec![
            sample("awa", Some(latency)),
            sample("awa", Some(latency)),
            sample("floor", None),
        ]);
        let (_, awa) = cells(&text, " awa ");
        assert_eq!(awa[2], "2", "runs: {text}");
        assert!(awa.ends_with(&["41", "11.2", "22.5", "33.8"].map(str::to_owned)), "{text}");
        assert_eq!(cells(&text, " floor ").1, ["usual", "floor", "1", "10"], "{text}");
        assert!(text.contains(&format!("drain: {}", crate::scenario::note("drain"))), "{text}");
    }

    #[test]
    fn what_is_spent_has_its_ratios_and_what_nobody_measured_no_column() {
        let sample = |contender: &str, us: f64, dead: &[(&str, i64)]| {
            let dead = dead.iter().map(|(relation, rows)| ((*relation).to_owned(), *rows));
            let dead = Some(dead.collect());
            let cost =
                Cost { jobs: 10, seconds: 1.0, server_cpu_us: Some(us), dead, ..Cost::default() };
            Sample::new("drain", "usual", contender, cost)
        };
        let text = text(vec![sample("awa", 30.0, &[]), sample("floor", 20.0, &[("a.b", 5)])]);
        let (head, awa) = cells(&text, " awa ");
        let heads = "case contender runs /s × floor server µs × floor dead";
        assert_eq!(head.join(" "), heads, "{text}");
        assert_eq!(awa.join(" "), "usual awa 1 10 1 3 1.50 0", "{text}");
        let (_, floor) = cells(&text, " floor ");
        assert_eq!(floor.join(" "), "usual floor 1 10 2 0.50 dead in a.b 5", "{text}");
    }

    #[test]
    fn what_was_not_measured_is_null() {
        let cost = Cost { jobs: 1, seconds: 1.0, wal_bytes: Some(2.0), ..Cost::default() };
        let json = serde_json::to_value(cost).expect("JSON");
        assert!(json["transactions"].is_null() && json["dead"].is_null(), "{json}");
        assert_eq!(json["wal_bytes"], 2.0);
    }

    #[test]
    fn numbers_are_short() {
        let cases = [
            (0.0, "0"),
            (64.0, "64"),
            (0.0012, "0.0012"),
            (1.234, "1.23"),
            (12.34, "12.3"),
            (123.4, "123"),
        ];
        for (value, text) in cases {
            assert_eq!(short(value), text);
        }
        assert_eq!(short(1_234_567.0), "1,234,567");
        assert_eq!(short(-1234.0), "-1,234");
    }
}
