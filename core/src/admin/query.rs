//! Exact conditions on a job's arguments, and the query that finds a job in any state.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

use super::content::ContentFilter;
use super::filter::JobFilter;
use crate::fault::{Field, UserError};
use crate::ids::JobId;
use crate::limits::{KEY_BYTES_MAX, NAME_BYTES_MAX, NUMBER_BYTES_MAX};
use crate::names::{Kind, QueueName, check_storable};
use crate::workflow::promise::Handle;

/// The most conditions on arguments in one search, and the most names in each.
const PARTS_MAX: usize = 16;
/// The longest value that can be searched for.
const VALUE_BYTES_MAX: usize = 4 * KEY_BYTES_MAX;

const fn invalid(why: &'static str) -> UserError {
    UserError::Unsupported { why }
}

/// A value as a person types it. It equals a string with that text and, unless it was quoted, the number, boolean or `null`
/// that it spells.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SoughtValue {
    text: String,
    is_quoted: bool,
}

impl SoughtValue {
    fn new((text, is_quoted): (String, bool)) -> Result<Self, UserError> {
        if !text.is_empty() {
            check_storable(&text, Field::Args, VALUE_BYTES_MAX)?;
        }
        Ok(Self { text, is_quoted })
    }

    fn parse(typed: &str) -> Result<Self, UserError> {
        Self::new(unquoted(typed)?)
    }

    /// Whether it was written in double quotes.
    #[must_use]
    pub const fn is_quoted(&self) -> bool {
        self.is_quoted
    }

    /// The string that it equals.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The JSON number, boolean or `null` that it also equals. A number has no exponent and no trailing zeros in its fraction.
    #[must_use]
    pub fn literal(&self) -> Option<&str> {
        let text = self.text.as_str();
        if self.is_quoted || text.len() > NUMBER_BYTES_MAX {
            return None;
        }
        if ["true", "false", "null"].contains(&text) {
            return Some(text);
        }
        let unsigned = text.strip_prefix('-').unwrap_or(text);
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, "0"));
        let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
        if !is_digits(whole) || !is_digits(fraction) || (whole.len() > 1 && whole.starts_with('0'))
        {
            return None;
        }
        let short = if text.contains('.') {
            text.trim_end_matches('0').trim_end_matches('.')
        } else {
            text
        };
        Some(if short == "-0" { "0" } else { short })
    }
}

/// Requires an argument to equal a value. Parse it from text such as `order=17` or `customer.email=ada@example.com`.
///
/// - `17` equals the number 17, also as `17.0`, and the string `"17"`. A value in double quotes equals only a string.
/// - Dots separate nested names. Put a name in double quotes if it contains a dot or `=`.
/// - Where an argument is an array, any of its elements may match.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ArgMatch {
    path: Vec<String>,
    value: SoughtValue,
}

impl ArgMatch {
    /// Requires the argument at `path` to equal `value`, which is taken literally: it needs no quotes or escapes.
    ///
    /// # Errors
    /// Fails if the path is empty, or if a text is too long or contains NUL.
    pub fn new(path: &[&str], value: impl fmt::Display) -> Result<Self, UserError> {
        if !(1..=PARTS_MAX).contains(&path.len()) {
            return Err(invalid("an argument's path has 1 to 16 names"));
        }
        if path.contains(&"") {
            return Err(invalid("an argument's name is missing: write NAME=VALUE, as in order=17"));
        }
        path.iter().try_for_each(|name| check_storable(name, Field::Args, NAME_BYTES_MAX))?;
        let value = SoughtValue::new((value.to_string(), false))?;
        Ok(Self { path: path.iter().map(|name| (*name).into()).collect(), value })
    }

    /// Parses conditions that are separated by spaces. Quote a value that contains a space.
    ///
    /// # Errors
    /// Fails if one is invalid.
    pub fn parse_all(typed: &str) -> Result<Vec<Self>, UserError> {
        terms(typed).map(str::parse).collect()
    }

    /// The names that lead to the argument, outermost first.
    #[must_use]
    pub fn path(&self) -> &[String] {
        &self.path
    }

    /// The value that the argument must equal.
    #[must_use]
    pub const fn value(&self) -> &SoughtValue {
        &self.value
    }

    pub(crate) const fn check_count(all: &[Self]) -> Result<(), UserError> {
        if all.len() > PARTS_MAX {
            Err(invalid("a search compares at most 16 arguments"))
        } else {
            Ok(())
        }
    }
}

impl FromStr for ArgMatch {
    type Err = UserError;

    fn from_str(typed: &str) -> Result<Self, UserError> {
        let name = split(typed, |c| c == '=').next().unwrap_or_default();
        let value = typed
            .get(name.len() + 1..)
            .ok_or(invalid("write an argument as NAME=VALUE, as in order=17"))?;
        let path = split(name.trim(), |c| c == '.').map(|name| Ok(unquoted(name)?.0));
        let path = path.collect::<Result<Vec<_>, UserError>>()?;
        let matched = Self::new(&Vec::from_iter(path.iter().map(String::as_str)), "")?;
        Ok(Self { value: SoughtValue::parse(value)?, ..matched })
    }
}

/// What to look for in all states. Parse it from terms, all of which must hold:
///
/// | Term | Finds |
/// |---|---|
/// | `order=17` | Jobs with [that argument](ArgMatch) |
/// | `tag:vip`, `key:order-17` | Jobs with that tag or unique key |
/// | `kind:ship`, `queue:mail` | Jobs of that kind or queue |
/// | `id:17`, a handle or a signal token | That job or batch |
/// | Any other text | Jobs that have it as a tag, a unique key or the value of any argument; if it is the only term, also the job with that id |
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct JobQuery {
    /// Only this job or batch. It excludes all other conditions.
    pub id: Option<JobId>,
    /// The handle or token that `id` was taken from.
    pub handle: Option<Handle>,
    /// Only jobs with this as a tag, a unique key or the value of an argument, up to [`JobQuery::DEPTH_MAX`] levels deep.
    pub word: Option<SoughtValue>,
    /// Only jobs with all these arguments.
    pub args: Vec<ArgMatch>,
    /// Only jobs with this tag.
    pub tag: Option<String>,
    /// Only jobs with this unique key. For keys in `For`, `Forever` or `Replaced` mode, only the newest job is found.
    pub key: Option<String>,
    /// Only jobs of this kind.
    pub kind: Option<Kind>,
    /// Only jobs of this queue.
    pub queue: Option<QueueName>,
    /// Kinds that never match by their args, tags or keys.
    pub hidden_kinds: Vec<String>,
}

impl JobQuery {
    /// How deep [`JobQuery::word`] is sought in the args.
    pub const DEPTH_MAX: usize = 16;

    /// Parses terms that are already separated, such as a command's arguments.
    ///
    /// # Errors
    /// Fails if there is no term, or if one is invalid or repeated.
    pub fn from_terms<'a>(terms: impl IntoIterator<Item = &'a str>) -> Result<Self, UserError> {
        let (mut query, mut words) = (Self::default(), Vec::new());
        for term in terms {
            if !query.add_labelled(term)? {
                if let Ok(handle) = term.parse::<Handle>() {
                    once(&mut query.id, handle.id())?;
                    query.handle = Some(handle);
                } else if split(term, |c| c == '=').nth(1).is_some() {
                    query.args.push(term.parse()?);
                } else if !term.is_empty() {
                    words.push(term);
                }
            }
        }
        query.word =
            (!words.is_empty()).then(|| SoughtValue::parse(&words.join(" "))).transpose()?;
        query.check().map(|()| query)
    }

    /// Adds a term such as `tag:vip`, and returns whether it was one.
    fn add_labelled(&mut self, term: &str) -> Result<bool, UserError> {
        let Some((label, value)) = term.split_once(':') else { return Ok(false) };
        let value = || unquoted(value).map(|(text, _)| text);
        match label {
            "tag" => once(&mut self.tag, value()?)?,
            "key" => once(&mut self.key, value()?)?,
            "kind" => once(&mut self.kind, Kind::new(&value()?)?)?,
            "queue" => once(&mut self.queue, QueueName::new(&value()?)?)?,
            "id" => {
                let id =
                    value()?.parse().map_err(|_| invalid("a job id is a number, as in id:17"))?;
                once(&mut self.id, JobId(id))?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Validates the query.
    ///
    /// # Errors
    /// Fails if it has no condition, if it has an id and other conditions, or if a text is empty, too long or contains NUL.
    pub fn check(&self) -> Result<(), UserError> {
        ArgMatch::check_count(&self.args)?;
        self.tag.iter().try_for_each(|tag| check_storable(tag, Field::Tag, NAME_BYTES_MAX))?;
        self.key.iter().try_for_each(|key| check_storable(key, Field::Key, KEY_BYTES_MAX))?;
        match (self.id, self.word.is_some() || self.is_narrowed()) {
            (None, false) => {
                Err(invalid("a search needs an id, handle, key, tag or argument, as in order=17"))
            }
            (Some(_), true) => {
                Err(invalid("an id or handle names one job: leave out the other terms"))
            }
            (None, true) | (Some(_), false) => Ok(()),
        }
    }

    const fn is_narrowed(&self) -> bool {
        !self.args.is_empty()
            || self.tag.is_some()
            || self.key.is_some()
            || self.kind.is_some()
            || self.queue.is_some()
    }

    /// Whether it compares args, tags or keys.
    #[must_use]
    pub const fn reads_content(&self) -> bool {
        self.word.is_some() || !self.args.is_empty() || self.tag.is_some() || self.key.is_some()
    }

    /// Its conditions, other than the id, as lists take them.
    #[doc(hidden)]
    #[must_use]
    pub fn filters(&self) -> (JobFilter, ContentFilter) {
        let Self { word, args, tag, key, kind, queue, hidden_kinds, id: _, handle: _ } =
            self.clone();
        let content = ContentFilter {
            exact_args: args,
            tag,
            key,
            word,
            hidden_kinds,
            ..ContentFilter::default()
        };
        (JobFilter { queue, kind, ..JobFilter::default() }, content)
    }

    /// The id that it names, perhaps as its only word.
    #[must_use]
    pub fn named_id(&self) -> Option<JobId> {
        let word = self.word.as_ref().filter(|word| !word.is_quoted && !self.is_narrowed());
        self.id.or_else(|| word?.text.trim_start_matches('#').parse().ok().map(JobId))
    }
}

/// Terms are separated by spaces. Put a value in double quotes if it contains one.
impl FromStr for JobQuery {
    type Err = UserError;

    fn from_str(typed: &str) -> Result<Self, UserError> {
        Self::from_terms(terms(typed))
    }
}

fn once<T>(place: &mut Option<T>, value: T) -> Result<(), UserError> {
    let repeated = invalid("a search takes one id, tag, key, kind and queue at most");
    place.replace(value).map_or(Ok(()), |_| Err(repeated))
}

/// Splits at the whitespace that is outside double quotes.
pub fn terms(typed: &str) -> impl Iterator<Item = &str> {
    split(typed, char::is_whitespace).filter(|term| !term.is_empty())
}

/// Splits at the separators that are outside double quotes.
fn split(text: &str, is_separator: fn(char) -> bool) -> impl Iterator<Item = &str> {
    let (mut is_inside, mut is_escaped) = (false, false);
    text.split(move |c| {
        is_inside ^= c == '"' && !is_escaped;
        is_escaped = is_inside && c == '\\' && !is_escaped;
        !is_inside && is_separator(c)
    })
}

/// Removes enclosing double quotes, within which a backslash escapes the next character, and returns whether there were any.
///
/// # Errors
/// The closing quote is missing, or text follows it.
pub fn unquoted(typed: &str) -> Result<(String, bool), UserError> {
    let Some(inside) = typed.strip_prefix('"') else { return Ok((typed.into(), false)) };
    let (mut text, mut rest) = (String::new(), inside.chars());
    while let Some(c) = rest.next() {
        match c {
            '"' if rest.as_str().is_empty() => return Ok((text, true)),
            '"' => {
                return Err(invalid(
                    "text follows a closing quote: write an argument as in order=17",
                ));
            }
            '\\' => text.extend(rest.next()),
            c => text.push(c),
        }
    }
    Err(invalid("a double quote is not closed"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arg(typed: &str) -> (String, String, Option<String>) {
        let ArgMatch { path, value } = typed.parse().unwrap();
        (path.join("/"), value.text.clone(), value.literal().map(String::from))
    }

    #[test]
    fn an_argument_is_a_path_and_a_value() {
        let cases = [
            ("order=17", "order", "17", Some("17")),
            ("order=\"17\"", "order", "17", None),
            ("a.b=-9.50", "a/b", "-9.50", Some("-9.5")),
            ("n=100", "n", "100", Some("100")),
            ("n=-0.0", "n", "-0.0", Some("0")),
            ("zip=007", "zip", "007", None),
            ("hex=12e45", "hex", "12e45", None),
            ("\"a.b=\".c=x=y", "a.b=/c", "x=y", None),
            (r#"say="a \"b\" \\""#, "say", r#"a "b" \"#, None),
            ("note=", "note", "", None),
            ("paid=true", "paid", "true", Some("true")),
        ];
        for (typed, path, text, literal) in cases {
            assert_eq!(
                arg(typed),
                (path.into(), text.into(), literal.map(String::from)),
                "{typed}"
            );
        }
        for typed in ["order", "=17", "a..b=1", "a=\"b", "a=\"b\"c", "a=\0"] {
            assert!(typed.parse::<ArgMatch>().is_err(), "{typed}");
        }
    }

    #[test]
    fn a_query_has_labelled_terms_and_one_word() {
        let query: JobQuery =
            "Ada  tag:\"a b\" Lovelace city=\"New York\" kind:ship".parse().unwrap();
        assert_eq!(query.word.as_ref().map(SoughtValue::text), Some("Ada Lovelace"));
        assert_eq!((query.tag.as_deref(), query.args[0].value.text()), (Some("a b"), "New York"));
        let id = |typed: &str| typed.parse::<JobQuery>().unwrap().named_id();
        assert_eq!(["17", "#17", "id:17"].map(id), [Some(JobId(17)); 3]);
        assert_eq!(["\"17\"", "17 kind:ship", "customer:17"].map(id), [None; 3]);
        for typed in ["", " ", "tag:", "tag:a tag:b", "id:x", "id:1 kind:ship", "\"order\": 17"] {
            assert!(typed.parse::<JobQuery>().is_err(), "{typed}");
        }
    }
}
