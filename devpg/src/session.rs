//! A minimal client: one session on a private server's Unix socket, without a password.

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

/// Version 3.0 of the protocol, as the startup message has it.
const PROTOCOL: u32 = 3 << 16;

/// A session as superuser.
#[derive(Debug)]
pub(crate) struct Session {
    stream: UnixStream,
}

impl Session {
    /// Connects; each wait for the server lasts at most `limit`.
    pub(crate) fn connect(socket: &Path, limit: Duration) -> io::Result<Self> {
        Self::connect_to(socket, "postgres", limit)
    }

    /// Like [`Session::connect`], for another database.
    pub(crate) fn connect_to(socket: &Path, database: &str, limit: Duration) -> io::Result<Self> {
        let stream = UnixStream::connect(socket)?;
        stream.set_read_timeout(Some(limit))?;
        stream.set_write_timeout(Some(limit))?;
        let mut session = Self { stream };
        let mut startup = PROTOCOL.to_be_bytes().to_vec();
        startup.extend(format!("user\0postgres\0database\0{database}\0\0").bytes());
        session.stream.write_all(&with_length(&startup)?)?;
        session.answer()?;
        Ok(session)
    }

    /// Runs one statement. The answer is the first column of the last row, "" for none.
    pub(crate) fn ask(&mut self, sql: &str) -> io::Result<String> {
        self.stream.write_all(b"Q")?;
        self.stream.write_all(&with_length(format!("{sql}\0").as_bytes())?)?;
        self.answer()
    }

    /// Reads messages until the server waits for the next statement.
    fn answer(&mut self) -> io::Result<String> {
        let mut answer = String::new();
        loop {
            let (tag, body) = self.message()?;
            match tag {
                b'Z' => return Ok(answer),
                b'E' => return Err(io::Error::other(error_text(&body))),
                b'R' if body != [0; 4] => {
                    let detail = "it wants a password: pg_hba.conf must trust local connections";
                    return Err(io::Error::other(detail));
                }
                b'D' => answer = first_column(&body),
                // Parameters, notices, column names, the end of a statement.
                _ => {}
            }
        }
    }

    fn message(&mut self) -> io::Result<(u8, Vec<u8>)> {
        let mut head = [0; 5];
        self.stream.read_exact(&mut head)?;
        let [tag, length @ ..] = head;
        let length = u64::from(u32::from_be_bytes(length).saturating_sub(4));
        let mut body = Vec::new();
        (&self.stream).take(length).read_to_end(&mut body)?;
        Ok((tag, body))
    }
}

/// Puts the length, which counts itself, before a message's body.
fn with_length(body: &[u8]) -> io::Result<Vec<u8>> {
    let length = u32::try_from(body.len() + 4).map_err(io::Error::other)?;
    Ok([&length.to_be_bytes(), body].concat())
}

/// The human-readable part of an error: fields of a letter and a text.
fn error_text(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(body);
    let message = text.split('\0').find_map(|field| field.strip_prefix('M'));
    message.unwrap_or("an error without a text").to_owned()
}

/// Reads a row's first column, after the number of columns (2 bytes) and the column's length (4
/// bytes).
fn first_column(row: &[u8]) -> String {
    let Some((length, text)) = row.get(2..).and_then(|columns| columns.split_first_chunk()) else {
        return String::new();
    };
    // The length of a null is -1.
    let length = usize::try_from(i32::from_be_bytes(*length)).unwrap_or(0);
    String::from_utf8_lossy(&text[..length.min(text.len())]).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_column_is_read() {
        assert_eq!(first_column(b"\0\x02\0\0\0\x01t\0\0\0\x01f"), "t");
        assert_eq!(first_column(b"\0\x01\xff\xff\xff\xff"), "");
        assert_eq!(first_column(b"\0\0"), "");
    }

    #[test]
    fn an_errors_message_is_found_among_its_fields() {
        assert_eq!(error_text(b"SFATAL\0C57P03\0Mstarting up\0\0"), "starting up");
    }
}
