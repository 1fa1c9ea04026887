//! Detects the encoding of the input, and converts UTF-16 and Windows-1252 to UTF-8.

use std::io::{self, BufRead, BufReader, Cursor, ErrorKind, Read};

use crate::options::format::Encoding;

/// The bytes 0x80 to 0x9F of Windows-1252. All others have the value of their character.
const WINDOWS_1252: &str = "€\u{81}‚ƒ„…†‡ˆ‰Š‹Œ\u{8d}Ž\u{8f}\u{90}‘’“”•–—˜™š›œ\u{9d}žŸ";
/// The most bytes that are kept for recognising other formats.
const HEAD_BYTES: usize = 4 << 10;
const BUFFER_BYTES: usize = 64 << 10;

type ToUnit = fn([u8; 2]) -> u16;

/// Returns the input as UTF-8, and a copy of its beginning. Binary input is left as it is.
pub(super) fn decode<'a>(
    mut source: impl Read + 'a,
    stated: Option<Encoding>,
) -> io::Result<(Box<dyn BufRead + 'a>, Vec<u8>)> {
    let (mut head, mut length, mut has_ended) = (vec![0; HEAD_BYTES], 0, false);
    while length < 4 && !has_ended {
        match source.read(&mut head[length..]) {
            Ok(read) => (length, has_ended) = (length + read, read == 0),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    head.truncate(length);
    // A terminal would wait for a second end of input.
    let rest = source.take(if has_ended { 0 } else { u64::MAX });
    let bytes = BufReader::with_capacity(BUFFER_BYTES, Cursor::new(head.clone()).chain(rest));
    // Without a byte order mark, JSON still begins with an ASCII character.
    let unit: ToUnit = match head[..] {
        [_, _, 0, 0, ..] | [0, 0, ..] => return Ok((Box::new(bytes), head)),
        [0xFF, 0xFE, ..] | [1..0x80, 0, ..] => u16::from_le_bytes,
        [0xFE, 0xFF, ..] | [0, 1..0x80, ..] => u16::from_be_bytes,
        _ if stated == Some(Encoding::Windows1252) && !head.starts_with("\u{feff}".as_bytes()) => {
            return Ok((Box::new(Decoder::new(bytes, None)), head));
        }
        _ => return Ok((Box::new(bytes), head)),
    };
    let units: Vec<_> = head.chunks_exact(2).map(|pair| unit([pair[0], pair[1]])).collect();
    let decoded = Decoder::new(bytes, Some(unit));
    Ok((Box::new(decoded), String::from_utf16_lossy(&units).into_bytes()))
}

/// The payload of the I/O error for malformed UTF-16.
#[derive(Debug)]
pub(super) struct NotUtf16;

impl std::fmt::Display for NotUtf16 {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the input begins as UTF-16, but is not valid UTF-16 here")
    }
}

impl std::error::Error for NotUtf16 {}

struct Decoder<R> {
    bytes: R,
    /// The byte order of UTF-16; `None` for Windows-1252.
    unit: Option<ToUnit>,
    decoded: String,
    consumed: usize,
    /// Returned after the text before it, so that the error has the right position.
    failure: Option<io::Error>,
}

impl<R: BufRead> Decoder<R> {
    const fn new(bytes: R, unit: Option<ToUnit>) -> Self {
        Self { bytes, unit, decoded: String::new(), consumed: 0, failure: None }
    }

    fn next_unit(&mut self) -> io::Result<Option<u16>> {
        let mut bytes = self.bytes.by_ref().bytes();
        let Some(first) = bytes.next().transpose()? else { return Ok(None) };
        let Some(unit) = self.unit else {
            let special =
                first.checked_sub(0x80).and_then(|at| WINDOWS_1252.encode_utf16().nth(at.into()));
            return Ok(Some(special.unwrap_or(first.into())));
        };
        let second = bytes.next().transpose()?.ok_or_else(|| io::Error::other(NotUtf16))?;
        Ok(Some(unit([first, second])))
    }

    fn next_char(&mut self) -> io::Result<Option<char>> {
        let Some(first) = self.next_unit()? else { return Ok(None) };
        let second = if (0xD800..0xDC00).contains(&first) { self.next_unit()? } else { None };
        let decoded = char::decode_utf16([first].into_iter().chain(second)).next();
        decoded.transpose().map_err(|_| io::Error::other(NotUtf16))
    }
}

impl<R: BufRead> BufRead for Decoder<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.consumed == self.decoded.len() {
            self.decoded.clear();
            self.consumed = 0;
            while self.failure.is_none() && self.decoded.len() < BUFFER_BYTES {
                match self.next_char() {
                    Ok(Some(c)) => self.decoded.push(c),
                    Ok(None) => break,
                    Err(error) => self.failure = Some(error),
                }
            }
            if let Some(error) = self.failure.take_if(|_| self.decoded.is_empty()) {
                return Err(error);
            }
        }
        Ok(&self.decoded.as_bytes()[self.consumed..])
    }

    fn consume(&mut self, amount: usize) {
        self.consumed += amount;
    }
}

impl<R: BufRead> Read for Decoder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.fill_buf()?.read(buffer)?;
        self.consume(read);
        Ok(read)
    }
}
