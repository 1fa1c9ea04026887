//! The operations on unique keys, promises, limits and the installation, and their text.
//!
//! An action is written as a verb with named options, such as `unique key=InTurn jobs=3`. Each option has a
//! short list of values. An omitted option gets the first value, or a random one in a random history.

use std::fmt;
use std::time::Duration;

use awa_core::promise::PromiseKind;
use awa_core::{JobState, Until};

/// There is one unique key for each mode.
pub(super) const KEYS: [Until; 6] = [
    Until::Done,
    Until::Started,
    Until::InTurn,
    Until::Replaced,
    Until::For(Duration::from_secs(150)),
    Until::Forever,
];
const QUEUES: [char; 6] = ['a', 'a', 'a', 'a', 'a', 'b'];
const EITHER: [bool; 2] = [false, true];
const RARELY: [bool; 5] = [false, false, false, false, true];
/// An index, counted back from the newest item.
const RECENT: [u16; 6] = [0, 0, 0, 1, 2, 5];
/// 0 stands for none.
const SMALL: [u32; 4] = [0, 1, 2, 3];
/// 0 stands for no limit.
const RATES: [u32; 4] = [0, 0, 1, 3];
const GROUPS: [usize; 3] = [0, 1, 2];
const RATE_NAMES: [char; 6] = ['r', 'r', 'r', 'r', 'r', 's'];
const ENTRIES: [PromiseKind; 4] =
    [PromiseKind::Signal, PromiseKind::Wait, PromiseKind::Sleep, PromiseKind::Step];

/// Chooses an index below its argument.
pub(super) type Choose<'a> = &'a mut dyn FnMut(usize) -> usize;

fn word(name: &str, value: &dyn fmt::Debug) -> String {
    format!("{name}={value:?}").replace('\'', "")
}

/// Removes an option from `given`, and returns its value.
fn option<T: Copy + fmt::Debug>(name: &str, values: &[T], given: &mut Vec<&str>) -> Option<T> {
    values.iter().copied().find(|value| {
        let word = word(name, value);
        given.iter().position(|given| *given == word).map(|place| given.remove(place)).is_some()
    })
}

macro_rules! actions {
    ($($(#[$doc:meta])+ $name:ident $verb:literal { $($option:ident: $type:ty = $values:expr),* })+) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub(super) enum Verb {
            $($(#[$doc])+ $name { $($option: $type),* },)+
        }

        impl fmt::Display for Action {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self.0 {
                    $(Verb::$name { $($option),* } => {
                        f.write_str($verb)?;
                        $(write!(f, " {}", word(stringify!($option), &$option))?;)*
                    })+
                }
                Ok(())
            }
        }

        impl Action {
            /// Parses an action. `None` if no action has this verb.
            pub(super) fn parse(
                verb: &str,
                mut given: Vec<&str>,
                choose: Choose<'_>,
            ) -> Option<Result<Self, String>> {
                let action = Self(match verb {
                    $($verb => Verb::$name {
                        $($option: option(stringify!($option), &$values, &mut given)
                            .unwrap_or_else(|| $values[choose($values.len())])),*
                    },)+
                    _ => return None,
                });
                Some(given.first().map_or(Ok(action), |word| Err(format!("{word:?} is not an option"))))
            }
        }
    };
}

/// An operation on unique keys, promises, limits or the installation. Parse an [`Op`](super::Op) to get one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Action(pub(super) Verb);

actions! {
    /// Enqueues a job with a key, and others with random keys. A `mixed` job holds its key in another mode.
    Unique "unique" { queue: char = QUEUES, key: Until = KEYS, jobs: usize = [1, 1, 2, 4], later: bool = RARELY,
        mixed: bool = RARELY, token: u8 = [0, 0, 1, 2] }
    /// Has a recent attempt wait for the key's producers and take the key's turn.
    Turn "turn" { key: Until = KEYS, attempt: u16 = RECENT }
    /// Enqueues a job with a key, and tries each other use of that key while the transaction is open.
    Overlap "overlap" { key: Until = KEYS, commits: bool = [true, true, false] }
    /// Frees `all` the keys that are held for a time, or only the one that is held forever.
    FreeKeys "free-keys" { all: bool = [true, true, false] }
    /// Deletes unused keys.
    ForgetKeys "forget-keys" { limit: i64 = [100, 100, 2] }

    /// Tracks a job that waits for the newest handles.
    Track "track" { queue: char = QUEUES, parents: usize = [0, 0, 1, 2], keyed: bool = RARELY, key: Until = KEYS }
    /// Opens a batch.
    Batch "batch" { queue: char = QUEUES, members: u32 = SMALL, follow_up: bool = EITHER, strict: bool = EITHER }
    /// Adds a member to a batch.
    Join "join" { batch: u16 = RECENT }
    /// Cancels a batch.
    CancelBatch "cancel-batch" { batch: u16 = RECENT }
    /// Writes a promise of a recent attempt, which `suspends` if the promise is unsettled. A `lost` attempt has the
    /// same receipt but was claimed at another time, as after a failover.
    Record "record" { attempt: u16 = RECENT, kind: PromiseKind = ENTRIES, on: u16 = RECENT, suspends: bool = [true, true, false],
        lost: bool = RARELY }
    /// Has a recent attempt begin a second, shorter sleep.
    Nap "nap" { attempt: u16 = RECENT }
    /// Has a recent attempt wait inside an undecided race, which restarts a timer that predates a retry.
    RaceAgain "race-again" { attempt: u16 = RECENT, kind: PromiseKind = [PromiseKind::Sleep, PromiseKind::Signal, PromiseKind::Wait] }
    /// Marks that a recent attempt acts on the failure that it waited for.
    Handle "handle" { attempt: u16 = RECENT }
    /// Marks that a recent attempt has decided a race. If it `drops`, its wait for the newest tracked job has lost.
    Race "race" { attempt: u16 = RECENT, drops: bool = [true, false] }
    /// Ends a recent attempt with one of the kinds of evidence about its effect.
    Doubt "doubt" { attempt: u16 = RECENT, how: u8 = [0, 1, 2, 3, 4, 5, 6, 7] }
    /// Stores a failed try of each open attempt. Their errors differ.
    FailTries "fail-tries" {}
    /// Stores verdicts on the jobs that open attempts have waited for.
    Judge "judge" {}
    /// A recent attempt stores or corrects the list of a map.
    Correct "correct" { attempt: u16 = RECENT, item: u8 = [1, 2] }
    /// Retries the job of a recent attempt from an item of that list, perhaps with new `args`.
    FromItem "from-item" { attempt: u16 = RECENT, args: bool = EITHER }
    /// Stores the failure of a step of a recent attempt.
    Catch "catch" { attempt: u16 = RECENT }
    /// Retries the job of a recent attempt without the stored failure `of` one of its promises, or without `all` of them.
    Forgive "forgive" { attempt: u16 = RECENT, of: PromiseKind = ENTRIES, all: bool = RARELY }
    /// Writes a step of each of the last three attempts together. The oldest may be `lost`.
    Steps "steps" { name: u32 = SMALL, lost: bool = RARELY }
    /// Sends a signal.
    Signal "signal" { token: u16 = RECENT, value: u32 = SMALL }
    /// Retries the job of a recent attempt from one of its promises, or from the start.
    Rewind "rewind" { attempt: u16 = RECENT, from: PromiseKind = ENTRIES, fresh: bool = RARELY }
    /// Has a recent attempt spawn a job, or a strict batch if it has `members`.
    Spawn "spawn" { attempt: u16 = RECENT, members: u32 = [0, 0, 2], detached: bool = RARELY, keyed: bool = RARELY }
    /// Retries a recent tracked job or batch, alone or with everything downstream.
    Repair "repair" { handle: u16 = RECENT, downstream: bool = [true, true, false] }
    /// Has a recent attempt create a signal with an address.
    Listen "listen" { attempt: u16 = RECENT, address: u8 = [0, 0, 1] }
    /// Sends a signal to an address.
    Post "post" { address: u8 = [0, 0, 1], value: u32 = SMALL }
    /// Has a recent attempt open a mailbox, with an address unless that is 2. It may take the name of the attempt's `signal`.
    Mailbox "mailbox" { attempt: u16 = RECENT, address: u8 = [0, 0, 1, 2], signal: bool = RARELY }
    /// Sends a message to an address or, if that is 2, to a recent token.
    Send "send" { address: u8 = [0, 0, 1, 2], id: u32 = SMALL, token: u16 = RECENT }
    /// Has a recent attempt receive the first message `after` a number. A `hasty` receive does not wait.
    Receive "receive" { attempt: u16 = RECENT, name: u32 = SMALL, after: i64 = [0, 0, 1, 2, 3], hasty: bool = RARELY }
    /// Has a recent attempt close its mailbox, and read the messages `after` a number.
    CloseMailbox "close-mailbox" { attempt: u16 = RECENT, after: i64 = [0, 1] }
    /// Fails the job of a recent attempt as if it counted attempts per step and had `used` so many since the last one.
    /// After a `checkpoint`, the job snoozes instead if it has used none.
    Recount "recount" { attempt: u16 = RECENT, used: i16 = [0, 1], checkpoint: bool = EITHER }
    /// Registers a new job, as the successor of a tracked job is.
    Succeed "succeed" {}
    /// Confirms an enqueue as if it were a claim: one that is `late`, or whose history is `lost`, is rolled back.
    Confirm "confirm" { late: bool = EITHER, lost: bool = RARELY }
    /// Deletes many successes in one transaction.
    DeleteSuccesses "erase-successes" {}
    /// Serves wake-ups once.
    Wake "wake" {}
    /// Reviews the registrations that are due.
    Sweep "sweep" {}

    /// Sets a queue's limits, or removes them if there are none.
    Limit "limit" { queue: char = QUEUES, running: u32 = [0, 0, 2, 5], rate: u32 = [0, 0, 0, 4], grouped: bool = [false, true, true],
        each: u32 = SMALL, each_rate: u32 = RATES, ordered: bool = EITHER, fair: bool = EITHER, nested: bool = RARELY, halts: bool = EITHER }
    /// Declares a queue's limits. There are few choices, so that declarations repeat.
    DeclareLimits "declare-limits" { queue: char = QUEUES, running: u32 = [2, 2, 5], keyed: bool = EITHER }
    /// Removes a queue's limits.
    Unlimit "unlimit" { queue: char = QUEUES }
    /// Overrides a group's limit.
    LimitGroup "limit-group" { queue: char = QUEUES, group: usize = GROUPS, running: u32 = SMALL, rate: u32 = RATES }
    /// Pauses a group.
    PauseGroup "pause-group" { queue: char = QUEUES, group: usize = GROUPS, ends: bool = EITHER }
    /// Resumes a group.
    ResumeGroup "resume-group" { queue: char = QUEUES, group: usize = GROUPS }
    /// Pauses an ordering key of the first group, or of no group, and lists the halted keys.
    PauseKey "pause-key" { queue: char = QUEUES, grouped: bool = EITHER, key: u8 = [1, 1, 1, 2] }
    /// Resumes such a key.
    ResumeKey "resume-key" { queue: char = QUEUES, grouped: bool = EITHER, key: u8 = [1, 1, 1, 2] }
    /// Snoozes all open attempts and pauses their groups, some for a third of the time.
    Throttle "throttle" {}
    /// Snoozes one attempt, which may be stale, or `all` open attempts, and pauses queues in the same way.
    ThrottleQueues "throttle-queues" { all: bool = [true, true, false] }
    /// Lists a group's jobs in every state. The last group's name is a digest.
    ListGroup "list-group" { queue: char = QUEUES, group: usize = [0, 0, 1, 2, 3] }
    /// Enqueues jobs with groups and ordering keys.
    Fill "fill" { queue: char = QUEUES, jobs: usize = [3, 6, 9, 1] }
    /// Enqueues such jobs, most of which expire.
    FillExpiring "fill-expiring" { queue: char = QUEUES, jobs: usize = [9, 6, 3] }
    /// Claims from a queue, whether or not it is limited.
    Work "work" { queue: char = QUEUES, rows: u16 = [20, 20, 20, 2, 1], checks_all: bool = EITHER }
    /// Polls a limited queue.
    PollLimited "poll-limited" { queue: char = QUEUES }
    /// Sorts both queues, and moves one's ordering keys to the other.
    MoveOrdered "move-ordered" { queue: char = QUEUES }

    /// Declares a named rate. There are few choices, so that declarations repeat.
    DeclareRate "declare-rate" { name: char = RATE_NAMES, count: u32 = [7, 7, 13] }
    /// Sets a named rate.
    SetRate "set-rate" { name: char = RATE_NAMES, count: u32 = [7, 3, 13], burst: u32 = [9, 2, 20] }
    /// Removes a named rate.
    RemoveRate "remove-rate" { name: char = RATE_NAMES }
    /// Asks a named rate for a cost.
    TakeRate "take-rate" { name: char = RATE_NAMES, cost: u32 = [1, 1, 0, 2, 8, 9, 10], within_s: u64 = [10, 10, 0, 100] }

    /// Prunes the oldest slot of the claim ring, carrying its open receipts, or of the queue ring, carrying its `waiting` and kept jobs.
    /// Failures are kept for ever if `keep_s` is 0.
    Carry "carry" { waiting: bool = EITHER, keep_s: u64 = [0, 0, 50] }
    /// Prunes the oldest slot of the queue ring or of the `dead_letters` without a floor, as leaders before v063 did.
    PruneAsV059 "prune-as-v059" { dead_letters: bool = RARELY }

    /// Extends a recent attempt, which materializes its lease.
    Lease "lease" { attempt: u16 = RECENT, waits: bool = EITHER }
    /// Sets or `clears` the start marker of a recent attempt.
    Mark "mark" { attempt: u16 = RECENT, clears: bool = RARELY }
    /// Deletes the progress of the last attempt, which works even if its claim is `lost`.
    ForgetProgress "forget-progress" { lost: bool = EITHER }
    /// Requests that a recent attempt is cancelled after a grace period.
    CancelLater "cancel-later" { attempt: u16 = RECENT }

    /// Gives the second queue a third shard.
    AddShard "add-shard" {}
    /// Stores a paused copy of the first schedule for the second queue, with or without `options`. The former is also invalid.
    CopySchedule "copy-schedule" { options: bool = EITHER }
    /// Fires the first schedule unless its last job is live.
    FireSkipping "fire-alone" {}
    /// Fires two occurrences of a copy of the last schedule, whose job has a key, a hook or both.
    FireOptions "fire-options" { key: Until = KEYS, keyed: bool = [true, true, false], hook: bool = EITHER, skips: bool = RARELY }
    /// Records whether the first schedule's worker has ended, after making that an `unknown` worker. Lists the undeclared schedules.
    Undeclare "undeclare" { unknown: bool = EITHER }
    /// Removes the schedule of a queue's default lane.
    Unschedule "unschedule" { queue: char = QUEUES }
    /// Stores the settings of a worker and of retention, and deletes the outcomes of old requests. A retention of 0 stands for none.
    Maintain "maintain" { dead_letters: bool = EITHER, retention_s: u64 = [50, 150, 0], only_raises: bool = EITHER }
    /// Reads what users can see of queues, keys, groups and recent jobs.
    Inspect "inspect" {}
    /// Finds jobs by their arguments, tags and queues.
    Find "find" {}
    /// Enqueues jobs that differ in everything that a read can select by.
    Assort "assort" {}
    /// Has every open attempt wait: some in a lease, and the others suspended.
    WaitAll "wait-all" {}
    /// Sends the reads that concern jobs in this state, with and without each optional condition.
    Sift "sift" { state: JobState = JobState::ALL }
    /// Polls all lanes as a worker does, and makes the leader's checks.
    Poll "poll" {}
    /// Adds a margin to the sequences, as after a move.
    Margin "margin" { by: i64 = [1_000, 1, 1_024, 4_095, 10_000_000_000_i64] }
    /// Realigns the sequences, as the leader does.
    Realign "realign" {}
    /// Surveys every job, as an action does.
    Survey "survey" {}
    /// Selects the kept bodies, and scrubs what is left of the other jobs that are not stored. It may also drop every second hook.
    Remains "remains" { drops_hooks: bool = EITHER }
    /// Records or forgets two roots of a downstream retry, and reads the open roots.
    Roots "roots" { selection: i64 = [1, -2], first: i64 = [3, 1, 5], closes: bool = EITHER }
    /// Surveys the successes and their keys, and reruns the newest.
    Rerun "rerun" { jobs: usize = [4, 1, 2], token: u8 = [1, 0, 1, 2] }
    /// Enqueues a job whose payload has a key in the mode `Replaced`, and other members that a rerun keeps or drops.
    Replace "replace" {}
}
