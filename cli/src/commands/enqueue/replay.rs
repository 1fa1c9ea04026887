//! Input that can be read twice: once to validate it, and once to send it.

use std::fs::File;
use std::hash::{BuildHasher as _, DefaultHasher, Hasher as _, RandomState};
use std::io::{self, BufWriter, Read, Seek as _, SeekFrom, Write as _, stdin};
use std::path::Path;

use tempfile::SpooledTempFile;

/// The size from which a spool moves from memory to a file.
const SPOOL_MEMORY_BYTES: usize = 4 << 20;

/// Bytes that are written once and then read. A large spool is an unnamed file in `$TMPDIR`, which
/// only this process can open and which vanishes with it.
pub(super) struct Spool(BufWriter<SpooledTempFile>);

impl Spool {
    pub(super) fn new() -> Self {
        Self(BufWriter::new(SpooledTempFile::new(SPOOL_MEMORY_BYTES)))
    }

    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all(bytes).map_err(explained)
    }

    /// Returns a reader of all that was written.
    pub(super) fn rewound(&mut self) -> io::Result<&mut SpooledTempFile> {
        self.0.rewind().map_err(explained)?;
        Ok(self.0.get_mut())
    }
}

fn explained(error: io::Error) -> io::Error {
    let directory = std::env::temp_dir();
    let why = format!("cannot write a temporary file in {} ($TMPDIR)", directory.display());
    io::Error::new(error.kind(), format!("{why}: {error}"))
}

/// Opens a file, or standard input for `-`, to be read once.
pub(super) fn open(path: &Path) -> io::Result<Origin> {
    if path == Path::new("-") {
        return Ok(Origin::Stream(Box::new(stdin())));
    }
    let mut file = File::open(path)?;
    let metadata = file.metadata()?;
    Ok(if metadata.is_file() {
        Origin::File { start: file.stream_position()?, length: metadata.len(), file }
    } else {
        Origin::Stream(Box::new(file))
    })
}

pub(super) enum Origin {
    File { file: File, start: u64, length: u64 },
    Stream(Box<dyn Read>),
}

impl Origin {
    pub(super) fn length(&self) -> Option<u64> {
        match self {
            Self::File { length, .. } => Some(*length),
            Self::Stream(_) => None,
        }
    }

    pub(super) fn reader(&mut self) -> &mut dyn Read {
        match self {
            Self::File { file, .. } => file,
            Self::Stream(stream) => stream,
        }
    }
}

/// Reads its origin, and after [`Replay::restart`] reads it again. A stream is spooled for that. A
/// file is not, so both passes are hashed to detect a change.
pub(super) struct Replay {
    origin: Origin,
    spool: Spool,
    keys: RandomState,
    hash: DefaultHasher,
    /// The hash of the first pass, once it is over.
    first: Option<u64>,
}

impl Replay {
    pub(super) fn new(origin: Origin) -> Self {
        let keys = RandomState::new();
        Self { origin, spool: Spool::new(), hash: keys.build_hasher(), keys, first: None }
    }

    pub(super) fn restart(&mut self) -> io::Result<()> {
        match &mut self.origin {
            Origin::File { file, start, .. } => file.seek(SeekFrom::Start(*start)).map(drop)?,
            Origin::Stream(_) => self.spool.rewound().map(drop)?,
        }
        self.first = Some(self.hash.finish());
        self.hash = self.keys.build_hasher();
        Ok(())
    }

    /// Whether the second pass has read exactly the bytes of the first.
    pub(super) fn is_unchanged(&self) -> bool {
        self.first == Some(self.hash.finish())
    }
}

impl Read for Replay {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match (&mut self.origin, self.first) {
            (Origin::File { file, .. }, _) => {
                file.read(buffer).inspect(|read| self.hash.write(&buffer[..*read]))
            }
            (Origin::Stream(stream), None) => {
                let read = stream.read(buffer)?;
                self.spool.write(&buffer[..read]).map(|()| read)
            }
            (Origin::Stream(_), Some(_)) => self.spool.0.get_mut().read(buffer),
        }
    }
}
