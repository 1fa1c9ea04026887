//! Checks every `awa ...` command in the repository's Markdown against the real parser.
//!
//! A command in a code block must be complete. Inline code may leave out required arguments, as in
//! "run `awa retry`". Either may use placeholders, such as `ID` or `$JOB`, as values.

use std::path::{Path, PathBuf};

use clap::Parser as _;
use clap::error::{ContextKind, ErrorKind};

use super::Options;

/// Values to try in place of a placeholder that the parser rejects.
const SAMPLES: [&str; 8] =
    ["1", "2026-11-30T08:15:00Z", "127.0.0.1:8080", "failed", "reader", "pause", "queue", "bash"];

/// A piece of code, and the line where it starts.
struct Snippet {
    line: usize,
    code: String,
    is_inline: bool,
}

fn markdown_files(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.file_type().unwrap().is_dir() && name != "target" && !name.starts_with('.') {
            files.extend(markdown_files(&entry.path()));
        } else if name.ends_with(".md") {
            files.push(entry.path());
        }
    }
    files
}

/// The lines of shell and text blocks, and the inline code spans. Both can continue on the next line.
fn snippets(markdown: &str) -> Vec<Snippet> {
    let mut found = Vec::new();
    // The language of the enclosing code block.
    let mut block: Option<String> = None;
    let mut lines = markdown.lines().zip(1..);
    while let Some((text, line)) = lines.next() {
        let mut text = text.to_owned();
        if let Some(language) = text.trim_start().strip_prefix("```") {
            block = block.is_none().then(|| language.to_owned());
        } else if let Some(language) = &block {
            if !["", "sh", "bash", "shell", "console", "text"].contains(&language.as_str()) {
                continue;
            }
            while text.ends_with('\\') {
                text.pop();
                text.extend(lines.next().map(|(next, _)| next));
            }
            found.push(Snippet { line, code: text, is_inline: false });
        } else {
            while text.matches('`').count() % 2 == 1 {
                let Some((next, _)) = lines.next().filter(|(next, _)| !next.is_empty()) else {
                    break;
                };
                text = format!("{text} {next}");
            }
            for code in text.split('`').skip(1).step_by(2) {
                found.push(Snippet { line, code: code.replace("\\|", "|"), is_inline: true });
            }
        }
    }
    found
}

/// Splits a shell line into commands, and each command into words.
fn shell_commands(line: &str) -> Vec<Vec<String>> {
    let (mut commands, mut words) = (Vec::new(), Vec::new());
    let (mut word, mut quote) = (None::<String>, None);
    for c in line.chars() {
        match (quote, c) {
            (Some(open), _) if c == open => quote = None,
            (Some(_), _) => word.get_or_insert_default().push(c),
            (None, '\'' | '"') => {
                word.get_or_insert_default();
                quote = Some(c);
            }
            (None, '#') if word.is_none() => break,
            (None, ' ' | '\t') => words.extend(word.take()),
            (None, '|' | ';' | '&' | '<' | '>' | '(' | ')') => {
                // The 2 in `2>` is a file descriptor, not an argument.
                words.extend(word.take().filter(|word| !(c == '>' && word == "2")));
                commands.push(std::mem::take(&mut words));
            }
            (None, _) => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    commands.push(words);
    commands
}

/// The arguments of a command, if it runs `awa` directly or through `cargo run`.
fn awa_arguments(words: &[String]) -> Option<&[String]> {
    let is_prefix = |word: &String| word == "$" || word.contains('=');
    let start = words.iter().position(|word| !is_prefix(word))?;
    let text: Vec<_> = words[start..].iter().map(String::as_str).collect();
    let arguments = match text.as_slice() {
        ["awa", rest @ ..]
        | ["cargo", "run", "--", rest @ ..]
        | ["cargo", "run", "--release", "--", rest @ ..] => rest.len(),
        _ => 0,
    };
    (arguments > 0).then(|| &words[words.len() - arguments..])
}

fn is_placeholder(word: &str) -> bool {
    let is_capitals = word.chars().all(|c| c.is_ascii_uppercase() || c == '_');
    !word.is_empty() && (is_capitals || word.starts_with('$'))
}

fn parse(arguments: &[String], is_inline: bool) -> Result<(), clap::Error> {
    let command = std::iter::once("awa").chain(arguments.iter().map(String::as_str));
    let Err(error) = Options::try_parse_from(command) else { return Ok(()) };
    let value = error.get(ContextKind::InvalidValue).map(ToString::to_string);
    let is_accepted = match (error.kind(), value.as_deref()) {
        (ErrorKind::DisplayHelp | ErrorKind::DisplayVersion, _) => true,
        (ErrorKind::MissingRequiredArgument | ErrorKind::MissingSubcommand, _)
        | (ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand, _)
        | (ErrorKind::InvalidValue, Some("")) => is_inline,
        (_, Some(value)) if is_placeholder(value) => {
            let place = arguments.iter().position(|word| word == value);
            place.is_some_and(|place| {
                SAMPLES.iter().any(|sample| {
                    let mut filled = arguments.to_vec();
                    filled[place] = (*sample).to_owned();
                    parse(&filled, is_inline).is_ok()
                })
            })
        }
        _ => false,
    };
    if is_accepted { Ok(()) } else { Err(error) }
}

/// Parses each `awa` command in a page. An error names the line and the problem.
fn check(markdown: &str) -> Vec<Result<(), String>> {
    let mut results = Vec::new();
    for Snippet { line, code, is_inline } in snippets(markdown) {
        for arguments in shell_commands(&code).iter().filter_map(|words| awa_arguments(words)) {
            results.push(parse(arguments, is_inline).map_err(|error| {
                let error = error.to_string();
                let problem = error.split("\n\n").next().unwrap_or_default();
                format!("{line}: awa {}: {problem}", arguments.join(" "))
            }));
        }
    }
    results
}

#[test]
fn every_documented_command_parses() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let (mut commands, mut errors) = (0, Vec::new());
    for file in markdown_files(root) {
        let results = check(&std::fs::read_to_string(&file).unwrap());
        let name = file.strip_prefix(root).unwrap().display();
        commands += results.len();
        errors.extend(results.into_iter().filter_map(Result::err).map(|e| format!("{name}:{e}")));
    }
    assert!(errors.is_empty(), "the parser rejects these commands:\n{}", errors.join("\n"));
    assert!(commands > 50, "found only {commands} commands");
}

#[test]
fn only_valid_commands_pass() {
    for (markdown, is_valid) in [
        ("`awa retry`", true),
        ("`awa list --key`", true),
        ("`awa grants ROLE --to NAME \\| psql`", true),
        ("run `awa reschedule ID\n--at TIME`", true),
        ("```sh\n$ A=b awa work q \\\n  --exec 'a | b' 2>log # --nope\n```", true),
        ("`awa repair`", false),
        ("`awa retry --nope`", false),
        ("`awa show ID --nope`", false),
        ("`awa list --state dead`", false),
        ("`cargo run -- demo --nope`", false),
        ("```sh\nawa retry\n```", false),
        ("```sh\ncat jobs | awa enqueue \\\n  --nope\n```", false),
    ] {
        let results: Vec<_> = check(markdown).iter().map(Result::is_ok).collect();
        assert_eq!(results, [is_valid], "{markdown}");
    }
    assert_eq!(check("```toml\nawa = \"1\"\n```"), []);
}
