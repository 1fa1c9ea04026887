//! Conditions that have their own field in an address, such as `queue=mail` for the term `queue:mail`.

use awa::{ArgMatch, Kind, QueueName, Selection};
use awa_core::query::terms;

use crate::conditions::{FROM, Fields, TO, instant, text};

const NAMES: [&str; 9] = ["queue", "kind", "error", "from", "to", "key", "arg", "args", "tag"];

/// A field's value. Browsers submit each line feed as two characters, and errors can have several lines.
pub(super) fn submitted(fields: &Fields, name: &str) -> String {
    let value = text(fields, name);
    if matches!(name, "error" | "q") { value.replace("\r\n", "\n") } else { value.to_owned() }
}

/// The fields that have a value.
pub(super) fn given(fields: &Fields) -> Vec<(&'static str, String)> {
    let all = NAMES.into_iter().map(|name| (name, submitted(fields, name)));
    all.filter(|(_, value)| !value.is_empty()).collect()
}

/// Takes each value literally. As a term, an invalid time would be free text instead of an error.
pub(super) fn selection(given: &[(&str, String)]) -> Result<Selection, String> {
    given.iter().try_fold(Selection::all(), |jobs, (name, value)| match *name {
        "queue" => {
            QueueName::existing(value).map(|_| jobs.queue(value)).map_err(|error| error.to_string())
        }
        "kind" => {
            Kind::existing(value).map(|_| jobs.kind(value)).map_err(|error| error.to_string())
        }
        "error" => Ok(jobs.error(value)),
        "from" => Ok(jobs.since(instant(FROM, value)?)),
        "to" => Ok(jobs.until(instant(TO, value)?)),
        "key" => Ok(jobs.key(value)),
        "arg" => {
            let args = ArgMatch::parse_all(value).map_err(|error| error.to_string())?;
            Ok(args.into_iter().fold(jobs, Selection::arg))
        }
        "args" => Ok(jobs.contains(value)),
        "tag" => Ok(jobs.tag(value)),
        other => Err(format!("Unknown field {other:?}.")),
    })
}

pub(super) fn as_terms(given: &[(&str, String)]) -> Vec<String> {
    // The library quotes an argument's name if it looks like a label.
    let arg = |typed: &str| match typed.parse() {
        Ok(arg) => Selection::all().arg(arg).to_string(),
        Err(_) => typed.to_owned(),
    };
    let of_field = |(name, value): &(&str, String)| match *name {
        "arg" => terms(value).map(arg).collect(),
        "args" => vec![labelled("contains", value)],
        "from" => vec![labelled("since", value)],
        "to" => vec![labelled("until", value)],
        label => vec![labelled(label, value)],
    };
    given.iter().flat_map(of_field).collect()
}

/// A term such as `kind:"send mail"`.
pub(crate) fn labelled(label: &str, value: &str) -> String {
    // The library quotes the values of all labels alike.
    Selection::all().tag(value).to_string().replacen("tag", label, 1)
}
