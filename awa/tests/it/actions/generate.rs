//! Random cases. Each choice lists its simplest value first, so that failures shrink well.

use proptest::bool::weighted;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use super::case::*;

pub fn case(verb: impl Strategy<Value = Verb>) -> impl Strategy<Value = Case> {
    (history(), vec(queue(), 0..3), request(verb), round()).prop_map(
        |(events, running, request, meanwhile)| Case { events, running, request, meanwhile },
    )
}

pub fn retry() -> impl Strategy<Value = Verb> {
    let forget = select(
        &[
            Forget::Failures,
            Forget::Everything,
            Forget::FailureOf("charge"),
            Forget::FailureOf("child result"),
            Forget::From("begin"),
            Forget::From("child"),
            Forget::From("child result"),
            Forget::From("charge"),
        ][..],
    );
    let revives = select(&[Revives::OnlySelected, Revives::ByDefault, Revives::Downstream][..]);
    (revives, weighted(0.4), option::weighted(0.3, forget), weighted(0.1)).prop_map(
        |(revives, skips_abandoned, forget, has_new_args)| {
            Verb::Retry(Retry { revives, skips_abandoned, forget, has_new_args })
        },
    )
}

pub fn removal() -> impl Strategy<Value = Verb> {
    select(&[Verb::Discard, Verb::Discard, Verb::DeadLetter][..])
}

pub fn cancel() -> impl Strategy<Value = Verb> {
    let tree = weighted(0.4).prop_map(|with_detached| Verb::CancelTree { with_detached });
    prop_oneof![Just(Verb::Cancel), tree]
}

pub fn reschedule() -> impl Strategy<Value = Verb> {
    option::of(select(&[2, 30][..])).prop_map(|hours| Verb::Reschedule { hours })
}

pub fn move_to() -> impl Strategy<Value = Verb> {
    (
        option::weighted(0.8, select(&[0, 1, 2, 3, 3, 3][..])),
        option::weighted(0.4, 1..4i64),
        weighted(0.5),
    )
        .prop_map(|(queue, priority, splits_keys)| Verb::Move { queue, priority, splits_keys })
}

pub fn request(verb: impl Strategy<Value = Verb>) -> impl Strategy<Value = Request> {
    use Term::*;
    let term = select(&[Name, Name, Name, Kind, Queue, Tenant, State, Anything][..]);
    let target = prop_oneof![
        4 => (pick(), term).prop_map(|(job, term)| Target::Like(job, term)),
        1 => vec(pick(), 1..5).prop_map(Target::Ids),
    ];
    (verb, target, option::weighted(0.15, 1..4u64), 1..4usize)
        .prop_map(|(verb, target, limit, page_size)| Request { verb, target, limit, page_size })
}

fn history() -> impl Strategy<Value = Vec<Event>> {
    (vec(arrival(), 1..4), vec(round(), 1..3), vec(arrival(), 0..3))
        .prop_map(|(first, rounds, last)| [first, rounds.concat(), last].concat())
}

fn round() -> impl Strategy<Value = Vec<Event>> {
    (vec(arrival(), 0..4), option::weighted(0.9, Just(Event::Work)), vec(incident(), 0..4))
        .prop_map(|(arrivals, work, rest)| arrivals.into_iter().chain(work).chain(rest).collect())
}

fn arrival() -> impl Strategy<Value = Event> {
    let batch = (vec(spec(1), 1..4), spec(0), weighted(0.5))
        .prop_map(|(members, follow_up, is_strict)| Event::Batch { members, follow_up, is_strict });
    prop_oneof![
        3 => spec(2).prop_map(Event::Enqueue),
        2 => spec(0).prop_map(Event::Unique),
        6 => (spec(2), vec(pick(), 0..3)).prop_map(|(job, parents)| Event::Track(job, parents)),
        2 => batch,
    ]
}

fn incident() -> impl Strategy<Value = Event> {
    prop_oneof![
        3 => Just(Event::Work),
        3 => select(&[4, 12][..]).prop_map(|hours| Event::Advance { hours }),
        4 => pick().prop_map(Event::Cancel),
        1 => pick().prop_map(Event::Retry),
        1 => pick().prop_map(Event::Restart),
        2 => pick().prop_map(Event::Discard),
        1 => pick().prop_map(Event::DeadLetter),
        3 => weighted(0.7).prop_map(|keeps_failures| Event::Prune { keeps_failures }),
        1 => option::weighted(0.8, queue()).prop_map(Event::Pause),
        1 => tenant().prop_map(|tenant| Event::PauseGroup { tenant }),
    ]
}

fn spec(depth: u8) -> BoxedStrategy<Spec> {
    use Ending::*;
    let ending = select(&[Succeeds, Succeeds, Fails, Fails, Fails, BacksOff][..]);
    let hook = option::weighted(0.2, select(&[Hook::OnFailureOrCancel, Hook::OnFailure][..]));
    (body(depth), ending, queue(), tenant(), weighted(0.15), weighted(0.2), hook)
        .prop_map(|(body, ending, queue, tenant, is_urgent, is_scheduled, hook)| Spec {
            body,
            ending,
            queue,
            tenant,
            is_urgent,
            is_scheduled,
            hook,
        })
        .boxed()
}

fn body(depth: u8) -> BoxedStrategy<Body> {
    use Bond::*;
    let leaf = prop_oneof![
        2 => Just(Body::Plain),
        1 => select(vec![Body::Sleeps, Body::AwaitsSignal, Body::Catches]),
    ];
    if depth == 0 {
        return leaf.boxed();
    }
    let bond = prop_oneof![
        select(&[Awaits, Awaits, AwaitsBatch, Refunds][..]),
        select(
            &[TimesOut, Races, Ignores, IgnoresAndCatches, Outsleeps, Detaches, AwaitsDetached][..]
        ),
    ];
    let parent = (bond, spec(depth - 1)).prop_map(|(bond, child)| Body::Spawns(bond, child.into()));
    prop_oneof![3 => leaf, 2 => parent].boxed()
}

fn queue() -> impl Strategy<Value = usize> {
    select(&[0, 0, 0, 0, 1, 1, 1, 3][..])
}

fn tenant() -> impl Strategy<Value = u8> {
    weighted(0.3).prop_map(u8::from)
}

fn pick() -> impl Strategy<Value = Pick> {
    (0..24usize).prop_map(Pick)
}
