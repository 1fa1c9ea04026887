//! Reads the list of installations, and selects those that a command addresses.

use std::path::{Path, PathBuf};

use awa::Installations;

use crate::input::read_text;
use crate::options::installations::Selection;
use crate::output::Failed;

/// Room for thousands of installations.
const FILE_BYTES_MAX: usize = 1 << 20;

const USAGE: u8 = 2;

/// An installation's name and connection string.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Listed {
    pub(crate) name: String,
    pub(crate) url: String,
}

pub(super) fn usage(why: impl std::fmt::Display) -> Failed {
    Failed::input(why).with_code(USAGE)
}

pub(super) fn names(list: &[Listed]) -> String {
    list.iter().map(|listed| listed.name.as_str()).collect::<Vec<_>>().join(", ")
}

/// The selected installations in the order of the list, which is empty if there is no list.
pub(crate) fn select(selection: &Selection, has_url: bool) -> Result<Vec<Listed>, Failed> {
    let of_jobs: Vec<&String> = selection.of_jobs.iter().flatten().collect();
    let Some(path) = path(selection, has_url)? else {
        return selection.on.iter().chain(of_jobs).next().map_or(Ok(Vec::new()), |name| {
            let why = "no list is in use: set --installations or $AWA_INSTALLATIONS";
            Err(usage(format!("cannot find installation {name:?}, because {why}")))
        });
    };
    let mut list = read(&path)?;
    let is_listed = |name: &String| list.iter().any(|listed| listed.name == *name);
    if let Some(name) = selection.on.iter().chain(of_jobs.clone()).find(|name| !is_listed(name)) {
        let (path, names) = (path.display(), names(&list));
        let hint = if name.contains(',') { ". Give --on once for each name" } else { "" };
        return Err(Failed::input(format!(
            "{path} has no installation {name:?}; it lists {names}{hint}"
        )));
    }
    if let Some(&first) = of_jobs.first() {
        // Ids repeat between installations, so a bare id beside a name is never guessed at.
        let has_bare = selection.of_jobs.contains(&None) && selection.on.is_empty();
        if has_bare || selection.on.iter().chain(of_jobs).any(|name| name != first) {
            return Err(usage("all jobs, and --on, must name the same installation"));
        }
        list.retain(|listed| listed.name == *first);
    } else if !selection.on.is_empty() {
        list.retain(|listed| selection.on.contains(&listed.name));
    }
    Ok(list)
}

fn path(selection: &Selection, has_url: bool) -> Result<Option<PathBuf>, Failed> {
    match (&selection.installations, has_url) {
        (Some(_), true) => Err(usage("--installations and --database-url cannot be combined")),
        (Some(path), false) => Ok(Some(path.clone())),
        (None, true) => Ok(None),
        (None, false) => Ok(std::env::var_os("AWA_INSTALLATIONS")
            .filter(|path| !path.is_empty())
            .map(PathBuf::from)),
    }
}

fn read(path: &Path) -> Result<Vec<Listed>, Failed> {
    // Somebody may have put the list itself, with its passwords, where its path belongs.
    let given = path.to_string_lossy();
    if (given.contains("://") || given.contains('=')) && !path.exists() {
        return Err(usage(
            "--installations and $AWA_INSTALLATIONS take the path of a file, not URLs",
        ));
    }
    let reading = format!("read {}", path.display());
    let file = std::fs::File::open(path).map_err(|error| Failed::other(&reading, error))?;
    let text =
        read_text(file, None, FILE_BYTES_MAX).map_err(|error| Failed::other(&reading, error))?;
    parse(&text).map_err(|why| Failed::input(format!("{}: {why}", path.display())))
}

/// No error quotes a line, which may contain a password.
fn parse(text: &str) -> Result<Vec<Listed>, String> {
    let (mut list, mut checked) = (Vec::<Listed>::new(), Installations::new());
    for (number, line) in (1..).zip(text.lines()) {
        // Concatenated files have a byte order mark before each of their first lines.
        let line = line.trim_start_matches('\u{feff}').trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (name, url) = line.split_once('=').unwrap_or_default();
        let (name, url) = (name.trim(), unquoted(url.trim()));
        let is_url = url.contains("://") || url.contains('=');
        // A line that begins with `host=` is a connection string without a name.
        if !is_url || name.contains([':', ' ']) || ["host", "dbname", "user"].contains(&name) {
            return Err(format!(
                "line {number}: write NAME = URL, as in eu = postgresql://db-eu/shop"
            ));
        }
        if has_comment(url) {
            return Err(format!("line {number}: put the comment on a line of its own"));
        }
        checked =
            checked.with(name, url, "awa").map_err(|error| format!("line {number}: {error:#}"))?;
        if let Some(Listed { name: first, .. }) = list.iter().find(|listed| listed.url == url) {
            return Err(format!("line {number}: {name} has the same connection string as {first}"));
        }
        list.push(Listed { name: name.to_owned(), url: url.to_owned() });
    }
    if list.is_empty() { Err("it lists no installation".to_owned()) } else { Ok(list) }
}

/// Whether a word begins with `#`. A quoted value, such as a password, may contain one.
fn has_comment(url: &str) -> bool {
    let after_quotes = url.rsplit('\'').next().unwrap_or(url);
    after_quotes.contains(" #") || after_quotes.contains("\t#")
}

fn unquoted(text: &str) -> &str {
    let inside = |quote| text.strip_prefix(quote)?.strip_suffix(quote);
    inside('"').or_else(|| inside('\'')).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_read_as_people_save_it() {
        let text = "\u{feff}# shards\r\n\r\neu = postgresql://a/shop?sslmode=disable\r\nus=\"host=b dbname=shop\"";
        let expected =
            [("eu", "postgresql://a/shop?sslmode=disable"), ("us", "host=b dbname=shop")];
        let file = tempfile::NamedTempFile::new().unwrap();
        let saved = |bytes: &[u8]| {
            std::fs::write(file.path(), bytes).unwrap();
            read(file.path()).map_err(|error| error.to_string())
        };
        for text in [text, &text[3..], &text.replace('\n', ""), &text.replace('\r', "")] {
            let marked = format!("\u{feff}{text}");
            let utf16 = [u16::to_le_bytes, u16::to_be_bytes]
                .map(|bytes| marked.encode_utf16().flat_map(bytes).collect::<Vec<_>>());
            for bytes in [text.as_bytes(), &utf16[0], &utf16[1]] {
                let list = saved(bytes).unwrap();
                assert!(list.iter().map(|it| (&*it.name, &*it.url)).eq(expected), "{text:?}");
            }
        }
        let why = saved(b"# shards\reu = host=a password=secret\xe9").err().unwrap();
        assert!(
            why.contains("line 2") && why.contains("not valid UTF-8") && !why.contains("secret"),
            "{why}"
        );
    }

    #[test]
    fn a_bad_line_is_named_without_its_password() {
        for (line, cause) in [
            ("postgresql://ada:secret@b/shop?sslmode=disable", "NAME = URL"),
            ("host=b password=secret", "NAME = URL"),
            ("us postgresql://ada:secret@b/shop", "NAME = URL"),
            ("us =", "NAME = URL"),
            ("us = postgresql://ada:secret@b/shop # Ohio", "comment"),
            ("u/s = postgresql://ada:secret@b/shop", "cannot name an installation"),
            ("eu = postgresql://ada:secret@b/shop", "\"eu\""),
            ("us = 'postgresql://a/shop'", "us has the same connection string as eu"),
            ("us = postgresql://ada:secret@b:port/shop", "port"),
        ] {
            let why = parse(&format!("eu = postgresql://a/shop\n{line}")).err().unwrap();
            assert!(
                why.starts_with("line 2: ") && why.contains(cause) && !why.contains("secret"),
                "{why}"
            );
        }
        assert!(parse("# none").is_err());
        assert!(parse("eu = host=a password='b #c' user=d").is_ok());
    }
}
