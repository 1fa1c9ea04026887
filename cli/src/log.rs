//! Writes to standard error: the command's messages, the `tracing` log, and the output of a worker's commands.

pub(crate) mod queue;

use std::io::{self, Write};

use tracing_subscriber::Layer as _;
use tracing_subscriber::filter::{FilterExt as _, LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::demo::HideIntentionalFailures;
use crate::draw::{self, Style};
use crate::suggest;

/// Writes whole lines, through the [`queue`] if it was started.
pub(crate) fn write(lines: &[u8]) {
    if queue::is_started() { queue::push(lines) } else { write_now(lines) }
}

fn write_now(lines: &[u8]) {
    // Standard error may be closed, and there is nowhere else to report that.
    let _ = io::stderr().lock().write_all(lines);
}

/// Logs warnings and the dashboard's changes to standard error.
/// `AWA_LOG=debug` logs more, but no job's args: tokio-postgres
/// would log each parameter. The demo's intentional failures are logged only if `AWA_LOG` is set.
pub(crate) fn start(is_demo: bool) {
    let mut requested = None;
    if let Ok(word) = std::env::var("AWA_LOG") {
        match word.parse() {
            Ok(level) => requested = Some(level),
            Err(_) => eprintln!(
                "awa: AWA_LOG is {word:?} and not one of off, error, warn, info, debug and trace"
            ),
        }
    }
    let level = requested.unwrap_or(LevelFilter::WARN);
    let style = Style::of_stderr();
    let levels = Targets::new()
        .with_default(level)
        .with_target("awa_page::audit", requested.unwrap_or(LevelFilter::INFO))
        .with_target("tokio_postgres", level.min(LevelFilter::INFO));
    let lines = tracing_subscriber::fmt::layer().with_ansi(style.colour);
    let lines = lines.with_writer(move || LogWriter { has_colour: style.colour });
    let lines = if is_demo && requested.is_none() {
        lines.with_filter(levels.and(HideIntentionalFailures)).boxed()
    } else {
        lines.with_filter(levels).boxed()
    };
    tracing_subscriber::registry().with(lines).init();
}

/// Writes log lines to standard error, safe to print. With colours, the subscriber itself escapes
/// the control characters of texts.
struct LogWriter {
    has_colour: bool,
}

impl Write for LogWriter {
    /// Gets a whole line at a time.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = suggest::in_text(&String::from_utf8_lossy(line));
        let is_own = |c: char| c == '\n' || (self.has_colour && c == '\u{1b}');
        let mut safe = String::with_capacity(text.len());
        for c in text.chars() {
            if is_own(c) || !draw::is_unsafe(c) {
                safe.push(c)
            } else {
                safe.extend(c.escape_default())
            }
        }
        write(safe.as_bytes());
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
