//! Searches that go on, a turn at a time, for as long as somebody asks for them.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa::{Client, ContentSearch, Error, FoundJob, JobId, JobSearch, Selection, UnreadableJob};
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// Time after which a search stops, and the page says how far it has looked.
const TURN: Duration = Duration::from_millis(150);
/// Turns that run at a time, for all viewers. Others wait, and leave connections to the rest of the service.
const TURNS_MAX: usize = 2;
/// Time after which a search that nobody asks for is forgotten. A browser asks for its next stream sooner.
const KEEP_FOR: Duration = Duration::from_secs(5);

/// Jobs per page.
pub(crate) const FOUND_MAX: u16 = 50;

/// The jobs to search for, below an id.
type Sought = (Selection, Option<JobId>);

/// Searches that aren't over, each with the end of its last turn.
struct Unfinished<K, S>(Mutex<HashMap<K, (Instant, S)>>);

impl<K: Eq + Hash, S: Clone> Unfinished<K, S> {
    fn new() -> Arc<Self> {
        Arc::new(Self(Mutex::default()))
    }

    fn get(&self, key: &K) -> Option<S> {
        self.all().get(key).map(|(_, search)| search.clone())
    }

    /// Keeps a search that isn't over. The state before the last turn stays, so that other viewers get to its end, too.
    fn keep(&self, key: K, search: &S) {
        self.all().insert(key, (Instant::now(), search.clone()));
    }

    fn all(&self) -> MutexGuard<'_, HashMap<K, (Instant, S)>> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, (at, _)| at.elapsed() < KEEP_FOR);
        all
    }
}

/// The searches of all viewers.
#[derive(Clone)]
pub(crate) struct Searches {
    of_one_state: Arc<Unfinished<Sought, ContentSearch>>,
    of_all_states: Arc<Unfinished<Sought, JobSearch>>,
    turns: Arc<Semaphore>,
}

impl Default for Searches {
    fn default() -> Self {
        let turns = Arc::new(Semaphore::new(TURNS_MAX));
        Self { of_one_state: Unfinished::new(), of_all_states: Unfinished::new(), turns }
    }
}

impl Searches {
    /// Begins a search, or goes on with it, for one turn.
    pub(crate) async fn advance(
        &self,
        client: &Client,
        sought: Sought,
    ) -> Result<ContentSearch, Error> {
        let (client, known, (jobs, before)) =
            (client.clone(), self.of_one_state.get(&sought), sought.clone());
        let advanced = self.in_turn(async move {
            let mut search = match known {
                Some(search) => search,
                None => client.jobs(jobs).list(FOUND_MAX).after(before).in_steps(TURN).await?,
            };
            search.advance().await.map(|()| search)
        });
        let search = advanced.await?;
        if search.reached().is_some() {
            self.of_one_state.keep(sought, &search);
        }
        Ok(search)
    }

    /// The same for a search of all states, below an id.
    pub(crate) async fn find(&self, client: &Client, sought: Sought) -> Result<JobSearch, Error> {
        let (client, known, (query, before)) =
            (client.clone(), self.of_all_states.get(&sought), sought.clone());
        let advanced = self.in_turn(async move {
            let mut search = match known {
                Some(search) => search,
                None => client.jobs(query).start_find(before, FOUND_MAX).await?,
            };
            search.advance().await.map(|()| search)
        });
        let search = advanced.await?;
        if !search.is_finished() {
            self.of_all_states.keep(sought, &search);
        }
        Ok(search)
    }

    async fn in_turn<T: Send + 'static>(
        &self,
        step: impl Future<Output = T> + Send + 'static,
    ) -> T {
        // It is never closed, so a search always gets its turn.
        let turn = Arc::clone(&self.turns).acquire_owned().await;
        // A task of its own: a turn that is dropped with its request would cost the connection.
        let advanced = tokio::spawn(async move {
            let _turn = turn;
            step.await
        });
        advanced.await.unwrap_or_else(|ended| std::panic::resume_unwind(ended.into_panic()))
    }
}

pub(crate) fn id_of(listed: &Result<FoundJob, UnreadableJob>) -> JobId {
    listed.as_ref().map_or_else(|bad| bad.job, |found| found.row.job)
}
