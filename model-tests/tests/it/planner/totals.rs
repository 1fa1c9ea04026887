//! Sets of ids, notes and their totals.

use std::collections::BTreeSet;

use awa_core::action::{self, Effect, IdSet, Note, PagePlan, Seen, Sent, Tally};
use awa_core::{JobId, JobState};

use super::db::Db;
use super::facts::ids;
use super::run::{report, set};

fn note(effect: Effect, job: i64, cause: Option<i64>) -> Note {
    Note::new(effect, JobId(job), cause.map(JobId), None)
}

#[test]
fn an_id_set_behaves_like_an_ordered_set() {
    let jobs = [64, 0, 1, 63, 65, 200, -1, i64::MAX, i64::MIN].map(JobId);
    let mut set = IdSet::default();
    let mut model = BTreeSet::new();
    for inserts in [true, false] {
        for job in jobs.into_iter().flat_map(|job| [job, job]) {
            if inserts {
                assert_eq!(set.insert(job), model.insert(job));
            } else {
                assert_eq!(set.remove(job), model.remove(&job));
            }
            assert!(set.iter().eq(model.iter().copied()));
            assert_eq!(jobs.map(|job| set.contains(job)), jobs.map(|job| model.contains(&job)));
            assert_eq!(set.len(), model.len());
            assert_eq!(set.is_empty(), model.is_empty());
        }
    }
    assert_eq!(set, IdSet::default());
}

#[test]
fn an_id_set_is_paged_from_either_end() {
    let mut jobs = set("1,63-65,200");
    assert_eq!(format!("{jobs:?}"), "5 ids");
    assert_eq!(jobs.pop_first(2), ids("1,63"));
    assert_eq!(jobs.pop_last(2), ids("65,200"));
    assert_eq!(jobs.pop_last(2), ids("64"));
}

#[test]
fn a_tally_counts_every_note_and_samples_the_lowest_ids() {
    let mut tally = Tally::default();
    (7..=12).chain(1..=6).for_each(|job| tally.add_note(note(Effect::Changed, job, None)));
    tally.add_note(note(Effect::Revived, 13, None));
    tally.add_note(note(Effect::KeyHeld, 14, None));
    assert_eq!(tally.count(Effect::Changed), 12);
    assert_eq!(tally.count(Effect::Raced), 0);
    assert_eq!(tally.matched(), 13);
    assert!(tally.effects().eq([Effect::Changed, Effect::KeyHeld, Effect::Revived]));
    assert!(tally.sample(Effect::Changed).iter().map(|note| note.job).eq(ids("1-10")));
}

#[test]
fn a_tally_counts_jobs_by_kind_queue_and_state() {
    let mut tally = Tally::default();
    let db = Db::new("1-2 failed; 3 failed in=slow; 4 cancelled kind=bill");
    db.rows("1-4").into_iter().for_each(|row| tally.add_job(row));
    let counts =
        tally.counts().map(|it| format!("{} {} {} {}", it.jobs, it.kind, it.queue, it.state));
    assert_eq!(
        Vec::from_iter(counts),
        ["1 bill mail cancelled", "2 send mail failed", "1 send slow failed"]
    );
}

#[test]
fn a_step_name_is_not_taken_for_a_state() {
    let state = |effect| Note::new(effect, JobId(1), None, Some("running".into())).state();
    assert_eq!(state(Effect::WrongState), Some(JobState::Running));
    assert_eq!(state(Effect::Replays), None);
}

#[test]
fn a_missed_change_loses_its_effects_but_other_jobs_keep_their_verdicts() {
    let notes = vec![
        note(Effect::Changed, 1, None),
        note(Effect::RunsEarly, 1, None),
        note(Effect::Starts, 2, Some(1)),
        note(Effect::KeyHeld, 3, Some(1)),
        note(Effect::Changed, 4, None),
        note(Effect::Starts, 5, Some(4)),
    ];
    let mut sent = Sent::default();
    sent.compare(&ids("1,4"), ids("4"));
    let done =
        action::settle(PagePlan { notes, ..PagePlan::default() }, sent, &mut Seen::default());
    assert_eq!(report(&done.notes), "changed 4; key_held 3<1; raced 1; starts 5<4");
}

#[test]
fn a_tally_samples_the_changed_jobs_with_the_lowest_ids() {
    let mut tally = Tally::default();
    Db::new("1-12 failed").rows("1-12").into_iter().rev().for_each(|row| tally.add_job(row));
    assert!(tally.first_jobs().keys().eq(&ids("1-10")));
}
