//! Draws series over time as SVG. One unit of width is one period, and the stylesheet stretches the plot.

use std::time::Duration;

use maud::{Markup, html};

use crate::words::{span, thousands};

/// The height of the plot in its own units.
const HEIGHT: f64 = 100.0;
/// The least height of a bar that is not zero, so that a single failure stays visible.
const BAR_MIN: f64 = 1.5;

/// What a chart's values measure.
#[derive(Clone, Copy)]
pub(crate) enum Unit {
    Jobs,
    Seconds,
}

impl Unit {
    pub(crate) fn format(self, value: f64) -> String {
        match self {
            Self::Jobs if value > 0.0 && value < 0.5 => "<1".to_owned(),
            Self::Jobs => thousands(value.round() as i64),
            Self::Seconds => Duration::try_from_secs_f64(value).map_or("invalid".to_owned(), span),
        }
    }

    /// A round number that is at least `most`, and whose half is round too.
    fn top(self, most: f64) -> f64 {
        let (unit, least) = match self {
            Self::Jobs => (1.0, 2.0),
            Self::Seconds if most > 3_600.0 => (3_600.0, 2.0),
            Self::Seconds if most > 60.0 => (60.0, 2.0),
            Self::Seconds => (0.001, 2.0),
        };
        let most = (most / unit).max(least);
        let power = 10_f64.powf(most.log10().floor());
        let steps = [1.0, 2.0, 4.0, 6.0, 8.0].map(|step| step * power);
        steps.into_iter().find(|top| *top >= most).unwrap_or(10.0 * power) * unit
    }

    /// A short label for the axis.
    fn tick(self, value: f64) -> String {
        match (self, value) {
            (Self::Jobs, 1e6..) => format!("{}M", value / 1e6),
            (Self::Jobs, 1e4..) => format!("{}k", value / 1e3),
            (Self::Jobs, _) => self.format(value),
            (Self::Seconds, 3_600.0..) => format!("{:.0} h", value / 3_600.0),
            (Self::Seconds, 60.0..) => format!("{:.0} min", value / 60.0),
            (Self::Seconds, 1.0..) => format!("{value:.0} s"),
            (Self::Seconds, _) => format!("{:.0} ms", value * 1e3),
        }
    }
}

/// A value for each period, or `None` where there is none.
pub(crate) struct Series {
    /// Its CSS class, and its name in tooltips.
    pub(crate) name: &'static str,
    pub(crate) values: Vec<Option<f64>>,
}

#[derive(Clone, Copy)]
pub(crate) enum Shape {
    /// Bars, of which the last `partial` are still being reported.
    Bars {
        partial: usize,
    },
    Lines,
}

pub(crate) struct Chart<'a> {
    pub(crate) title: &'static str,
    /// What the values are, as shown below the title.
    pub(crate) legend: Markup,
    /// The chart in words, for screen readers.
    pub(crate) summary: String,
    pub(crate) unit: Unit,
    pub(crate) shape: Shape,
    pub(crate) series: Vec<Series>,
    /// The name of each period.
    pub(crate) periods: &'a [String],
    /// Whether each period was observed. The others are shaded.
    pub(crate) recorded: Vec<bool>,
    /// The labels of the start and the middle of the time axis.
    pub(crate) ago: [&'static str; 2],
}

impl Chart<'_> {
    pub(crate) fn render(&self) -> Markup {
        let values = self.series.iter().flat_map(|series| series.values.iter().flatten());
        let top = self.unit.top(values.copied().fold(0.0, f64::max));
        let width = self.periods.len();
        html! {
            figure.chart {
                figcaption { b { (self.title) } small { (self.legend) } }
                div.y aria-hidden="true" {
                    span { (self.unit.tick(top)) } span { (self.unit.tick(top / 2.0)) } span { "0" }
                }
                svg viewBox={ "0 0 " (width) " " (HEIGHT) } preserveAspectRatio="none" role="img"
                    aria-label={ (self.title) ": " (self.summary) } {
                    @for (from, len) in gaps(&self.recorded) { rect.gap x=(from) width=(len) height=(HEIGHT) {} }
                    path.grid d={ "M0,0H" (width) "M0," (HEIGHT / 2.0) "H" (width) "M0," (HEIGHT) "H" (width) } {}
                    @for series in &self.series {
                        @match self.shape {
                            Shape::Bars { partial } => (bars(series, top, partial)),
                            Shape::Lines => (line(series, top)),
                        }
                    }
                    @for at in (0..width).filter(|at| self.recorded[*at]) {
                        rect.tip x=(at) width="1" height=(HEIGHT) { title { (self.tooltip(at)) } }
                    }
                }
                div.x aria-hidden="true" { span { (self.ago[0]) } span { (self.ago[1]) } span { "now" } }
            }
        }
    }

    fn tooltip(&self, at: usize) -> String {
        let values = self.series.iter().filter_map(|series| {
            Some(format!(", {} {}", series.name, self.unit.format(series.values[at]?)))
        });
        format!("{} UTC{}", self.periods[at], values.collect::<String>())
    }
}

/// The start and length of each run of periods that were not observed. The current period may just not be sampled yet.
fn gaps(recorded: &[bool]) -> Vec<(usize, usize)> {
    let (mut gaps, mut from) = (Vec::new(), 0);
    for run in recorded.chunk_by(|a, b| a == b) {
        if !run[0] && from + 1 < recorded.len() {
            gaps.push((from, run.len()));
        }
        from += run.len();
    }
    gaps
}

fn bars(series: &Series, top: f64, partial: usize) -> Markup {
    let drawn = series.values.iter().enumerate();
    let drawn = drawn.filter_map(|(at, value)| Some((at, value.filter(|value| *value > 0.0)?)));
    html! {
        @for (at, value) in drawn {
            @let height = (HEIGHT * value / top).max(BAR_MIN);
            rect.(series.name).partial[at + partial >= series.values.len()] x={ (at) ".1" } width="0.8"
                y=(format!("{:.1}", HEIGHT - height)) height=(format!("{height:.1}")) {}
        }
    }
}

/// A line that breaks wherever a value is missing. A value without neighbours is a dot.
fn line(series: &Series, top: f64) -> Markup {
    let (mut lines, mut dots, mut from) = (String::new(), String::new(), 0);
    for run in series.values.chunk_by(|a, b| a.is_some() && b.is_some()) {
        let point =
            |(value, at): (&f64, usize)| format!("{at}.5,{:.1}", HEIGHT * (1.0 - value / top));
        let points: Vec<_> = run.iter().flatten().zip(from..).map(point).collect();
        match points.as_slice() {
            [] => {}
            [point] => dots += &format!("M{point}h0"),
            points => lines += &format!("M{}", points.join(" ")),
        }
        from += run.len();
    }
    html! {
        @if !lines.is_empty() { path.(series.name) d=(lines) {} }
        @if !dots.is_empty() { path.(series.name).dots d=(dots) {} }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_does_not_cross_a_gap() {
        let values = vec![Some(0.0), Some(5.0), None, Some(10.0), None, None, Some(1.0), Some(2.0)];
        let drawn = line(&Series { name: "wait", values }, 10.0).into_string();
        assert!(drawn.contains(r#"d="M0.5,100.0 1.5,50.0M6.5,90.0 7.5,80.0""#), "{drawn}");
        assert!(drawn.contains(r#"d="M3.5,0.0h0""#), "{drawn}");
        assert_eq!(gaps(&[false, false, true, false, true, false]), [(0, 2), (3, 1)]);
        assert_eq!(gaps(&[true, false, false]), [(1, 2)]);
    }

    #[test]
    fn axes_end_at_round_numbers() {
        for (unit, most, ticks) in [
            (Unit::Jobs, 0.0, ["2", "1"]),
            (Unit::Jobs, 9.0, ["10", "5"]),
            (Unit::Jobs, 10_001.0, ["20k", "10k"]),
            (Unit::Jobs, 1e6, ["1M", "500k"]),
            (Unit::Seconds, 0.0, ["2 ms", "1 ms"]),
            (Unit::Seconds, 0.9, ["1 s", "500 ms"]),
            (Unit::Seconds, 59.0, ["1 min", "30 s"]),
            (Unit::Seconds, 61.0, ["2 min", "1 min"]),
            (Unit::Seconds, 3_600.0, ["1 h", "30 min"]),
            (Unit::Seconds, 90_000.0, ["40 h", "20 h"]),
        ] {
            let top = unit.top(most);
            assert_eq!([unit.tick(top), unit.tick(top / 2.0)], ticks, "{most}");
        }
    }
}
