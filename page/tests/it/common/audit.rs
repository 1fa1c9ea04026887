//! Collects the audit lines of all dashboards in this process. Tests tell theirs apart by the user.

use std::io::{self, Write};
use std::sync::{Mutex, Once};

use awa_page::{Login, Settings};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::prelude::*;

use super::forms::writable;

pub const USER_HEADER: &str = "x-user";

static LOG: Mutex<Vec<u8>> = Mutex::new(Vec::new());

struct Log;

impl Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        LOG.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Settings of a writable dashboard that logs the user in [`USER_HEADER`].
pub fn audited() -> Settings {
    static START: Once = Once::new();
    START.call_once(|| {
        let lines = tracing_subscriber::fmt::layer().with_ansi(false).with_writer(|| Log);
        let audit = Targets::new().with_target("awa_page::audit", LevelFilter::INFO);
        tracing_subscriber::registry().with(lines).with(audit).init();
    });
    Settings { login: Login::Header { name: USER_HEADER.to_owned(), token: None }, ..writable() }
}

/// The changes that this user has made, each from its action on.
pub fn changes_by(user: &str) -> Vec<String> {
    let log = String::from_utf8(LOG.lock().unwrap().clone()).unwrap();
    let start = format!("change made user={user:?} ");
    log.lines().filter_map(|line| Some(line.split_once(&start)?.1.to_owned())).collect()
}
