//! Generates the manual's tables from the samples in `bench/report.json` and `bench/network.json`.
//! `bench/tables.txt` has the layout and describes its format.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};

use crate::conditions::Conditions;
use crate::report::{Report, Spread, short};
use crate::scenario::{distance, mix};

const LAYOUT: &str = "bench/tables.txt";
const REPORT: &str = "bench/report.json";
/// The scenarios `distance` and `mix` have a report of their own, because they are run with other options.
const NETWORK: &str = "bench/network.json";
const MARKER: &str = "<!-- generated: ";
/// A median needs this many samples, unless a † marks its line or its block's first line.
const SAMPLES_MIN: usize = 3;

/// Generated lines, and where they belong.
struct Block<'a> {
    page: &'a str,
    name: &'a str,
    lines: Vec<String>,
}

/// Rewrites the pages from the kept reports, or from new reports, which replace them. Nothing is written unless they have every figure.
pub(crate) fn publish(new: Option<&Path>, new_network: Option<&Path>) -> Result<()> {
    let report = new.map_or_else(read_kept, read_report)?;
    let network = new_network.map_or_else(read_kept_network, |new| read_report(new).map(Some))?;
    let mut files = pages(&report, network.as_ref())?;
    if let Some(network) = &network {
        files.push((in_repository(NETWORK), one_sample_per_line(network)?));
    }
    files.push((in_repository(REPORT), one_sample_per_line(&report)?));
    for (path, text) in files {
        fs::write(&path, text).with_context(|| format!("writing {}", path.display()))?;
    }
    Ok(())
}

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).with_context(|| format!("reading {}", path.display()))
}

fn read_kept() -> Result<Report> {
    read_report(&in_repository(REPORT))
}

fn read_kept_network() -> Result<Option<Report>> {
    let path = in_repository(NETWORK);
    path.exists().then(|| read_report(&path)).transpose()
}

fn read_report(path: &Path) -> Result<Report> {
    serde_json::from_str(&read(path)?).with_context(|| format!("parsing {}", path.display()))
}

fn one_sample_per_line(report: &Report) -> Result<String> {
    let conditions = serde_json::to_string(&report.conditions)?;
    let samples: Result<Vec<_>, _> = report.samples.iter().map(serde_json::to_string).collect();
    Ok(format!("{{\"conditions\":{conditions},\"samples\":[\n{}\n]}}\n", samples?.join(",\n")))
}

/// Each page that has generated blocks, with the reports' figures in them.
fn pages(report: &Report, network: Option<&Report>) -> Result<Vec<(PathBuf, String)>> {
    let mut layout = read(&in_repository(LAYOUT))?;
    let mut report = report.clone();
    if let Some(network) = network {
        layout = layout.replace("{network machine}", &machine(&network.conditions)?);
        // No median may span two runs.
        let is_network = |scenario: &str| [distance::SCENARIO, mix::SCENARIO].contains(&scenario);
        report.samples.retain(|sample| !is_network(&sample.scenario));
        let added = network.samples.iter().filter(|sample| is_network(&sample.scenario));
        report.samples.extend(added.cloned());
    }
    let mut blocks = blocks(&layout, &report)?;
    blocks.sort_by_key(|block| block.page);
    let page = |blocks: &[Block<'_>]| {
        let path = in_repository(blocks[0].page);
        let text = blocks.iter().try_fold(read(&path)?, |text, block| block.insert(&text))?;
        let (page, markers) = (blocks[0].page, text.matches(MARKER).count());
        ensure!(markers == blocks.len(), "{page} has a marker that {LAYOUT} does not fill");
        Ok((path, text))
    };
    blocks.chunk_by(|a, b| a.page == b.page).map(page).collect()
}

fn blocks<'a>(layout: &'a str, report: &Report) -> Result<Vec<Block<'a>>> {
    let (mut blocks, mut prefix) = (Vec::<Block<'a>>::new(), "");
    for (line, number) in layout.lines().zip(1..) {
        let place = || format!("{LAYOUT}:{number}");
        if let Some(head) = line.strip_prefix("= ") {
            let (page, name) =
                head.split_once(' ').context("expected `= PAGE NAME`").with_context(place)?;
            blocks.push(Block { page, name, lines: Vec::new() });
        } else if let Some(case) = line.strip_prefix("@ ") {
            prefix = case;
        } else if !line.is_empty() && !line.starts_with('#') {
            let block = blocks.last_mut().context("no block has begun").with_context(place)?;
            let is_marked =
                line.contains('†') || block.lines.first().is_some_and(|first| first.contains('†'));
            let samples_min = if is_marked { 1 } else { SAMPLES_MIN };
            block.lines.push(fill(line, prefix, report, samples_min).with_context(place)?);
        }
    }
    Ok(blocks)
}

impl Block<'_> {
    /// Replaces the lines between this block's marker and the next blank line.
    fn insert(&self, page: &str) -> Result<String> {
        let marker = format!("{MARKER}{} -->\n", self.name);
        let (before, after) =
            page.split_once(&marker).with_context(|| format!("{} lacks {marker}", self.page))?;
        let rest: String =
            after.split_inclusive('\n').skip_while(|line| !line.trim().is_empty()).collect();
        Ok(format!("{before}{marker}{}\n{rest}", self.lines.join("\n")))
    }
}

/// Replaces each `{…}` of a line with its value.
fn fill(line: &str, prefix: &str, report: &Report, samples_min: usize) -> Result<String> {
    let (mut filled, mut rest) = (String::new(), line);
    while let Some((before, after)) = rest.split_once('{') {
        let (field, after) = after.split_once('}').context("a `{` is not closed")?;
        filled.push_str(before);
        filled.push_str(&match field.split("; ").collect::<Vec<_>>()[..] {
            ["machine"] => machine(&report.conditions)?,
            [contender, figure] => median(report, prefix, contender, figure, samples_min)?,
            [end, contender, figure] => {
                median(report, &format!("{prefix} {end}"), contender, figure, samples_min)?
            }
            _ => bail!("{{{field}}} names no figure"),
        });
        rest = after;
    }
    Ok(filled + rest)
}

/// A figure's median, with three significant digits. `case` is `SCENARIO: CASE`.
fn median(
    report: &Report,
    case: &str,
    contender: &str,
    figure: &str,
    samples_min: usize,
) -> Result<String> {
    let (name, divisor) = figure.strip_suffix(" / 1000").map_or((figure, 1.0), |name| (name, 1e3));
    let samples = report.samples.iter().filter(|sample| {
        sample.contender == contender && format!("{}: {}", sample.scenario, sample.case) == case
    });
    let values: Vec<_> = samples.filter_map(|sample| sample.figure(name)).collect();
    let count = values.len();
    let spread = Spread::of(values).filter(|_| count >= samples_min).with_context(|| {
        format!("the report has {count} of {samples_min} samples of {case}: {contender}: {name}")
    })?;
    Ok(short(format!("{:.2e}", spread.median / divisor).parse()?))
}

fn machine(conditions: &Conditions) -> Result<String> {
    let Conditions { cores, memory_bytes, server, .. } = conditions;
    let server: Vec<_> = server.split(' ').take(2).collect();
    ensure!(server.len() == 2, "the report lacks the server's version");
    Ok(format!(
        "{cores} cores ({}), {} GiB, {} and PgBouncer {}",
        conditions.processor.as_deref().unwrap_or("an unknown processor"),
        memory_bytes >> 30,
        server.join(" "),
        conditions.pgbouncer.as_deref().context("the run had no PgBouncer")?,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meter::Cost;
    use crate::report::Sample;

    fn report_of(rates: &[u64]) -> Report {
        let cost = |jobs| Cost { jobs, seconds: 1.0, ..Cost::default() };
        let samples = rates.iter().map(|jobs| Sample::new("drain", "of 5", "awa", cost(*jobs)));
        Report { samples: samples.collect(), ..read_kept().unwrap() }
    }

    #[test]
    fn the_manual_shows_the_kept_report() {
        for (path, text) in
            pages(&read_kept().unwrap(), read_kept_network().unwrap().as_ref()).unwrap()
        {
            assert!(read(&path).unwrap() == text, "run `awa-bench tables` to update {path:?}");
        }
    }

    #[test]
    fn publish_skips_nothing_that_the_manual_shows() {
        let script = read(&in_repository("bench/publish")).unwrap();
        let list = script.split_once("unpublished=(").unwrap().1.split_once("\n)").unwrap().0;
        let skipped: Vec<_> = list.split('"').skip(1).step_by(2).collect();
        let mut report = read_kept().unwrap();
        report.samples.retain(|Sample { scenario, case, contender, .. }| {
            let name = format!("{scenario}: {case}: {contender}");
            !skipped.iter().any(|text| name.contains(text))
        });
        pages(&report, read_kept_network().unwrap().as_ref()).map(drop).unwrap();
    }

    #[test]
    fn a_block_gets_rounded_medians_and_leaves_the_prose_alone() {
        let layout = "# a comment\n= a.md rates\n@ drain: of 5\n| {awa; /s} |\n\
                      @ drain: of\n| {5; awa; /s / 1000} k |\n";
        let blocks = blocks(layout, &report_of(&[7, 123_456, 900_000])).unwrap();
        let page = |rows| format!("Before\n\n<!-- generated: rates -->\n{rows}\nAfter\n");
        for old in ["", "| old |\n| rows |\n| here |\n"] {
            assert_eq!(blocks[0].insert(&page(old)).unwrap(), page("| 123,000 |\n| 123 k |\n"));
        }
        assert!(blocks[0].insert("No marker\n").is_err());
    }

    #[test]
    fn a_single_sample_must_be_marked() {
        let is_accepted = |lines| {
            blocks(&format!("= a.md rates\n@ drain: of 5\n{lines}"), &report_of(&[7])).is_ok()
        };
        let layouts = ["{awa; /s} †", "head †\n{awa; /s}", "{awa; /s}", "head\n†\n{awa; /s}"];
        assert_eq!(layouts.map(is_accepted), [true, true, false, false]);
    }

    #[test]
    fn a_figure_that_was_not_measured_is_an_error() {
        for field in ["{awa; WAL B}", "{floor; /s}", "{more; awa; /s}", "{awa}", "{awa; /s"] {
            let layout = format!("= a.md rates\n@ drain: of 5\n{field}\n");
            let error = blocks(&layout, &report_of(&[7, 8, 9])).err().unwrap();
            assert_eq!(error.to_string(), "bench/tables.txt:3", "{field}");
        }
    }
}
