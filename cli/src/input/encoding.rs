//! Converts input to UTF-8. Malformed bytes are an error, and never become U+FFFD.

use std::fmt;
use std::io::{self, BufRead, BufReader, Read};
use std::ops::Range;

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

const BUFFER_BYTES: usize = 64 << 10;

/// Decodes by the source's byte order mark, or else as `stated`, or else as UTF-8.
pub(crate) fn decoded<R: Read>(source: R, stated: Option<&'static Encoding>) -> impl BufRead {
    Decoded {
        bytes: BufReader::with_capacity(BUFFER_BYTES, source),
        decoder: stated.unwrap_or(UTF_8).new_decoder(),
        text: vec![0; BUFFER_BYTES],
        unread: 0..0,
        next: Next::MoreText,
    }
}

/// Bytes that are invalid in this encoding. It is the payload of the reader's I/O error.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Malformed(pub(super) &'static Encoding);

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "not valid {}", self.0.name())
    }
}

impl std::error::Error for Malformed {}

struct Decoded<R> {
    bytes: BufReader<R>,
    decoder: Decoder,
    text: Vec<u8>,
    unread: Range<usize>,
    next: Next,
}

/// What follows the unread text. An error waits until that text is read, so that it has the right position.
#[derive(Clone, Copy)]
enum Next {
    MoreText,
    MalformedBytes,
    End,
}

impl<R: Read> Decoded<R> {
    fn decode_more(&mut self) -> io::Result<()> {
        let bytes = self.bytes.fill_buf()?;
        let is_last = bytes.is_empty();
        let (result, read, written) =
            self.decoder.decode_to_utf8_without_replacement(bytes, &mut self.text, is_last);
        self.bytes.consume(read);
        self.unread = 0..written;
        self.next = match result {
            DecoderResult::Malformed(..) => Next::MalformedBytes,
            DecoderResult::InputEmpty if is_last => Next::End,
            DecoderResult::InputEmpty | DecoderResult::OutputFull => Next::MoreText,
        };
        Ok(())
    }
}

impl<R: Read> BufRead for Decoded<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.unread.is_empty() {
            match self.next {
                Next::MoreText => self.decode_more()?,
                Next::MalformedBytes => {
                    return Err(io::Error::other(Malformed(self.decoder.encoding())));
                }
                Next::End => break,
            }
        }
        Ok(&self.text[self.unread.clone()])
    }

    fn consume(&mut self, amount: usize) {
        self.unread.start += amount;
    }
}

impl<R: Read> Read for Decoded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.fill_buf()?.read(buffer)?;
        self.consume(read);
        Ok(read)
    }
}
