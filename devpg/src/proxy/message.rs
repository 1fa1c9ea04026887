//! Parses PostgreSQL's messages, and tracks the SQL text that they belong to.

use std::collections::{HashMap, VecDeque};

/// Codes that replace the protocol version in requests for TLS and for GSSAPI encryption.
const ENCRYPTION_REQUESTS: [u32; 2] = [80_877_103, 80_877_104];

/// Boundaries and tag of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Frame {
    /// 0 for the first message of a client, which has none.
    pub(super) tag: u8,
    /// Length of tag and length.
    head: usize,
    /// Length of the whole message.
    pub(super) length: usize,
}

impl Frame {
    /// Reads the frame at the beginning of `bytes`; None if the message isn't complete.
    pub(super) fn read(bytes: &[u8], tagged: bool) -> Option<Self> {
        let (tag, start) = if tagged { (*bytes.first()?, 1) } else { (0, 0) };
        let length = u32::from_be_bytes(*bytes.get(start..)?.first_chunk()?);
        // The length counts itself.
        let length = start + usize::try_from(length).ok()?.max(4);
        (bytes.len() >= length).then_some(Self { tag, head: start + 4, length })
    }

    pub(super) fn body(self, bytes: &[u8]) -> &[u8] {
        &bytes[self.head..self.length]
    }

    /// Whether this message asks for encryption. Another first message follows the answer.
    pub(super) fn asks_for_encryption(self, bytes: &[u8]) -> bool {
        let code = self.body(bytes).first_chunk().map(|code| u32::from_be_bytes(*code));
        self.tag == 0 && code.is_some_and(|code| ENCRYPTION_REQUESTS.contains(&code))
    }
}

/// A message on its way through a [`Proxy`](super::Proxy).
#[derive(Debug)]
pub struct Message<'a> {
    tag: u8,
    body: &'a [u8],
    sql: String,
    history: &'a History,
    swallowed: bool,
}

impl Message<'_> {
    /// The letter of the message's type, by the protocol's documentation ("Message Formats"): `'D'`
    /// from the server is a row. `'\0'` is a client's first message, which has none.
    #[must_use]
    pub fn tag(&self) -> char {
        self.tag.into()
    }

    /// The bytes after the tag and the length.
    #[must_use]
    pub fn body(&self) -> &[u8] {
        self.body
    }

    /// The number of its connection, counted from 0 in the order in which the proxy accepted them.
    #[must_use]
    pub fn connection(&self) -> usize {
        self.history.connection
    }

    /// The SQL text of a client's message: of a simple query (`'Q'`), of a statement that is prepared (`'P'`),
    /// and of a prepared statement that gets its parameters and is run (`'B'`). Otherwise empty. A statement
    /// that a client prepares and runs at once has two such messages.
    #[must_use]
    pub fn sql(&self) -> &str {
        &self.sql
    }

    /// Whether the server says that a command is done: `"COMMIT"`, or `"INSERT"` with any number of rows. It
    /// says so of a statement outside an explicit transaction before it commits.
    #[must_use]
    pub fn completes(&self, command: &str) -> bool {
        let is_count = |text: &str| text.chars().all(|c| c == ' ' || c.is_ascii_digit());
        self.tag == b'C' && text(self.body).strip_prefix(command).is_some_and(is_count)
    }

    /// Whether the server waits for the next statement outside a transaction: an explicit or
    /// implicit one has ended.
    #[must_use]
    pub fn ends_transaction(&self) -> bool {
        self.tag == b'Z' && self.body == b"I"
    }

    /// Whether the client has already sent another request after the one that a server's message answers.
    #[must_use]
    pub fn has_later_request(&self) -> bool {
        self.history.requests.len() > 1
    }

    /// Whether the transaction to which a server's message belongs has run SQL that contains `text`, up to
    /// the statement that is being answered. Preparing a statement doesn't count. For a client's message:
    /// whether the client has sent such SQL to be run, this message included, since the last transaction
    /// that it knows to have ended.
    #[must_use]
    pub fn transaction_ran(&self, text: &str) -> bool {
        self.history.ran(text)
    }

    /// Whether this direction of the connection is at [`Flow::Swallow`](super::Flow::Swallow).
    #[must_use]
    pub fn is_swallowed(&self) -> bool {
        self.swallowed
    }
}

/// The SQL that a client has sent on one connection.
#[derive(Debug, Default)]
pub(super) struct History {
    connection: usize,
    /// Texts of prepared statements by name.
    statements: HashMap<String, String>,
    /// Texts that were run in the open transaction and are answered.
    answered: String,
    /// Unanswered requests; each answer ends with one ReadyForQuery.
    requests: VecDeque<Request>,
    /// Whether the current message is the client's.
    sending: bool,
}

#[derive(Debug)]
struct Request {
    /// The texts that it runs.
    sql: String,
    /// Whether the request still waits for the client's Sync.
    open: bool,
    /// Whether the request is one that a Sync ends (extended query protocol).
    extended: bool,
}

impl History {
    pub(super) fn new(connection: usize) -> Self {
        Self { connection, ..Self::default() }
    }

    /// Records a client's message.
    pub(super) fn sent<'a>(&'a mut self, tag: u8, body: &'a [u8], swallowed: bool) -> Message<'a> {
        self.sending = true;
        let sql = match tag {
            b'Q' => text(body).to_owned(),
            b'P' => {
                let (name, rest) = split(body);
                let sql = text(rest).to_owned();
                self.statements.insert(name.to_owned(), sql.clone());
                sql
            }
            b'B' => self.statements.get(text(split(body).1)).cloned().unwrap_or_default(),
            _ => String::new(),
        };
        match tag {
            // First message, simple query, function call.
            0 | b'Q' | b'F' => {
                let sql = sql.clone();
                self.requests.push_back(Request { sql, open: false, extended: false });
            }
            // Parse, Bind, Describe, Execute, Close, Flush, Sync.
            b'P' | b'B' | b'D' | b'E' | b'C' | b'H' | b'S' => {
                if !self.requests.back().is_some_and(|request| request.open) {
                    let sql = String::new();
                    self.requests.push_back(Request { sql, open: true, extended: true });
                }
                if let Some(request) = self.requests.back_mut() {
                    if tag == b'B' {
                        request.sql.push_str(&sql);
                        request.sql.push('\n');
                    }
                    request.open = tag != b'S';
                }
            }
            // The end of COPY data. The server has ignored a Sync that was sent before it.
            b'c' | b'f' => {
                if let Some(request) = self.requests.back_mut() {
                    request.open = request.extended;
                }
            }
            // Passwords, COPY data, goodbye.
            _ => {}
        }
        Message { tag, body, sql, history: self, swallowed }
    }

    /// Reads a server's message.
    pub(super) fn received<'a>(
        &'a mut self,
        tag: u8,
        body: &'a [u8],
        swallowed: bool,
    ) -> Message<'a> {
        self.sending = false;
        Message { tag, body, sql: String::new(), history: self, swallowed }
    }

    /// Records the end of an answer, after [`History::received`].
    pub(super) fn finish(&mut self, tag: u8, body: &[u8]) {
        if tag != b'Z' {
            return;
        }
        let request = self.requests.pop_front();
        if body == b"I" {
            self.answered.clear();
        } else if let Some(request) = request {
            self.answered.push_str(&request.sql);
        }
    }

    fn ran(&self, text: &str) -> bool {
        let requests = if self.sending { self.requests.len() } else { 1 };
        self.answered.contains(text)
            || self.requests.iter().take(requests).any(|request| request.sql.contains(text))
    }
}

/// Splits at the first NUL: the text before it, and the bytes after it.
fn split(body: &[u8]) -> (&str, &[u8]) {
    let end = body.iter().position(|byte| *byte == 0).unwrap_or(body.len());
    (std::str::from_utf8(&body[..end]).unwrap_or(""), body.get(end + 1..).unwrap_or_default())
}

fn text(body: &[u8]) -> &str {
    split(body).0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_read_when_it_is_complete() {
        let bytes = b"Q\0\0\0\x06a\0Z";
        let frame = Frame::read(bytes, true).unwrap();
        assert_eq!((frame.tag, frame.length, frame.body(bytes)), (b'Q', 7, &b"a\0"[..]));
        assert!((0..7).all(|end| Frame::read(&bytes[..end], true).is_none()));
        let request = [0, 0, 0, 8, 4, 210, 22, 47];
        assert!(Frame::read(&request, false).unwrap().asks_for_encryption(&request));
        let startup = [0, 0, 0, 9, 0, 3, 0, 0, 0];
        assert!(!Frame::read(&startup, false).unwrap().asks_for_encryption(&startup));
    }

    #[test]
    fn a_command_is_recognised_with_and_without_a_count() {
        let completes = |tag: u8, body: &[u8], command: &str| {
            History::default().received(tag, body, false).completes(command)
        };
        assert!(completes(b'C', b"COMMIT\0", "COMMIT"));
        assert!(completes(b'C', b"INSERT 0 12\0", "INSERT"));
        assert!(!completes(b'C', b"COMMIT PREPARED\0", "COMMIT"));
        assert!(!completes(b'D', b"COMMIT\0", "COMMIT"));
    }

    /// Requests that are sent before the last one is answered belong to their own transactions.
    #[test]
    fn a_transaction_has_its_own_sql_and_no_other() {
        let mut history = History::default();
        let idle = |history: &mut History, status: &[u8]| history.finish(b'Z', status);
        history.sent(0, b"", false);
        idle(&mut history, b"I");
        history.sent(b'Q', b"begin\0", false);
        assert_eq!(history.sent(b'P', b"s1\0insert one\0", false).sql(), "insert one");
        assert_eq!(history.sent(b'B', b"\0s1\0", false).sql(), "insert one");
        history.sent(b'P', b"s2\0insert prepared\0", false);
        history.sent(b'S', b"", false);
        history.sent(b'Q', b"commit\0", false);
        history.sent(b'Q', b"select two\0", false);
        let has =
            |history: &mut History, text| history.received(b'1', b"", false).transaction_ran(text);
        assert!(!has(&mut history, "one"), "BEGIN is being answered");
        idle(&mut history, b"T");
        assert!(has(&mut history, "one"));
        idle(&mut history, b"T");
        assert!(has(&mut history, "one") && has(&mut history, "commit"));
        assert!(!has(&mut history, "two") && !has(&mut history, "prepared"));
        idle(&mut history, b"I");
        assert!(has(&mut history, "two") && !has(&mut history, "one"));
    }

    /// The server ignores a Sync that comes before the end of the data.
    #[test]
    fn copying_data_is_one_request() {
        let mut history = History::default();
        for (tag, body) in [(b'P', &b"\0copy t\0"[..]), (b'S', b""), (b'd', b"1\n"), (b'c', b"")] {
            history.sent(tag, body, false);
        }
        history.sent(b'S', b"", false);
        history.sent(b'Q', b"select 1\0", false);
        assert_eq!(history.requests.len(), 2);
    }
}
