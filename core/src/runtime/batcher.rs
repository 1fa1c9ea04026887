//! Gathers the ends of attempts into flushes, by number and by age, and decides what becomes of each
//! after a try to store it.
//!
//! A flush costs the database as much as dozens of its ends. So a success waits longer if prefetched jobs of its queue are about to
//! end too: at a low concurrency, a flush would otherwise hold only the few that had ended during the previous one.
//!
//! An end is kept and sent again until the server has closed its attempt, or has answered that the
//! attempt was over (H14, H15). If one were dropped before, a job that had succeeded would run again
//! after its deadline, or never leave its worker if it has none. After a COMMIT without an answer
//! nobody knows whether an end is stored; then it is sent again, too, and answered as stale if it
//! was (H22).
//!
//! An end is in one flush at a time, and ends keep their order within a shard. A full batcher refuses
//! an end and hands it back: the handler that made it waits, and nothing is dropped.
//!
//! Two kinds of ends have a flusher of their own, so that all others are stored meanwhile: those
//! that may have to wait for a table that others don't need (H91), and those of a claim whose fence
//! another session holds (H88).

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::num::{NonZeroU16, NonZeroUsize};

use super::{Backoff, Tick, earlier};
use crate::attempt::close::{Close, Closed, Finish, FinishOutcome, Finished, Path};
use crate::attempt::identity::ClaimId;
use crate::attempt::{Effects, Outcome};
use crate::ids::BatchId;
use crate::limits::CLAIM_ROWS_MAX;
use crate::time::{Instant, Span};

/// Default number of items in one flush: `AWA_COMPLETION_BATCH_SIZE` (`R026-31`).
pub const FLUSH_ROWS_DEFAULT: NonZeroUsize = NonZeroUsize::new(512).expect("not zero");
/// Default time that an item waits for others: `AWA_COMPLETION_FLUSH_MS` (`R026-31`).
pub const FLUSH_AGE_DEFAULT: Span = Span::from_ms(1);
/// Default time that an item waits while prefetched jobs are about to add theirs. A worker prefetches about this far ahead.
const FOLLOWED_AGE_DEFAULT: Span = Span::from_ms(10);
/// Number of workers from which four shards are the default (`R026-31`).
const WORKERS_FOR_SHARDS: u32 = 512;
const MANY_SHARDS: NonZeroU16 = NonZeroU16::new(4).expect("not zero");
/// The pause after a flush that timed out on a lock. Other sessions get the locks meanwhile that it
/// held. Much shorter than [`super::overdue::ENDS_FIRST`], so that ends are stored before a rescue
/// takes their attempts for lost.
const BLOCKED_PAUSE: Span = Span::from_ms(250);

/// Completion flushers for a process with `max_workers` workers: `AWA_COMPLETION_SHARDS`, 1, and 4
/// from 512 workers on (`R026-31`).
#[must_use]
pub const fn completion_shards(max_workers: u32) -> NonZeroU16 {
    if max_workers < WORKERS_FOR_SHARDS { NonZeroU16::MIN } else { MANY_SHARDS }
}

/// Configuration of a [`Batcher`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct BatcherConfig {
    /// Flushers; each has at most one flush in flight. Two more are for items that may have to wait.
    pub shards: NonZeroU16,
    /// Number of items at which a shard flushes at once; also the most items of one flush.
    pub flush_rows: NonZeroUsize,
    /// Age of an item at which its shard flushes.
    pub flush_age: Span,
    /// The same for an item that [`Outcome::is_followed`].
    pub followed_age: Span,
    /// The most items kept, queued and in flight, before more are refused: for all shards together,
    /// and for each of the two flushers of items that may have to wait.
    pub kept_max: NonZeroUsize,
    /// The wait after a first failure of a flush.
    pub retry_first: Span,
    /// The longest wait after failures in a row.
    pub retry_longest: Span,
    /// Spreads retries of several processes.
    pub seed: u64,
}

/// Optional settings of a service's batching; `None` means the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct BatcherSettings {
    /// See [`BatcherConfig::shards`].
    pub shards: Option<NonZeroU16>,
    /// See [`BatcherConfig::flush_rows`].
    pub flush_rows: Option<NonZeroUsize>,
    /// See [`BatcherConfig::flush_age`]. It replaces [`BatcherConfig::followed_age`] too.
    pub flush_age: Option<Span>,
}

impl BatcherConfig {
    /// The defaults of `R026-31` for `max_workers` workers.
    #[must_use]
    pub fn for_workers(max_workers: u32, seed: u64) -> Self {
        Self::from_settings(BatcherSettings::default(), max_workers, seed)
    }

    /// These settings, with defaults for `max_workers` workers. Holds up to twice as many items as
    /// there are workers, and at least two flushes for each shard: one in flight, one gathering.
    #[must_use]
    pub fn from_settings(settings: BatcherSettings, max_workers: u32, seed: u64) -> Self {
        let shards = settings.shards.unwrap_or_else(|| completion_shards(max_workers));
        let flush_rows = settings.flush_rows.unwrap_or(FLUSH_ROWS_DEFAULT);
        let two_flushes = flush_rows.saturating_mul(shards.saturating_add(shards.get()).into());
        let two_each = NonZeroUsize::new((max_workers as usize).saturating_mul(2));
        Self {
            shards,
            flush_rows,
            flush_age: settings.flush_age.unwrap_or(FLUSH_AGE_DEFAULT),
            followed_age: settings.flush_age.unwrap_or(FOLLOWED_AGE_DEFAULT),
            kept_max: two_each.map_or(two_flushes, |two_each| two_flushes.max(two_each)),
            retry_first: Span::from_ms(50),
            // Well within `overdue::ENDS_FIRST`: after an outage, ends are stored before a rescue.
            retry_longest: Span::from_secs(2),
            seed,
        }
    }
}

/// The next action for the host.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum BatcherAction {
    /// Run the transactions that [`Flush::next`] gives; then [`Batcher::handle_flushed`].
    Flush(Flush),
    /// The server refuses this end alone, so repeating is useless: report it and let the attempt be
    /// rescued. The rest of its batch goes on (law 13).
    Rejected(Finished),
    /// The drain is complete: no end is kept.
    Drained,
}

/// An end, and the path on which it is stored: its own, or the general one if its own left it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Item {
    path: Path,
    end: Finished,
    claimed_at: Instant,
    effects: Option<Box<Effects>>,
}

/// How many of the first `limit` items can share a flush. Its statements identify attempts by batch
/// id, or by job id and run lease. After a failover these can repeat among a worker's outcomes.
fn of_one_history(queued: &VecDeque<(Tick, Item)>, limit: usize) -> usize {
    let (mut batches, mut runs) = (BTreeMap::new(), BTreeMap::new());
    let is_unambiguous = |(_, Item { end, claimed_at, .. }): &&(Tick, Item)| {
        let receipt = end.receipt;
        *batches.entry(receipt.batch).or_insert(*claimed_at) == *claimed_at
            && *runs.entry((receipt.job, receipt.run_lease)).or_insert(*claimed_at) == *claimed_at
    };
    queued.iter().take(limit).take_while(is_unambiguous).count()
}

fn claims(items: &[Item]) -> BTreeSet<ClaimId> {
    items.iter().map(|item| ClaimId::new(item.end.receipt.batch, item.claimed_at)).collect()
}

/// Ends that are being stored. Only a batcher makes a flush, and its shard sends no other until the
/// flush is given back.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[must_use = "a flush that isn't handed back holds its shard for ever"]
pub struct Flush {
    shard: u16,
    items: Vec<Item>,
    plan: Finish,
}

impl Flush {
    fn new(shard: u16, items: Vec<Item>) -> Self {
        let ends = items.iter().map(|Item { path, end, .. }| (*path, end.clone()));
        let effects = |item: &Item| Some((item.end.receipt, item.effects.as_deref()?.clone()));
        let plan = Finish::on_paths(ends.collect())
            .of_claims(claims(&items))
            .with_effects(items.iter().filter_map(effects).collect());
        Self { shard, plan, items }
    }

    /// Whether storing the outcomes appends wake-ups, which the worker should then serve.
    #[doc(hidden)]
    #[must_use]
    pub fn appends_wake_ups(&self) -> bool {
        self.items.iter().any(|item| item.effects.as_deref().is_some_and(Effects::appends_wake_up))
    }

    /// The jobs with results, if the outcomes append no other wake-ups. The success of a later run may also reopen a batch.
    #[doc(hidden)]
    #[must_use]
    pub fn plain_results(&self) -> Option<Vec<crate::JobId>> {
        let result = |effects: &Effects| {
            let settlement = effects.settlement.as_ref()?;
            (settlement.run_lease.0 <= 1).then_some(settlement.job)
        };
        let effects = self.items.iter().filter_map(|item| item.effects.as_deref());
        effects.filter(|effects| effects.appends_wake_up()).map(result).collect()
    }

    /// The claims of the outcomes, one for each batch id.
    #[must_use]
    pub fn claims(&self) -> BTreeSet<ClaimId> {
        claims(&self.items)
    }

    /// The shard that flushes. The two numbers after the last shard's stand for the flushers of ends that may have to
    /// wait.
    #[must_use]
    pub const fn shard(&self) -> u16 {
        self.shard
    }

    /// The ends to store, in order; never empty.
    pub fn ends(&self) -> impl ExactSizeIterator<Item = &Finished> {
        self.items.iter().map(|item| &item.end)
    }

    /// The next transaction, until one fails or all are done. Ends that the other paths leave to the
    /// general one wait for the flusher of those, unless this flush has such ends anyway.
    #[must_use]
    pub fn next(&self) -> Option<Close> {
        let is_general = || self.items.iter().any(|item| item.path == Path::General);
        self.plan.next().filter(|close| close.path() != Path::General || is_general())
    }

    /// Records the outcome of the transaction that [`Flush::next`] gave.
    pub fn take(&mut self, did: Closed) {
        self.plan.take(did);
    }
}

/// Why a transaction of a flush failed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum FlushFailure {
    /// The connection, the server's state, or an unknown outcome: the same ends may well be stored later.
    Transient,
    /// The server refused the content. The batch is halved until the end at fault is alone.
    Content,
    /// A lock timed out. Other sessions hold the fences of these claims.
    Blocked(BTreeSet<BatchId>),
}

/// Ends that need no further try.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Settled {
    /// Those that closed their attempts.
    pub stored: Vec<Finished>,
    /// Those whose attempts were over: ended by a rescue, or by this very end, whose answer was lost.
    pub stale: Vec<Finished>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ShardQueue {
    /// Each item with the tick at which it is due, or with [`Tick::default`], long due, once it came
    /// back. The first is due as soon as any that was added behind it.
    queued: VecDeque<(Tick, Item)>,
    in_flight: usize,
    /// The most items of the next flush: less than `flush_rows` while an item at fault is sought.
    limit: usize,
    backoff: Backoff,
    retry_at: Tick,
}

impl ShardQueue {
    fn kept(&self) -> usize {
        self.queued.len() + self.in_flight
    }
}

/// The ends of one worker's attempts.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Batcher {
    config: BatcherConfig,
    /// One for each shard; then one for the general path; then one for ends of claims in `apart`.
    queues: Vec<ShardQueue>,
    /// Claims whose ends wait for a lock of another session.
    apart: BTreeSet<BatchId>,
    rejected: VecDeque<Finished>,
    /// The shard that `poll` looks at first, so that none is kept waiting by the others.
    turn: usize,
    draining: bool,
    drained_said: bool,
}

impl Outcome {
    /// Adds the outcome to `batcher`, or returns it while [`BatcherConfig::kept_max`] of its kind are kept: offer it again after
    /// the next flush.
    #[must_use]
    pub fn offer(self, batcher: &mut Batcher, now: Tick) -> Option<Self> {
        let path = self.path();
        let Self { end, claimed_at, effects, is_followed } = self;
        let age = if is_followed { batcher.config.followed_age } else { batcher.config.flush_age };
        let Item { end, effects, .. } =
            batcher.add(Item { path, end, claimed_at, effects }, now.after(age))?;
        Some(Self { end, claimed_at, effects, is_followed })
    }
}

impl Batcher {
    /// An empty batcher.
    #[must_use]
    pub fn new(config: BatcherConfig) -> Self {
        let queue = |shard: u16| ShardQueue {
            queued: VecDeque::new(),
            in_flight: 0,
            limit: config.flush_rows.get(),
            backoff: Backoff::new(
                config.retry_first,
                config.retry_longest,
                config.seed.wrapping_add(u64::from(shard)),
            ),
            retry_at: Tick::default(),
        };
        Self {
            config,
            queues: (0..config.shards.get().saturating_add(2)).map(queue).collect(),
            apart: BTreeSet::new(),
            rejected: VecDeque::new(),
            turn: 0,
            draining: false,
            drained_said: false,
        }
    }

    /// Returns the item if there is no room for it.
    fn add(&mut self, item: Item, due: Tick) -> Option<Item> {
        let (queue, shards) = (self.queue_of(&item), usize::from(self.config.shards.get()));
        let alike =
            if queue < shards { &self.queues[..shards] } else { &self.queues[queue..=queue] };
        let kept = alike.iter().map(ShardQueue::kept).sum::<usize>() + self.rejected.len();
        if kept >= self.config.kept_max.get() {
            return Some(item);
        }
        let queued = &mut self.queues[queue].queued;
        if let Some((first_due, _)) = queued.front_mut() {
            *first_due = due.min(*first_due);
        }
        queued.push_back((due, item));
        self.drained_said = false;
        None
    }

    /// No attempt runs, so no other end can join those that wait: they are flushed at once.
    pub fn handle_idle(&mut self) {
        for first in self.queues.iter_mut().filter_map(|queue| queue.queued.front_mut()) {
            first.0 = Tick::default();
        }
    }

    /// Ends of one claim go to one shard: jobs that were claimed together are closed together, and
    /// two flushers seldom need the same fence.
    fn queue_of(&self, Item { path, end, .. }: &Item) -> usize {
        let shards = usize::from(self.config.shards.get());
        let claim = end.receipt.batch;
        if self.apart.contains(&claim) {
            shards + 1
        } else if *path == Path::General {
            shards
        } else {
            (claim.0.cast_unsigned() / u64::from(CLAIM_ROWS_MAX) % shards as u64) as usize
        }
    }

    /// Takes a flush back after its last transaction, or after one that failed. Gives the ends that
    /// need no further try. All others are sent again, before any that came since; if nothing failed,
    /// their own path left them to the general one.
    pub fn handle_flushed(
        &mut self,
        flush: Flush,
        failure: Option<FlushFailure>,
        now: Tick,
    ) -> Settled {
        let Flush { shard, items, plan } = flush;
        let FinishOutcome { closed, stale, .. } = plan.into_outcome();
        let [closed, stale] = [closed, stale].map(BTreeSet::from_iter);
        let mut settled = Settled::default();
        let mut open = Vec::new();
        for Item { path, end, claimed_at, effects } in items {
            self.apart.remove(&end.receipt.batch);
            let receipt = end.receipt.id();
            if stale.contains(&receipt) {
                settled.stale.push(end);
            } else if closed.contains(&receipt) {
                settled.stored.push(end);
            } else {
                let path = if failure.is_none() { Path::General } else { path };
                open.push(Item { path, end, claimed_at, effects });
            }
        }
        let queue = &mut self.queues[usize::from(shard)];
        queue.in_flight = 0;
        match failure {
            None => {
                queue.backoff.succeeded();
                queue.limit = queue.limit.saturating_mul(2).min(self.config.flush_rows.get());
            }
            Some(FlushFailure::Transient) => queue.retry_at = now.after(queue.backoff.failed()),
            Some(FlushFailure::Blocked(claims)) => {
                queue.retry_at = now.after(BLOCKED_PAUSE);
                // A caller's transaction that pauses or resumes the same queue may stay open for long.
                let waits = |item: &&Item| {
                    claims.contains(&item.end.receipt.batch)
                        || item.effects.as_ref().is_some_and(|it| it.queue_pause.is_some())
                };
                self.apart.extend(open.iter().filter(waits).map(|item| item.end.receipt.batch));
            }
            Some(FlushFailure::Content) if open.len() > 1 => queue.limit = open.len() / 2,
            Some(FlushFailure::Content) => {
                self.rejected.extend(open.drain(..).map(|item| item.end))
            }
        }
        for item in open.into_iter().rev() {
            let queue = self.queue_of(&item);
            self.queues[queue].queued.push_front((Tick::default(), item));
        }
        settled
    }

    /// Begins the drain: items no longer wait for others. New ones are still taken in, because
    /// handlers that run on finish during a drain.
    pub fn drain(&mut self) {
        self.draining = true;
    }

    /// The next action. Call until `None`.
    pub fn poll(&mut self, now: Tick) -> Option<BatcherAction> {
        if let Some(item) = self.rejected.pop_front() {
            return Some(BatcherAction::Rejected(item));
        }
        let shards = self.queues.len();
        for shard in (0..shards).map(|n| (self.turn + n) % shards) {
            if self.due(&self.queues[shard]).is_some_and(|due| due <= now) {
                self.turn = (shard + 1) % shards;
                let queue = &mut self.queues[shard];
                queue.in_flight = of_one_history(&queue.queued, queue.limit);
                let items = queue.queued.drain(..queue.in_flight).map(|(_, item)| item).collect();
                if let Some(earliest) = queue.queued.iter().map(|(due, _)| *due).min() {
                    queue.queued[0].0 = earliest;
                }
                return Some(BatcherAction::Flush(Flush::new(shard as u16, items)));
            }
        }
        if self.draining && self.kept() == 0 && !self.drained_said {
            self.drained_said = true;
            return Some(BatcherAction::Drained);
        }
        None
    }

    /// When to poll again if nothing comes before.
    #[must_use]
    pub fn next_wake(&self) -> Option<Tick> {
        let drained = self.draining && self.kept() == 0 && !self.drained_said;
        let at_once = (drained || !self.rejected.is_empty()).then(Tick::default);
        self.queues.iter().fold(at_once, |wake, queue| earlier(wake, self.due(queue)))
    }

    /// Items kept: queued, in flight or rejected and not yet given out.
    #[must_use]
    pub fn kept(&self) -> usize {
        self.queues.iter().map(ShardQueue::kept).sum::<usize>() + self.rejected.len()
    }

    fn due(&self, queue: &ShardQueue) -> Option<Tick> {
        let (first_due, _) = queue.queued.front().filter(|_| queue.in_flight == 0)?;
        let at_once = self.draining || queue.queued.len() >= queue.limit;
        let due = if at_once { Tick::default() } else { *first_due };
        Some(due.max(queue.retry_at))
    }
}
