//! Reads and writes a selection as terms. It extends the grammar of `JobQuery`, which reads the terms that the two share.

use std::fmt;
use std::str::FromStr;

use awa_driver::core::query::{terms, unquoted};
use awa_driver::core::{ArgMatch, JobId, JobQuery, JobState, SoughtValue, UserError};

use super::selection::{Selection, Time};

/// One condition.
pub(super) enum Term<'a> {
    /// A label, its meaning in words, and its value.
    Labelled(&'static str, &'static str, String),
    Arg(&'a ArgMatch),
    Word(&'a SoughtValue),
}

impl Selection {
    /// Parses terms that are already separated, such as a command's arguments.
    ///
    /// # Errors
    /// Fails if there is no term, or if one is invalid or repeated.
    pub fn from_terms<'a>(terms: impl IntoIterator<Item = &'a str>) -> Result<Self, UserError> {
        Self::all().and_terms(terms)
    }

    /// Adds terms, of which `group:` may refer to its queue.
    #[doc(hidden)]
    pub fn and_terms<'a>(
        self,
        terms: impl IntoIterator<Item = &'a str>,
    ) -> Result<Self, UserError> {
        let terms = Vec::from_iter(terms.into_iter().filter(|term| !term.is_empty()));
        let has_queue = self.queue.is_some() || terms.iter().any(|term| term.starts_with("queue:"));
        let (mut all, mut ids, mut rest) = (self, Vec::new(), Vec::new());
        for term in &terms {
            if let Some(Ok(id)) = term.strip_prefix("id:").map(str::parse) {
                ids.push(JobId(id));
            } else if let Some(own) = labelled(term, has_queue)? {
                all = all.and(own)?;
            } else {
                rest.push(*term);
            }
        }
        if !rest.is_empty() || terms.is_empty() {
            all = all.and(JobQuery::from_terms(rest)?.into())?;
        }
        if ids.is_empty() { Ok(all) } else { all.and(Self::ids(ids)) }
    }

    pub(super) fn terms(&self) -> Vec<Term<'_>> {
        let Self { ids, handle: _, states, queue, kind, error, cause, since, until, content } =
            self;
        let states = Vec::from_iter(states.iter().map(|state| state.as_str())).join(",");
        let [since, until] = [since, until].map(|time| time.map(|time| time.to_string()));
        let labelled = [
            ("state", "state is", &Some(states).filter(|states| !states.is_empty())),
            ("queue", "queue is", queue),
            ("group", "group is", &content.group),
            ("kind", "kind is", kind),
            ("tag", "a tag is", &content.tag),
            ("key", "unique key is", &content.key),
            ("error", "last error contains", error),
            ("cause", "last error has the cause", cause),
            ("try-error", "the error of a failed try contains", &content.try_error),
            ("reason", "cannot run for a reason that contains", &content.reason),
            ("contains", "args contain", &content.args),
            ("since", "finished or enqueued since", &since),
            ("until", "finished or enqueued until", &until),
        ];
        let ids = ids.iter().flatten().map(|id| Term::Labelled("id", "id is", id.to_string()));
        ids.chain(labelled.into_iter().filter_map(|(label, meaning, value)| {
            Some(Term::Labelled(label, meaning, value.clone()?))
        }))
        .chain(content.exact_args.iter().map(Term::Arg))
        .chain(content.word.iter().map(Term::Word))
        .collect()
    }

    /// The conditions in words, such as `kind is ship, and argument order is 17`.
    #[must_use]
    pub fn describe(&self) -> String {
        let parts = self.terms().into_iter().map(|term| match term {
            Term::Labelled(_, meaning, value) => {
                format!("{meaning} {}", plain_or_quoted(&value, ""))
            }
            Term::Arg(arg) => format!("argument {} is {}", path(arg), sought(arg.value(), "")),
            Term::Word(word) => {
                let hint = if word.text().starts_with("group:") {
                    " (to select a group, add its queue:NAME)"
                } else {
                    ""
                };
                format!("a tag, the unique key or any argument is {}{hint}", quoted(word.text()))
            }
        });
        match (Vec::from_iter(parts), &self.ids) {
            (parts, None) if parts.is_empty() => "any job".to_owned(),
            (parts, None) => parts.join(", and "),
            (parts, Some(_)) => parts.join(", or "),
        }
    }
}

/// `None` for other terms, and if the value does not fit the label: a tag such as `state:ohio` stays free text.
fn labelled(term: &str, has_queue: bool) -> Result<Option<Selection>, UserError> {
    let Some((label, value)) = term.split_once(':') else { return Ok(None) };
    let (all, text) = (Selection::all(), || unquoted(value).map(|(text, _)| text));
    Ok(match label {
        "state" => text()?
            .split(',')
            .try_fold(all, |all, word| Some(all.state(JobState::from_word(word)?))),
        "group" if has_queue => Some(all.group(&text()?)),
        "error" if !value.is_empty() => Some(all.error(&text()?)),
        "cause" if !value.is_empty() => Some(all.cause(&text()?)),
        "try-error" => Some(all.try_error(&text()?)),
        "reason" => Some(all.reason(&text()?)),
        "contains" if !value.is_empty() => Some(all.contains(&text()?)),
        "since" => time(&text()?, false)?.map(|since| Selection { since: Some(since), ..all }),
        "until" => time(&text()?, true)?.map(|until| Selection { until: Some(until), ..all }),
        _ => None,
    })
}

#[cfg(feature = "parse")]
fn time(text: &str, is_end: bool) -> Result<Option<Time>, UserError> {
    use crate::parse::{TimeParser, When};
    /// The years 0 to 9999 in Unix microseconds. No other time can be written back as a term.
    const YEARS_US: std::ops::Range<i64> = -62_167_219_200_000_000..253_402_300_800_000_000;
    let parser = TimeParser::past().assume_utc();
    match if is_end { parser.end_of_period() } else { parser }.parse(text) {
        Ok(When::At(at)) if YEARS_US.contains(&at.unix_us()) => Ok(Some(Time::At(at))),
        Ok(When::At(_)) => {
            Err(UserError::Unsupported { why: "since: and until: take the years 0 to 9999 in UTC" })
        }
        Ok(When::Ago(age)) => Ok(Some(Time::Ago(age))),
        Ok(When::In(delay)) if delay.is_zero() => Ok(Some(Time::Ago(delay))),
        Ok(When::In(_)) => {
            Err(UserError::Unsupported { why: "since: and until: take a timestamp or an age" })
        }
        Err(_) => Ok(None),
    }
}

#[cfg(not(feature = "parse"))]
fn time(_: &str, _: bool) -> Result<Option<Time>, UserError> {
    Err(UserError::Unsupported { why: "since: and until: need the `parse` feature" })
}

pub(super) fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\""))
}

/// Quotes a text if it has whitespace, a quote or any of the `special` characters.
pub(super) fn plain_or_quoted(text: &str, special: &str) -> String {
    let is_special = |c: char| c.is_whitespace() || c == '"' || special.contains(c);
    if text.is_empty() || text.contains(is_special) { quoted(text) } else { text.to_owned() }
}

fn sought(value: &SoughtValue, special: &str) -> String {
    if value.is_quoted() { quoted(value.text()) } else { plain_or_quoted(value.text(), special) }
}

fn path(arg: &ArgMatch) -> String {
    Vec::from_iter(arg.path().iter().map(|name| plain_or_quoted(name, ".=:"))).join(".")
}

impl fmt::Display for Term<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Labelled(label, _, value) => write!(f, "{label}:{}", plain_or_quoted(value, "")),
            Self::Arg(arg) => write!(f, "{}={}", path(arg), sought(arg.value(), "")),
            Self::Word(word) => f.write_str(&sought(word, "=:")),
        }
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // With all six digits, because an end that is given in seconds includes the whole second.
            Self::At(at) => write!(
                f,
                "{}.{:06}Z",
                at.utc().replace(' ', "T"),
                at.unix_us().rem_euclid(1_000_000)
            ),
            Self::Ago(age) => {
                let seconds = format!("{}.{:09}", age.as_secs(), age.subsec_nanos());
                write!(f, "{}s ago", seconds.trim_end_matches('0').trim_end_matches('.'))
            }
        }
    }
}

/// Terms are separated by spaces. Put a value in double quotes if it contains one.
impl FromStr for Selection {
    type Err = UserError;

    fn from_str(typed: &str) -> Result<Self, UserError> {
        Self::from_terms(terms(typed))
    }
}

impl fmt::Display for Selection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.terms().iter().map(Term::to_string)).join(" "))
    }
}
