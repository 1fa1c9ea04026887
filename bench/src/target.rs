//! Targets: bounds on a figure, or on its ratio to another contender's figure in the same case.

use comfy_table::{Table, presets};
use serde::{Deserialize, Serialize};

use crate::report::{Sample, Spread, short};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Target {
    metric: Metric,
    /// The contender that the figure is divided by. `None`: the bound is absolute.
    reference: Option<String>,
    /// `None`: the figure is reported for information.
    bound: Option<Bound>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Metric {
    Rate,
    ServerCpu,
    ClientCpu,
    MedianLatency,
    /// One of [`Sample::figures`].
    Figure(String),
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Bound {
    AtLeast(f64),
    AtMost(f64),
}

impl Target {
    pub(crate) fn on(metric: Metric) -> Self {
        Self { metric, reference: None, bound: None }
    }

    pub(crate) fn on_figure(name: &str) -> Self {
        Self::on(Metric::Figure(name.to_owned()))
    }

    pub(crate) fn relative_to(self, contender: &str) -> Self {
        Self { reference: Some(contender.to_owned()), ..self }
    }

    pub(crate) fn at_least(self, bound: f64) -> Self {
        Self { bound: Some(Bound::AtLeast(bound)), ..self }
    }

    pub(crate) fn at_most(self, bound: f64) -> Self {
        Self { bound: Some(Bound::AtMost(bound)), ..self }
    }

    /// The cells of this target's row. `groups` has the samples of each case and contender.
    fn row(&self, group: &[&Sample], groups: &[&Vec<&Sample>]) -> [String; 9] {
        let first = group[0];
        let value = self.metric.median(group);
        let reference = self.reference.as_ref().and_then(|name| {
            let found = groups.iter().find(|g| g[0].case == first.case && g[0].contender == *name);
            self.metric.median(found?)
        });
        let ratio = value.zip(reference).map(|(value, reference)| value / reference);
        let (judged, unit) = if self.reference.is_some() { (ratio, " ×") } else { (value, "") };
        let (bound, is_met) = match self.bound {
            Some(Bound::AtLeast(min)) => (format!("≥ {min}{unit}"), judged.map(|v| v >= min)),
            Some(Bound::AtMost(max)) => (format!("≤ {max}{unit}"), judged.map(|v| v <= max)),
            None => (String::new(), None),
        };
        let verdict = match is_met {
            Some(true) => "met",
            Some(false) => "MISSED",
            None if judged.is_none() => "not measured",
            None => "",
        };
        let number = |value: Option<f64>| value.map_or_else(String::new, short);
        [
            first.case.clone(),
            first.contender.clone(),
            self.metric.name().to_owned(),
            number(value),
            self.reference.clone().unwrap_or_default(),
            number(reference),
            number(ratio),
            bound,
            verdict.to_owned(),
        ]
    }
}

impl Metric {
    fn name(&self) -> &str {
        match self {
            Self::Rate => "jobs/s",
            Self::ServerCpu => "server µs per job",
            Self::ClientCpu => "client µs per job",
            Self::MedianLatency => "p50 ms",
            Self::Figure(name) => name,
        }
    }

    fn median(&self, group: &[&Sample]) -> Option<f64> {
        let values = group.iter().filter_map(|sample| match self {
            Self::Rate => Some(sample.cost.rate()),
            Self::ServerCpu => sample.cost.each(sample.cost.server_cpu_us),
            Self::ClientCpu => sample.cost.each(sample.cost.client_cpu_us),
            Self::MedianLatency => Some(sample.latency?.p50),
            Self::Figure(name) => sample.figures.get(name).copied(),
        });
        Some(Spread::of(values.collect())?.median)
    }
}

fn rows(groups: &[&Vec<&Sample>]) -> Vec<[String; 9]> {
    let each = groups.iter().flat_map(|group| group[0].targets.iter().map(move |t| (group, t)));
    each.map(|(group, target)| target.row(group, groups)).collect()
}

/// Compares one scenario's medians with its targets. `None`: it has no targets.
pub(crate) fn table(groups: &[&Vec<&Sample>]) -> Option<Table> {
    let rows = rows(groups);
    let head =
        ["case", "contender", "figure", "value", "reference", "value", "ratio", "target", ""];
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(head).add_rows(&rows);
    (!rows.is_empty()).then_some(table)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meter::Cost;

    #[test]
    fn a_target_is_met_missed_or_not_measured() {
        let sample = |case: &str, contender: &str, jobs| {
            Sample::new("s", case, contender, Cost { jobs, seconds: 1.0, ..Cost::default() })
        };
        let rate = || Target::on(Metric::Rate);
        let ours = sample("a", "awa", 80).with_targets([
            rate().relative_to("plain").at_least(0.8),
            rate().relative_to("plain").at_least(0.9),
            rate().at_most(80.0),
            rate().at_most(79.0),
            rate().relative_to("absent").at_least(1.0),
            Target::on_figure("absent").at_most(1.0),
            rate().relative_to("plain"),
        ]);
        let (other_case, plain) = (sample("b", "plain", 1), sample("a", "plain", 100));
        let rows = rows(&[&vec![&ours], &vec![&other_case], &vec![&plain]]);
        assert_eq!(rows[0], ["a", "awa", "jobs/s", "80", "plain", "100", "0.80", "≥ 0.8 ×", "met"]);
        let verdicts: Vec<_> = rows.iter().map(|row| &row[8]).collect();
        let unmeasured = "not measured";
        assert_eq!(verdicts, ["met", "MISSED", "met", "MISSED", unmeasured, unmeasured, ""]);
        assert!(table(&[&vec![&plain]]).is_none());
    }
}
