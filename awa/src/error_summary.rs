//! Finds the line of a multi-line error that names its cause.

/// Returns the line of an error that names its cause, for lists that have room for one line.
///
/// | Error | Summary |
/// |---|---|
/// | Python traceback | The exception that was raised last |
/// | Java or Node.js stack trace | The innermost cause, or else the exception |
/// | Rust panic | The first line of its message |
/// | Rust error report with `Caused by:` | The innermost cause |
/// | Output with a line that begins with `error:` or `fatal:` | The first such line |
/// | Any other text | Its first line that is not blank |
///
/// The summary is a trimmed part of one line of `error`, so [`JobFilter::error`](crate::JobFilter::error)
/// can search for it. It may still contain control characters.
///
/// ```
/// let error = "Traceback (most recent call last):\n  File \"pay.py\", line 8\nKeyError: 'currency'";
/// assert_eq!(awa::error_summary(error), "KeyError: 'currency'");
/// ```
#[must_use]
pub fn error_summary(error: &str) -> &str {
    let lines: Vec<&str> = error.lines().filter(|line| !line.trim().is_empty()).collect();
    let [first, rest @ ..] = lines.as_slice() else { return "" };
    if rest.is_empty() {
        return first.trim();
    }
    let cause = python_exception(&lines)
        .or_else(|| panic_message(&lines))
        .or_else(|| innermost_cause(&lines))
        .or_else(|| stack_header(&lines))
        .or_else(|| lines.iter().copied().find(|line| is_labelled(line)));
    cause.map(str::trim).filter(|cause| !cause.is_empty()).unwrap_or(first.trim())
}

fn is_labelled(line: &str) -> bool {
    let label = line.split_once(':').map(|(label, _)| label);
    label.is_some_and(|it| it.eq_ignore_ascii_case("error") || it.eq_ignore_ascii_case("fatal"))
}

fn is_indented(line: &str) -> bool {
    line.starts_with([' ', '\t'])
}

/// The last unindented line that follows a frame. The traceback's first lines may have been cut off.
fn python_exception<'a>(lines: &[&'a str]) -> Option<&'a str> {
    let (mut exception, mut in_frames) = (None, false);
    for line in lines {
        // Exception groups are drawn with a margin.
        let line = line.trim_start().strip_prefix("| ").unwrap_or(line);
        if line.trim_start().starts_with("File \"") && line.contains("\", line ") {
            in_frames = true;
        } else if line.starts_with("Extension modules: ") {
            // It follows the frames of a crash, which has no exception.
            return None;
        } else if in_frames && !is_indented(line) {
            (exception, in_frames) = (Some(line), false);
        }
    }
    exception
}

/// The message of the first panic, since later panics are usually its consequences.
fn panic_message<'a>(lines: &[&'a str]) -> Option<&'a str> {
    let is_panic = |line: &&str| line.contains("thread '") && line.contains(" panicked at ");
    let at = lines.iter().position(is_panic)?;
    // Before Rust 1.73, the message was on the same line.
    let message = lines.get(at + 1).filter(|_| lines[at].trim_end().ends_with(':'));
    Some(message.unwrap_or(&lines[at]))
}

fn innermost_cause<'a>(lines: &[&'a str]) -> Option<&'a str> {
    lines.iter().enumerate().rev().find_map(|(at, line)| {
        if line.trim_end() == "Caused by:" {
            return last_listed(&lines[at + 1..]);
        }
        // Java indents the causes of suppressed exceptions, which did not fail the job.
        line.strip_prefix("Caused by: ").or_else(|| line.trim_start().strip_prefix("[cause]: "))
    })
}

/// The last entry of an indented list of causes. A single cause has no number.
fn last_listed<'a>(lines: &[&'a str]) -> Option<&'a str> {
    let mut listed = lines.iter().copied().take_while(|line| is_indented(line)).peekable();
    let first = listed.peek().copied();
    let numbered = listed.filter_map(|line| {
        let (number, cause) = line.trim_start().split_once(": ")?;
        number.parse::<u16>().is_ok().then_some(cause)
    });
    numbered.last().or(first)
}

/// The exception above a stack's first frame. Log lines, or the source line that threw, may precede it.
fn stack_header<'a>(lines: &[&'a str]) -> Option<&'a str> {
    let is_frame = |line: &&str| is_indented(line) && line.trim_start().starts_with("at ");
    let names_exception = |line: &&str| {
        let is_name = |word: &str| word.ends_with("Error") || word.ends_with("Exception");
        let head = line.split(':').next().unwrap_or_default();
        !is_indented(line) && head.split(' ').any(is_name)
    };
    let frame = lines.iter().position(is_frame)?;
    lines[..frame].iter().copied().rev().find(names_exception)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACEBACK: &str = "Traceback (most recent call last):\n  File \"pay.py\", line 8, in charge\n    rates[code]\n    ~~~~~^^^^^^\n";

    fn check(cases: &[(&str, &str)]) {
        for (error, summary) in cases {
            assert_eq!(error_summary(error), *summary, "{error}");
            assert_eq!(error_summary(&error.replace('\n', "\r\n")), *summary, "{error}");
            // Stored errors can be cut at either end.
            for (at, _) in error.char_indices() {
                for part in [&error[..at], &error[at..]] {
                    let summary = error_summary(part);
                    assert!(part.contains(summary) && !summary.contains('\n'), "{part}");
                    assert_eq!(summary.is_empty(), part.trim().is_empty(), "{part}");
                }
            }
        }
    }

    #[test]
    fn a_labelled_line_outranks_the_log_before_it() {
        check(&[("starting sync\nfatal: card declined\nERROR: gave up", "fatal: card declined")]);
    }

    #[test]
    fn plain_text_is_summarised_by_its_first_line() {
        check(&[
            ("", ""),
            (" \n\t\n", ""),
            (" déjà vu ", "déjà vu"),
            ("\n  no address\nat line 7", "no address"),
            ("503 Service Unavailable\n<html>\n  at capacity", "503 Service Unavailable"),
        ]);
    }

    #[test]
    fn a_crash_of_python_is_summarised_by_its_first_line() {
        let fatal = "Fatal Python error: Segmentation fault";
        let stack = "Stack (most recent call first):\n  File \"pay.py\", line 8 in charge";
        check(&[(&format!("{fatal}\n\n{stack}\n\nExtension modules: numpy (total: 1)"), fatal)]);
    }

    #[test]
    fn python_tracebacks_are_summarised_by_the_last_exception() {
        let chained =
            |link| format!("{TRACEBACK}KeyError: 1\n\n{link}\n\n{TRACEBACK}pay.Declined: no");
        let group = "  + Exception Group Traceback (most recent call last):\n  |   File \"a.py\", line 3, in main\n  | ExceptionGroup: unhandled (1 sub-exception)\n  +-+---------------- 1 ----------------\n    | Traceback (most recent call last):\n    |   File \"a.py\", line 1, in f\n    |     1 / 0\n    | ZeroDivisionError: division by zero\n    +------------------------------------";
        check(&[
            (&format!("{TRACEBACK}KeyError: 'é'\n"), "KeyError: 'é'"),
            (&format!("the command ended with 1: {TRACEBACK}TimeoutError"), "TimeoutError"),
            (&format!("{TRACEBACK}db.Error: duplicate\nDETAIL: id 7\nbye"), "db.Error: duplicate"),
            (&chained("The above exception was the direct cause:"), "pay.Declined: no"),
            (&chained("During handling of the above exception:"), "pay.Declined: no"),
            ("(cut) …arge\n  File \"b.py\", line 2\n    f(\nSyntaxError: x", "SyntaxError: x"),
            (group, "ZeroDivisionError: division by zero"),
        ]);
    }

    #[test]
    fn java_and_node_stacks_are_summarised_by_the_innermost_cause() {
        let java = "Exception in thread \"main\" java.lang.IllegalStateException: no";
        let caused = format!(
            "{java}\n\tat a.B.c(B.java:1)\nCaused by: a.Wrapped: x\n\tat a.B.d(B.java:2)\nCaused by: java.net.ConnectException: refused\n\t... 3 more\n\tSuppressed: a.Close\n\tCaused by: a.Other"
        );
        let node = "/app/pay.js:3\n  throw new TypeError('fetch failed');\n  ^\n\nTypeError: fetch failed\nsecond line\n    at pay (/app/pay.js:3:9)";
        check(&[
            (&format!("starting\n{java}\n\tat a.B.c(B.java:1)"), java),
            (&caused, "java.net.ConnectException: refused"),
            (&format!("{node}\n\nNode.js v22.1.0"), "TypeError: fetch failed"),
            (&format!("{node} {{\n  [cause]: Error: refused\n      at x\n}}"), "Error: refused"),
            ("a.js:1\nError [ERR_X]: no\n    at f (a.js:1:1)", "Error [ERR_X]: no"),
        ]);
    }

    #[test]
    fn rust_panics_and_reports_are_summarised_by_their_message() {
        let frames = "   0: pay::main\n             at ./src/main.rs:2:5";
        let old = "thread 'main' panicked at 'no rate', src/main.rs:2:5";
        let panic = "thread 'main' (71) panicked at src/main.rs:2:5:\nno rate";
        check(&[
            (&format!("starting\n{panic}\nstack backtrace:\n{frames}"), "no rate"),
            (&format!("{old}\nnote: run with `RUST_BACKTRACE=1`"), old),
            (&format!("no rate\n\nStack backtrace:\n{frames}"), "no rate"),
            ("Error: charge\n\nCaused by:\n    refused", "refused"),
            (
                &format!(
                    "charge\n\nCaused by:\n    0: connect\n    1: refused\n\nStack backtrace:\n{frames}"
                ),
                "refused",
            ),
        ]);
    }
}
