//! Searches that go on, a turn at a time, for as long as somebody asks for them.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa::{
    Client, ContentFilter, ContentSearch, Error, FoundJob, JobId, ListFilter, UnreadableJob,
};
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// Time after which a search stops, and the page says how far it has looked.
const TURN: Duration = Duration::from_millis(150);
/// Turns that run at a time, for all viewers. Others wait, and leave connections to the rest of the service.
const TURNS_MAX: usize = 2;
/// Time after which a search that nobody asks for is forgotten. A browser asks for its next stream sooner.
const KEEP_FOR: Duration = Duration::from_secs(5);

/// Jobs per search when all matches are wanted.
const PAGE: u16 = 1_000;

/// Searches that aren't over, each with the end of its last turn.
type Unfinished = HashMap<(ListFilter, ContentFilter), (Instant, ContentSearch)>;

/// The searches of all viewers.
#[derive(Clone)]
pub(crate) struct Searches {
    unfinished: Arc<Mutex<Unfinished>>,
    turns: Arc<Semaphore>,
}

impl Default for Searches {
    fn default() -> Self {
        Self { unfinished: Arc::default(), turns: Arc::new(Semaphore::new(TURNS_MAX)) }
    }
}

impl Searches {
    /// Begins a search, or goes on with it, for one turn.
    pub(crate) async fn advance(
        &self,
        client: &Client,
        filters: (ListFilter, ContentFilter),
    ) -> Result<ContentSearch, Error> {
        let known = self.unfinished().get(&filters).map(|(_, search)| search.clone());
        let search = self.turn(client, filters.clone(), known).await?;
        // The state before the last turn stays, so that other viewers of the same search get to its end, too.
        if search.reached().is_some() {
            self.unfinished().insert(filters, (Instant::now(), search.clone()));
        }
        Ok(search)
    }

    /// Returns the ids of all matching jobs in ascending order, taking turns with other searches.
    pub(crate) async fn all_ids(
        &self,
        client: &Client,
        filter: &ListFilter,
        content: &ContentFilter,
    ) -> Result<Vec<JobId>, Error> {
        let (mut ids, mut unfinished) = (Vec::new(), None);
        loop {
            let after = ids.last().copied();
            let page = ListFilter { oldest_first: true, after, limit: PAGE, ..filter.clone() };
            let search = self.turn(client, (page, content.clone()), unfinished.take()).await?;
            if search.reached().is_some() {
                unfinished = Some(search);
                continue;
            }
            ids.extend(search.found().iter().map(id_of));
            if search.found().len() < usize::from(PAGE) {
                return Ok(ids);
            }
        }
    }

    async fn turn(
        &self,
        client: &Client,
        (filter, content): (ListFilter, ContentFilter),
        known: Option<ContentSearch>,
    ) -> Result<ContentSearch, Error> {
        // It is never closed, so a search always gets its turn.
        let (turn, client) = (Arc::clone(&self.turns).acquire_owned().await, client.clone());
        // A task of its own: a turn that is dropped with its request would cost the connection.
        let advanced = tokio::spawn(async move {
            let _turn = turn;
            let mut search = match known {
                Some(search) => search,
                None => client.search_content(filter, content, TURN).await?,
            };
            search.advance().await?;
            Ok(search)
        });
        advanced.await.unwrap_or_else(|ended| std::panic::resume_unwind(ended.into_panic()))
    }

    fn unfinished(&self) -> MutexGuard<'_, Unfinished> {
        let mut all = self.unfinished.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, (at, _)| at.elapsed() < KEEP_FOR);
        all
    }
}

pub(crate) fn id_of(listed: &Result<FoundJob, UnreadableJob>) -> JobId {
    listed.as_ref().map_or_else(|bad| bad.job, |found| found.row.job)
}
