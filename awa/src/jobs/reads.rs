//! Answers the queries of core's surveys and walks.

use std::fmt::Display;

use awa_driver::Error;
use awa_driver::core::action::Reader;
use awa_driver::core::ops::Ask;
use awa_driver::tokio_postgres::error::SqlState;

use super::scope::{PAGE, has_code};
use crate::client::Client;

/// Runs each query in a transaction of its own.
pub(crate) struct Reads<'a> {
    pub(super) client: &'a Client,
    pub(crate) page_size: usize,
    pub(super) gaps: Vec<String>,
}

impl<'a> Reads<'a> {
    pub(crate) const fn new(client: &'a Client) -> Self {
        Self { client, page_size: PAGE, gaps: Vec::new() }
    }

    /// Reports that an advisory read failed. It may fail again on each page.
    pub(super) fn note_gap(&mut self, what: &str, error: &dyn Display) {
        let gap = format!("This report is incomplete, because {what} could not be checked");
        if !self.gaps.iter().any(|known| known.starts_with(&gap)) {
            self.gaps.push(format!("{gap}: {error:#}"));
        }
    }
}

impl Reader for Reads<'_> {
    type Error = Error;

    fn read<A: Ask + Clone>(
        &mut self,
        query: A,
    ) -> impl Future<Output = Result<A::Answer, Error>> + Send {
        Box::pin(self.client.run_settled(query))
    }

    fn optional<T: Default>(
        &mut self,
        what: &'static str,
        read: Result<T, Error>,
    ) -> Result<T, Error> {
        match read {
            Err(error) if has_code(&error, &SqlState::INSUFFICIENT_PRIVILEGE) => {
                self.note_gap(what, &error);
                Ok(T::default())
            }
            read => read,
        }
    }

    fn give_up(&mut self, what: &'static str, why: &'static str) {
        self.note_gap(what, &why);
    }

    fn page_size(&self) -> usize {
        self.page_size
    }
}
