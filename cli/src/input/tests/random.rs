//! Random input, intact and damaged, with serde_json as the oracle.

use awa_model_tests::random_tests::try_run;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use serde_json::{Value, json};

use super::forms::utf16;
use super::*;

/// The number of cases in `PROPTEST_CASES`, if that is set.
pub(super) fn cases_from_env(usual: u32) -> u32 {
    std::env::var_os("PROPTEST_CASES").map_or(usual, |_| ProptestConfig::default().cases)
}

/// Returns few bytes at a time, as a pipe may.
struct Trickle<'a>(&'a [u8], usize);

impl Read for Trickle<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = buffer.len().min(self.1);
        self.0.read(&mut buffer[..length])
    }
}

fn job() -> impl Strategy<Value = Value> {
    let text = r#"[a\]\[{}",:\\ \né😀\x{feff}]{0,5}"#;
    let scalar = prop_oneof![text.prop_map(Value::from), any::<i32>().prop_map(Value::from)];
    let args = scalar.prop_recursive(3, 8, 3, move |value| {
        let members = vec((text, value.clone()), 0..3).prop_map(Value::from_iter);
        prop_oneof![vec(value, 0..3).prop_map(Value::from), members]
    });
    let options = select(vec![
        json!({}),
        json!({ "in_s": 1.5, "tags": ["a"], "priority": 1 }),
        json!({ "run_at": "2026-11-30 08:15+01", "metadata": { "a": [] } }),
        json!({ "key": "k", "until": "period", "period_s": "1d" }),
    ]);
    (args, options).prop_map(|(args, mut job)| {
        (job["kind"], job["args"]) = (json!("k"), args);
        job
    })
}

/// Jobs and arrays of jobs, compact or pretty-printed.
fn document() -> impl Strategy<Value = String> {
    let value = prop_oneof![job(), vec(job(), 0..3).prop_map(Value::from)];
    let printed = (value, any::<bool>(), "|\n|\r\n| ").prop_map(|(value, is_pretty, after)| {
        if is_pretty { format!("{value:#}{after}") } else { format!("{value}{after}") }
    });
    vec(printed, 0..4).prop_map(|values| values.concat())
}

/// The args of all jobs, or `None` if the input is not a stream of JSON values.
fn expected(bytes: &[u8]) -> Option<Vec<Value>> {
    let mut jobs = Vec::new();
    let mut values = serde_json::Deserializer::from_slice(bytes).into_iter();
    while let Some(value) = values.next() {
        let next = bytes.get(values.byte_offset());
        match value.ok()? {
            // serde_json reads `1[]` as two values, but a scalar must be followed by whitespace.
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_)
                if next.is_some_and(|next| !next.is_ascii_whitespace()) =>
            {
                return None;
            }
            Value::Array(items) => jobs.extend(items),
            job => jobs.push(job),
        }
    }
    Some(jobs.iter().map(|job| job.get("args").cloned().unwrap_or(json!({}))).collect())
}

fn check(text: &str, edits: &[(Index, usize, u8)], step: usize) -> Result<(), String> {
    let mut bytes = text.as_bytes().to_vec();
    for (at, removed, inserted) in edits {
        let at = at.index(bytes.len() + 1);
        bytes.splice(at..bytes.len().min(at + removed), [*inserted]);
    }
    let read = |bytes: &[u8], step| read_jobs(Trickle(bytes, step));
    let told = |bytes: &[u8], step| read(bytes, step).map_err(|e| (e.line, e.column));
    if told(&bytes, step) != told(&bytes, usize::MAX) {
        return Err("the result depends on the size of reads".to_owned());
    }
    if let Ok(text) = std::str::from_utf8(&bytes)
        && told(&utf16(&format!("\u{feff}{text}"), u16::to_be_bytes), step) != told(&bytes, step)
    {
        return Err("the result depends on the encoding".to_owned());
    }
    if let Err(error) = super::tables::read(&bytes, "")
        && !error.starts_with("line ")
    {
        return Err(format!("no position: {error}"));
    }
    match read(&bytes, step) {
        // Both sides are `None` if the args have a number beyond a float.
        Ok(jobs) => {
            let args = jobs.iter().map(|job| serde_json::from_str(&job.args).ok());
            let args: Option<Vec<Value>> = args.collect();
            if args == expected(&bytes) { Ok(()) } else { Err(format!("misread as {jobs:?}")) }
        }
        Err(error) if edits.is_empty() => Err(error.to_string()),
        Err(error) if error.line > bytes.split(|byte| *byte == b'\n').count() => {
            Err(format!("no such line: {error}"))
        }
        Err(error) => match error.flaw {
            Flaw::Json(JsonReason::Syntax)
            | Flaw::OtherFormat
            | Flaw::UnclosedArray
            | Flaw::TrailingComma
            | Flaw::MissingComma
                if expected(&bytes).is_some() =>
            {
                Err(format!("valid JSON is rejected: {error}"))
            }
            _ => Ok(()),
        },
    }
}

#[test]
fn random_input_is_read_exactly_or_rejected() {
    let edit = (any::<Index>(), 0..4_usize, select(&b"[]{}\",:\\ \n\r1e-x\xc3\xef\xff"[..]));
    let cases = (document(), vec(edit, 0..3), 1..9_usize);
    try_run(cases_from_env(500), None, &cases, |(text, edits, step)| check(&text, &edits, step))
        .unwrap_or_else(|failure| panic!("{failure}"));
}

#[test]
fn any_time_is_read_or_rejected() {
    let piece = select(Vec::from_iter(
        "2026-11-30|30.11.2026|Nov|Mon,|9999|0000|08:15|:59|:60|.999999999|T|Z|UTC|+01:00|-23|Europe/London|PM|[|]|(|)|\
         in|ago|now|from|P|PT|1.5|1e9|1e-9|99999999999999999999|-|.|,|/|:|d|w|h|min|s|us|é|µ|０| | | "
            .split('|'),
    ));
    let check = |(field, pieces): (&str, Vec<&str>)| {
        let job = json!({ "kind": "k", field: pieces.concat() }).to_string();
        match read_jobs(job.as_bytes()).map_err(|error| error.to_string()) {
            Ok(mut jobs) => jobs.remove(0).into_job("q").map(drop).map_err(|e| e.to_string()),
            Err(error) if error.contains(&format!("$.{field}: ")) => Ok(()),
            Err(error) => Err(error),
        }
    };
    let cases = (select(&["run_at", "in_s", "deadline_s"][..]), vec(piece, 0..7));
    try_run(cases_from_env(1_000), None, &cases, check)
        .unwrap_or_else(|failure| panic!("{failure}"));
}
