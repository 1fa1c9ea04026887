//! Draws the manual's SVG chart of costs by the number of workers, readable on light and dark backgrounds.
//! Values are medians; a thin line spans the runs.

mod canvas;
mod lines;

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use canvas::{Anchor, Canvas};
use plotters::style::RGBColor;

use crate::report::{Report, Sample, Spread};
use crate::scenario::workers::SCENARIO;

/// Samples of one case and contender.
type Group<'a> = Vec<&'a Sample>;

const WIDTH: i32 = 960;
const MARGIN: i32 = 20;
const TITLE: i32 = 44;
/// Pixels between two panels side by side.
const GUTTER: i32 = 28;
/// The figure on the horizontal axis.
const AMOUNT: &str = "workers";

const INK: RGBColor = RGBColor(0x73, 0x7b, 0x85);
const FAINT: RGBColor = RGBColor(0xa4, 0xab, 0xb4);

/// A figure of a sample that a panel shows.
#[derive(Clone, Copy)]
enum Measure {
    Rate,
    ServerCpu,
}

/// Left and right edge of a panel, in pixels.
#[derive(Clone, Copy)]
struct Column {
    left: i32,
    right: i32,
}

/// Writes `workers.svg`, if the report has samples for it.
pub(crate) fn write(report: &Report, directory: &Path) -> Result<()> {
    let groups = report.groups();
    let is_shown = |group: &&Group<'_>| group[0].scenario == SCENARIO && amount(group).is_some();
    let shown: Vec<_> = groups.iter().filter(is_shown).collect();
    if shown.is_empty() {
        return Ok(());
    }
    let path = directory.join(format!("{SCENARIO}.svg"));
    fs::write(&path, draw(&shown)?).with_context(|| format!("writing {}", path.display()))
}

fn draw(groups: &[&Group<'_>]) -> Result<String> {
    let height = TITLE + lines::height(groups) + MARGIN;
    let mut svg = String::new();
    {
        let canvas = Canvas::new(&mut svg, WIDTH, height);
        title(&canvas, SCENARIO, &Vec::from_iter(groups.iter().map(|group| &*group[0].contender)))?;
        lines::draw(&canvas, TITLE, groups)?;
        canvas.finish()?;
    }
    Ok(svg)
}

/// Draws the scenario's name, and a legend of the contenders' colours.
fn title(canvas: &Canvas<'_>, scenario: &str, contenders: &[&str]) -> Result<()> {
    canvas.text((MARGIN, TITLE / 2), 18, INK, Anchor::Left, scenario)?;
    let mut met: Vec<&str> = Vec::new();
    for contender in contenders {
        if !met.contains(contender) {
            met.push(contender);
        }
    }
    let mut right = WIDTH - MARGIN;
    for contender in met.iter().rev() {
        right -= canvas::text_width(contender, 12);
        canvas.text((right, TITLE / 2), 12, INK, Anchor::Left, contender)?;
        right -= 16;
        canvas.bar((right, TITLE / 2 - 5), (right + 10, TITLE / 2 + 5), colour(contender))?;
        right -= 12;
    }
    Ok(())
}

/// A contender's colour, the same in every chart.
fn colour(contender: &str) -> RGBColor {
    const OTHERS: [RGBColor; 4] = [
        RGBColor(0x2a, 0x9d, 0x7f),
        RGBColor(0xa8, 0x6b, 0xc4),
        RGBColor(0xc7, 0x5b, 0x6a),
        RGBColor(0x7f, 0x9a, 0x2f),
    ];
    match contender {
        "awa" => RGBColor(0x3d, 0x84, 0xd1),
        "plain table" => RGBColor(0xd9, 0x8a, 0x2b),
        "floor" => RGBColor(0x8f, 0x97, 0xa1),
        other => OTHERS[other.bytes().map(usize::from).sum::<usize>() % OTHERS.len()],
    }
}

/// The amount of a group's samples with its name, if they have a positive one.
fn amount(group: &Group<'_>) -> Option<(&'static str, f64)> {
    Some((AMOUNT, *group[0].figures.get(AMOUNT)?)).filter(|(_, amount)| *amount > 0.0)
}

/// Spread of a measure over runs. `None`: no run measured it.
fn spread(group: &Group<'_>, measure: Measure) -> Option<Spread> {
    Spread::of(group.iter().filter_map(|sample| measure.of(sample)).collect())
}

/// The panels' measures and their places, from left to right.
fn columns() -> [(Measure, Column); 2] {
    let width = (WIDTH - 2 * MARGIN - GUTTER) / 2;
    let column = |left| Column { left, right: left + width };
    [(Measure::Rate, column(MARGIN)), (Measure::ServerCpu, column(MARGIN + width + GUTTER))]
}

impl Measure {
    /// `None`: not measured.
    fn of(self, sample: &Sample) -> Option<f64> {
        let cost = &sample.cost;
        match self {
            Self::Rate => Some(cost.rate()),
            Self::ServerCpu => cost.each(cost.server_cpu_us),
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Rate => "jobs a second",
            Self::ServerCpu => "server CPU, µs a job",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meter::Cost;

    fn sample(workers: u32, contender: &str, seconds: f64) -> Sample {
        let cost =
            Cost { jobs: 1_000, seconds, server_cpu_us: Some(seconds * 1e4), ..Cost::default() };
        Sample::new(SCENARIO, format!("{workers} worker(s)"), contender, cost)
            .with(AMOUNT, workers.into())
    }

    fn charted(samples: &[Sample]) -> String {
        let groups: Vec<Group<'_>> = samples.iter().map(|sample| vec![sample]).collect();
        draw(&Vec::from_iter(&groups)).unwrap()
    }

    /// Checks that every element is closed by its own name, and that text holds no bare `>`.
    fn check_well_formed(svg: &str) {
        let mut open = Vec::new();
        let mut rest = svg;
        while let Some(start) = rest.find('<') {
            let text = &rest[..start];
            assert!(!text.contains('>'), "{text}");
            let end = start + rest[start..].find('>').expect("a tag ends");
            let tag = &rest[start + 1..end];
            let name = tag.trim_matches('/').split_whitespace().next().expect("a tag has a name");
            if tag.starts_with('/') {
                assert_eq!(open.pop(), Some(name));
            } else if !tag.ends_with('/') && !tag.starts_with(['?', '!']) {
                open.push(name);
            }
            rest = &rest[end + 1..];
        }
        assert!(open.is_empty() && rest.trim().is_empty(), "{open:?} {rest}");
    }

    #[test]
    fn each_contender_becomes_a_line() {
        let svg =
            charted(&[sample(1, "awa", 0.01), sample(8, "awa", 0.02), sample(8, "a < b & c", 4.0)]);
        check_well_formed(&svg);
        for text in
            ["<polyline", "a &lt; b &amp; c", "awa", "jobs a second", "server CPU, µs a job"]
        {
            assert!(svg.contains(text), "{text} is missing in {svg}");
        }
    }

    #[test]
    fn nothing_lies_outside() {
        let svg = charted(&[sample(1, "awa", 1e-9), sample(8, "awa", 1e9)]);
        let numbers = |name: &str| {
            let name = format!(" {name}=\"");
            let found = svg.split(&name).skip(1).map(|rest| rest.split('"').next().unwrap());
            found.map(|number| number.parse::<i32>().unwrap()).collect::<Vec<_>>()
        };
        let height = numbers("height")[0];
        assert!(numbers("x").iter().all(|x| (0..=WIDTH).contains(x)), "{svg}");
        assert!(numbers("y").iter().all(|y| (0..=height).contains(y)), "{svg}");
    }

    #[test]
    fn contenders_keep_their_colours() {
        let colours = ["awa", "plain table", "floor"].map(colour);
        assert!(colours[0] != colours[1] && colours[1] != colours[2] && colours[0] != colours[2]);
        assert_eq!(colour("awa, 4 queues"), colour("awa, 4 queues"));
    }
}
