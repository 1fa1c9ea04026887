//! Small states for the situations that random states rarely reach, each with the effects that requests must have.

use awa::Effect::{self, *};

use super::case::Event::{self, Advance, Enqueue, Prune, Restart, Unique, Work};
use super::case::*;

pub struct Scene {
    pub events: Vec<Event>,
    pub running: Vec<usize>,
    pub limit: Option<u64>,
    pub requests: Vec<(Verb, Target, &'static [Effect])>,
}

impl Scene {
    pub fn case(&self, verb: Verb, target: Target) -> Case {
        let arrivals = self.events.iter().take(1).cloned();
        let changes = [Event::Cancel(Pick(1)), Event::Retry(Pick(0)), Work];
        Case {
            events: self.events.clone(),
            running: self.running.clone(),
            request: Request { verb, target, limit: self.limit, page_size: 1 },
            meanwhile: arrivals.chain(changes).collect(),
        }
    }
}

pub fn scenes() -> Vec<Scene> {
    [failures(), workflows(), limits(), cancellations(), orders(), successes()]
        .into_iter()
        .flatten()
        .collect()
}

const PLAIN: Retry = Retry {
    revives: Revives::OnlySelected,
    skips_abandoned: false,
    forget: None,
    has_new_args: false,
};
const RETRY: Verb = Verb::Retry(PLAIN);
const DEFAULT: Verb = Verb::Retry(Retry { revives: Revives::ByDefault, ..PLAIN });
const DOWNSTREAM: Verb = Verb::Retry(Retry { revives: Revives::Downstream, ..PLAIN });
const CAREFUL: Verb = Verb::Retry(Retry { skips_abandoned: true, ..PLAIN });
const TREE: Verb = Verb::CancelTree { with_detached: false };
const RUN_NOW: Verb = Verb::Reschedule { hours: None };
const ALL: Target = Target::Like(Pick(0), Term::Anything);

fn failures() -> Vec<Scene> {
    let diamond = || {
        vec![after(fails(), &[]), after(ok(), &[0]), after(ok(), &[0]), after(ok(), &[1, 2]), Work]
    };
    let strict = || vec![batch([fails(), fails()], true), after(ok(), &[1]), Work];
    vec![
        scene(
            diamond(),
            vec![
                (DEFAULT, the("j1"), &[Changed, Revived]),
                (RETRY, the("j1"), &[Changed, Stranded]),
                (RETRY, the("j2"), &[Changed, Stranded, CancelledAgain]),
                (Verb::Discard, ALL, &[Changed, Stranded]),
            ],
        ),
        scene(
            vec![after(fails(), &[]), after(ok(), &[0]), Event::Cancel(Pick(1)), Work],
            vec![(DOWNSTREAM, the("j1"), &[Changed, KeptCancelled])],
        ),
        scene(
            vec![
                after(fails(), &[]),
                after(Spec { hook: Some(Hook::OnFailureOrCancel), ..ok() }, &[0]),
                Work,
            ],
            vec![
                (DEFAULT, the("j1"), &[Changed, HookHasRun]),
                (DOWNSTREAM, the("j1"), &[Changed, HookHasRun]),
            ],
        ),
        scene(
            [diamond(), vec![Prune { keeps_failures: true }]].concat(),
            vec![
                (DOWNSTREAM, ALL, &[Changed, Revived]),
                (Verb::Cancel, the("j2"), &[WrongState]),
                (RUN_NOW, the("j2"), &[NotFound]),
            ],
        ),
        scene(
            strict(),
            vec![
                (RETRY, the("j1-0"), &[Changed, Stranded]),
                (RETRY, ALL, &[Changed, Starts]),
                (DEFAULT, the("j1"), &[Revived]),
                (DOWNSTREAM, the("j1"), &[Revived]),
                (DOWNSTREAM, the("j1-0"), &[Changed, Revived, CancelledAgain]),
            ],
        ),
        scene(
            [strict(), vec![Event::Discard(Pick(0))]].concat(),
            vec![(DOWNSTREAM, ALL, &[Changed, Revived, NeedsLostJob])],
        ),
        scene(
            vec![Unique(fails()), Work, Unique(fails()), Work, Event::DeadLetter(Pick(0))],
            vec![(RETRY, ALL, &[Changed, KeyHeld]), (Verb::DeadLetter, the("j1"), &[WrongState])],
        ),
        scene(
            vec![Enqueue(later()), Event::Cancel(Pick(0)), Event::Pause(Some(0))],
            vec![(Verb::Retry(Retry { has_new_args: true, ..PLAIN }), ALL, &[Changed, RunsEarly])],
        ),
    ]
}

fn workflows() -> Vec<Scene> {
    let forgetting = |forget| Verb::Retry(Retry { forget: Some(forget), ..PLAIN });
    let from_wait = || forgetting(Forget::From("child result"));
    let refunds =
        Spec { ending: Ending::Fails, ..parent(Bond::Refunds, parent(Bond::AwaitsBatch, fails())) };
    let slow = |bond| Enqueue(parent(bond, Spec { is_scheduled: true, ..fails() }));
    vec![
        scene(
            vec![after(parent(Bond::Awaits, fails()), &[]), after(ok(), &[0]), Work],
            vec![
                (RETRY, the("j1"), &[Changed, Stranded, FailsAgain]),
                (from_wait(), the("j1"), &[Changed, Stranded, FailsAgain, Forgets]),
                (DOWNSTREAM, the("j1-child0"), &[Changed, Revived]),
                (
                    forgetting(Forget::From("child")),
                    the("j1"),
                    &[Changed, Stranded, Forgets, Abandons],
                ),
            ],
        ),
        scene(
            vec![Enqueue(refunds), Enqueue(Spec { body: Body::Catches, ..fails() }), Work],
            vec![
                (CAREFUL, ALL, &[Changed, GivenUp, Replays]),
                (RETRY, ALL, &[Changed, RunsUnawaited, Replays]),
                (forgetting(Forget::Failures), the("j1"), &[Changed, Revived, Forgets]),
                (from_wait(), the("j1"), &[Changed, FailsAgain, Forgets]),
            ],
        ),
        scene(
            vec![slow(Bond::TimesOut), Work, Advance { hours: 4 }, Work],
            vec![(
                Verb::Reschedule { hours: None },
                the("j1-child0"),
                &[Changed, RunsUnawaited, RunsEarly],
            )],
        ),
        scene(
            vec![
                slow(Bond::TimesOut),
                slow(Bond::Races),
                slow(Bond::IgnoresAndCatches),
                Work,
                Advance { hours: 4 },
                Work,
                Advance { hours: 12 },
                Work,
            ],
            vec![(CAREFUL, ALL, &[Changed, GivenUp, RunsUnawaited])],
        ),
        scene(
            vec![Enqueue(parent(Bond::Awaits, fails())), Work, Restart(Pick(0)), Work],
            vec![(CAREFUL, ALL, &[Changed, GivenUp])],
        ),
        scene(
            vec![Enqueue(parent(Bond::Awaits, later())), Work, Event::Cancel(Pick(0))],
            vec![
                (RETRY, the("j1"), &[Changed, FailsAgain]),
                (DOWNSTREAM, the("j1"), &[Changed, Revived, RunsEarly]),
            ],
        ),
        scene(
            vec![Enqueue(Spec { ending: Ending::Fails, ..parent(Bond::Ignores, later()) }), Work],
            vec![(Verb::Discard, ALL, &[Changed])],
        ),
    ]
}

fn limits() -> Vec<Scene> {
    let events = vec![Enqueue(parent(Bond::Refunds, fails())), Work, Enqueue(fails()), Work];
    vec![Scene { limit: Some(1), ..scene(events, vec![(CAREFUL, ALL, &[Changed, GivenUp])]) }]
}

fn cancellations() -> Vec<Scene> {
    let hooked = || Spec { hook: Some(Hook::OnFailureOrCancel), ..ok() };
    let tree = |upper, lower| vec![Enqueue(parent(upper, parent(lower, later()))), Work];
    vec![
        Scene {
            running: vec![0],
            ..scene(
                vec![batch([hooked(), hooked()], false), after(hooked(), &[1])],
                vec![
                    (Verb::Cancel, the("j1-0"), &[Changed, Stopped, Starts, RunsHook]),
                    (TREE, the("j1"), &[Changed, Stopped, AlsoCancelled, RunsHook, BatchCancelled]),
                ],
            )
        },
        scene(
            vec![batch([ok(), later()], true), after(hooked(), &[1])],
            vec![(Verb::Cancel, the("j1-0"), &[Changed, AlsoCancelled, RunsHook])],
        ),
        Scene {
            running: vec![0],
            ..scene(
                vec![Enqueue(parent(Bond::Awaits, ok()))],
                vec![(Verb::Cancel, the("j1-child0"), &[Changed, SeesCancellation])],
            )
        },
        scene(
            tree(Bond::Awaits, Bond::AwaitsBatch),
            vec![
                (Verb::Cancel, the("j1-child0"), &[Changed, AlsoCancelled, SeesCancellation]),
                (TREE, ALL, &[Changed]),
            ],
        ),
        scene(
            tree(Bond::Outsleeps, Bond::Ignores),
            vec![(Verb::Cancel, the("j1"), &[Changed, LeftRunning]), (TREE, the("j1"), &[Changed])],
        ),
        scene(
            tree(Bond::Detaches, Bond::Awaits),
            vec![
                (TREE, the("j1"), &[Changed]),
                (Verb::CancelTree { with_detached: true }, the("j1"), &[Changed]),
            ],
        ),
    ]
}

fn orders() -> Vec<Scene> {
    let ordered = |spec| Enqueue(Spec { queue: 1, ..spec });
    let to = |queue| Verb::Move { queue: Some(queue), priority: None, splits_keys: false };
    let splitting = Verb::Move { queue: Some(3), priority: None, splits_keys: true };
    let blocked = vec![
        ordered(Spec { ending: Ending::BacksOff, ..ok() }),
        ordered(ok()),
        Work,
        ordered(Spec { is_urgent: true, ..ok() }),
        ordered(later()),
    ];
    vec![
        scene(
            blocked.clone(),
            vec![
                (Verb::Cancel, the("j1"), &[Changed, Starts]),
                (to(3), Target::Like(Pick(0), Term::Queue), &[Changed]),
                (splitting, the("j1"), &[Changed, LosesOrder, Starts]),
                (to(0), ALL, &[Changed, LosesOrder]),
                (
                    Verb::Move { queue: None, priority: Some(1), splits_keys: false },
                    ALL,
                    &[Changed, WrongState],
                ),
            ],
        ),
        scene(
            [blocked, vec![Event::PauseGroup { tenant: 0 }]].concat(),
            vec![
                (RUN_NOW, ALL, &[Changed, GroupPaused, RunsEarly]),
                (Verb::Reschedule { hours: Some(30) }, ALL, &[Changed]),
            ],
        ),
        Scene {
            running: vec![1],
            ..scene(
                vec![ordered(ok()), ordered(ok()), ordered(Spec { tenant: 1, ..ok() })],
                vec![
                    (to(3), ALL, &[Changed, LeftBehind]),
                    (splitting, the("j2"), &[Changed, LosesOrder]),
                ],
            )
        },
    ]
}

fn successes() -> Vec<Scene> {
    let family = vec![after(parent(Bond::Awaits, ok()), &[]), after(ok(), &[0]), Work];
    let twice = || vec![Unique(ok()), Work, Unique(ok())];
    vec![
        scene(family, vec![(Verb::Rerun, ALL, &[Changed, RepeatsEffects, LosesParents])]),
        scene(twice(), vec![(Verb::Rerun, ALL, &[KeyHeld])]),
        scene([twice(), vec![Work]].concat(), vec![(Verb::Rerun, ALL, &[Changed, Superseded])]),
    ]
}

fn scene(events: Vec<Event>, requests: Vec<(Verb, Target, &'static [Effect])>) -> Scene {
    Scene { events, running: Vec::new(), limit: None, requests }
}

fn the(name: &'static str) -> Target {
    Target::Named(name)
}

fn ok() -> Spec {
    Spec::default()
}

fn fails() -> Spec {
    Spec { ending: Ending::Fails, ..ok() }
}

fn later() -> Spec {
    Spec { is_scheduled: true, ..ok() }
}

fn parent(bond: Bond, child: Spec) -> Spec {
    Spec { body: Body::Spawns(bond, child.into()), ..ok() }
}

fn after(spec: Spec, parents: &[usize]) -> Event {
    Event::Track(spec, parents.iter().copied().map(Pick).collect())
}

fn batch(members: [Spec; 2], is_strict: bool) -> Event {
    Event::Batch { members: members.into(), follow_up: ok(), is_strict }
}
