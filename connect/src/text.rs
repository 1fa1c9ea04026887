//! Splits connection strings into parameters, by libpq's grammar: `postgresql://..` and `key=value ..`.

use std::fmt;

use crate::parameters::is_known;

/// The most characters of a path or a list of names that a message repeats.
const EXCERPT_CHARS_MAX: usize = 300;

/// Error of a connection string, or of a file that it names. Holds no value of a parameter, since
/// any value may be part of a password.
#[derive(Debug, PartialEq, Eq)]
pub struct Unusable(pub(crate) String);

impl From<&str> for Unusable {
    fn from(reason: &str) -> Self {
        Self(reason.to_owned())
    }
}

impl fmt::Display for Unusable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Unusable {}

/// An error with this text.
pub(crate) fn unusable<T>(text: impl Into<String>) -> Result<T, Unusable> {
    Err(Unusable(text.into()))
}

/// The start of `text`, for a message.
pub(crate) fn excerpt(text: impl fmt::Display) -> String {
    let text = text.to_string();
    match text.char_indices().nth(EXCERPT_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// Refers to a parameter of a malformed text, where an unknown name may be part of a password.
fn mention(name: &str) -> String {
    if is_known(name) { format!("`{name}`") } else { "an unknown parameter".to_owned() }
}

/// Parameters in the order in which they were given.
#[derive(Default)]
pub(crate) struct Parameters {
    pub(crate) pairs: Vec<(String, String)>,
    /// Whether they came from a URL, in which other clients use parameters of their own.
    pub(crate) is_url: bool,
    /// Whether the URL has an `@` after its first `/`, as it has if the password contains that character.
    pub(crate) has_late_at: bool,
}

impl Parameters {
    pub(crate) fn of_keywords(pairs: Vec<(String, String)>) -> Self {
        Self { pairs, ..Self::default() }
    }
}

/// Splits `text`. As for `psql`, a text without `=` is the name of a database.
pub(crate) fn parameters(untrimmed: &str) -> Result<Parameters, Unusable> {
    let text = untrimmed.trim();
    let rest =
        text.split_once("://").filter(|(scheme, _)| is_postgres(scheme)).map(|(_, rest)| rest);
    let is_scheme = |c: char| c.is_ascii_alphanumeric() || "+-.:".contains(c);
    match rest {
        Some(rest) => {
            let has_late_at = rest.split_once('/').is_some_and(|(_, path)| path.contains('@'));
            Ok(Parameters { pairs: url(rest)?, is_url: true, has_late_at })
        }
        // URLs of JDBC and the like: taken for a database's name, the text with its
        // password would be sent to the default server.
        None if text.split_once("://").is_some_and(|(scheme, _)| scheme.chars().all(is_scheme)) => {
            unusable("the URL has an unsupported scheme: it must begin with `postgresql://`")
        }
        None if text.is_empty() => Ok(Parameters::default()),
        None if !text.contains('=') => {
            Ok(Parameters::of_keywords(vec![("dbname".to_owned(), text.to_owned())]))
        }
        // The last value can end with an escaped space.
        None => Ok(Parameters::of_keywords(keywords(untrimmed)?)),
    }
}

/// SQLAlchemy appends its driver to the scheme, as in `postgresql+asyncpg`. The last three names are those of Django's URL parsers.
fn is_postgres(scheme: &str) -> bool {
    let (database, driver) = scheme.split_once('+').unwrap_or((scheme, ""));
    ["postgresql", "postgres", "postgis", "pgsql", "psql"].contains(&database)
        && driver.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// `user:password@host:port,host:port/dbname?name=value&..`, each part optional.
fn url(text: &str) -> Result<Vec<(String, String)>, Unusable> {
    let mut pairs = Vec::new();
    let mut add = |name: &str, value: &str| {
        if !value.is_empty() {
            pairs.push((name.to_owned(), value.to_owned()));
        }
    };
    let (login, rest) = match text.find(['@', '/']) {
        Some(at) if text[at..].starts_with('@') => (&text[..at], &text[at + 1..]),
        Some(_) | None => ("", text),
    };
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    add("user", &decoded(user, "the user")?);
    add("password", &decoded(password, "the password")?);
    let (servers, rest) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    if servers.contains('@') {
        return unusable(
            "there are several `@` before the database: write `%40` within a user or a password",
        );
    }
    let (hosts, ports) = servers_of(servers)?;
    add("host", &hosts);
    add("port", &ports);
    let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
    add("dbname", &decoded(path.strip_prefix('/').unwrap_or(path), "the database")?);
    for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
        let Some((name, value)) = parameter.split_once('=') else {
            return unusable("a parameter after the `?` has no `=`");
        };
        let name = decoded(name, "a parameter's name")?;
        let value = decoded(value, &format!("the value of {}", mention(&name)))?;
        pairs.push((name, value));
    }
    Ok(pairs)
}

/// The hosts and the ports of a URL, each joined by commas; no ports where none is given.
fn servers_of(servers: &str) -> Result<(String, String), Unusable> {
    let (mut hosts, mut ports) = (Vec::new(), Vec::new());
    for server in servers.split(',') {
        let (host, port) = match server.strip_prefix('[') {
            Some(bracketed) => match bracketed.split_once(']') {
                Some((host, "")) => (host, ""),
                Some((host, rest)) if rest.starts_with(':') => (host, &rest[1..]),
                Some(_) | None => {
                    return unusable("an IPv6 address is not written as `[::1]:5432`");
                }
            },
            None => server.split_once(':').unwrap_or((server, "")),
        };
        hosts.push(decoded(host, "a host")?);
        ports.push(decoded(port, "a port")?);
    }
    let ports = if ports.iter().all(String::is_empty) { String::new() } else { ports.join(",") };
    Ok((hosts.join(","), ports))
}

/// Resolves `%2F` and the like.
fn decoded(text: &str, what: &str) -> Result<String, Unusable> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((&first, after)) = rest.split_first() {
        rest = after;
        if first != b'%' {
            bytes.push(first);
            continue;
        }
        let digit = |at: usize| after.get(at).and_then(|b| char::from(*b).to_digit(16));
        match (digit(0), digit(1)) {
            (Some(high), Some(low)) if high + low > 0 => bytes.push((high * 16 + low) as u8),
            (Some(_) | None, Some(_) | None) => {
                return unusable(format!("{what} has a `%` without two digits: write `%25`"));
            }
        }
        rest = &after[2..];
    }
    String::from_utf8(bytes).or_else(|_| unusable(format!("{what} is not UTF-8")))
}

/// `name=value name='other value'`, with `\` before a quote or a backslash.
fn keywords(text: &str) -> Result<Vec<(String, String)>, Unusable> {
    let mut pairs: Vec<(String, String)> = Vec::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let end = rest.find(|c: char| c == '=' || c.is_whitespace()).unwrap_or(rest.len());
        let (name, after) = rest.split_at(end);
        let Some(after) = after.trim_start().strip_prefix('=') else {
            let place = pairs
                .last()
                .map_or("at its start".to_owned(), |p| format!("after {}", mention(&p.0)));
            return unusable(format!(
                "{place} is a word without `=`: quote a value that contains spaces"
            ));
        };
        let (value, after) = value(after.trim_start(), name)?;
        pairs.push((name.to_owned(), value));
        rest = after.trim_start();
    }
    Ok(pairs)
}

/// The value at the start of `text`, and the text after it.
fn value<'a>(text: &'a str, name: &str) -> Result<(String, &'a str), Unusable> {
    let (quoted, text) = match text.strip_prefix('\'') {
        Some(text) => (true, text),
        None => (false, text),
    };
    let mut value = String::new();
    let mut characters = text.char_indices();
    while let Some((at, character)) = characters.next() {
        match character {
            '\\' => value.extend(characters.next().map(|(_, escaped)| escaped)),
            '\'' if quoted => return Ok((value, &text[at + 1..])),
            blank if blank.is_whitespace() && !quoted => return Ok((value, &text[at..])),
            other => value.push(other),
        }
    }
    if quoted {
        return unusable(format!("the value of {} has no closing quote", mention(name)));
    }
    Ok((value, ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> String {
        match parameters(text) {
            Ok(read) => read.pairs.iter().map(|(n, v)| format!("{n}={v};")).collect(),
            Err(error) => format!("error: {error}"),
        }
    }

    #[test]
    fn both_forms_are_read_as_libpq_reads_them() {
        for (text, expected) in [
            ("", ""),
            ("app", "dbname=app;"),
            ("postgresql://", ""),
            ("postgresql+psycopg_async://db/app", "host=db;dbname=app;"),
            ("postgis://db/app", "host=db;dbname=app;"),
            ("postgres://db.example.org", "host=db.example.org;"),
            ("postgresql://ada:s%40cret@db/app", "user=ada;password=s@cret;host=db;dbname=app;"),
            ("postgresql://ada@/app?host=/run/pg", "user=ada;dbname=app;host=/run/pg;"),
            ("postgresql://%2Frun%2Fpg:5433/app", "host=/run/pg;port=5433;dbname=app;"),
            ("postgresql://a:1,b/app", "host=a,b;port=1,;dbname=app;"),
            ("postgresql://[::1]:9,[::2]?sslmode=require", "host=::1,::2;port=9,;sslmode=require;"),
            ("postgresql:///app?options=-c%20a%3Db&x=", "dbname=app;options=-c a=b;x=;"),
            ("host=a port = 5433  user='ada l'", "host=a;port=5433;user=ada l;"),
            (r"password='it\'s\\' dbname=a\ b", r"password=it's\;dbname=a b;"),
            (r"password=a\ ", "password=a ;"),
            ("user='' host=", "user=;host=;"),
        ] {
            assert_eq!(read(text), expected, "{text}");
        }
    }

    /// Errors quote nothing of a malformed text: any part of it may be a password.
    #[test]
    fn a_malformed_text_is_refused_without_a_word_of_it() {
        for (text, expected) in [
            ("password=my secret host=a", "after `password` is a word without `=`"),
            ("password='secret", "the value of `password` has no closing quote"),
            ("postgresql://ada:p@secret@db/app", "several `@`"),
            ("postgresql://ada:secret%@db/app", "the password has a `%` without two digits"),
            ("postgresql://ada:secret%00@db/app", "the password has a `%`"),
            ("postgresql://db/app?secret", "has no `=`"),
            ("postgresql://[::1/app", "an IPv6 address"),
            ("mysql+aiomysql://ada:secret@db/app", "it must begin with `postgresql://`"),
            ("jdbc:postgresql://db/app?password=secret", "it must begin with `postgresql://`"),
        ] {
            let said = read(text);
            assert!(said.starts_with("error: ") && said.contains(expected), "{text}: {said}");
            assert!(!said.contains("secret"), "{said}");
        }
    }
}
