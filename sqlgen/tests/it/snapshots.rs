//! Snapshots of a plan and of the hot statements, as they are sent. Approve a changed snapshot only if you can say
//! why it changed: `cargo insta review`, or `INSTA_UPDATE=always cargo test` and a look at the diff.

use std::collections::BTreeMap;

use awa_core::ops::{Prune, PrunePlan};
use awa_core::rules::Floor;
use awa_core::{JobState, Ring, SchemaName, Span};
use awa_model_tests::prune::SealedSlot;
use awa_model_tests::samples::one_of_each;
use awa_sqlgen::{Mode, Sql};

/// Jobs pay for these statements, so a change to one of their leaves must show in review.
const HOT: &[&str] = &[
    "Beat",
    "ClaimReady",
    "CloseAttempts",
    "CompleteCompact",
    "CopyReady",
    "EnqueueDeferred",
    "EnqueueKeyed",
    "EnqueueReady",
    "EnqueueUnique",
    "Fence",
    "FenceClaims",
    "HandBack",
    "LockLane",
    "PollLanes",
    "PromoteDue",
    "ReadPosition",
    "TryLane",
    "Wake",
    "WriteSteps",
];

#[test]
fn hot_statements_are_as_approved() {
    let sql = Sql::new(SchemaName::new("awa").unwrap());
    let mut spellings: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for step in one_of_each().unwrap().into_iter().filter(|step| HOT.contains(&step.name())) {
        let statement = sql.render(&step);
        let mode = match &statement.mode {
            Mode::Bind(params) | Mode::PlanAndBind(params) => {
                format!("{} parameters", params.len())
            }
            Mode::Script => "script".to_owned(),
            Mode::CopyIn(data) => format!("copy of {} bytes", data.len()),
        };
        let text = format!("-- {step} ({mode})\n{}", statement.sql.trim_end());
        let of_step = spellings.entry(step.name()).or_default();
        let known = |t: &String| t.lines().skip(1).eq(text.lines().skip(1));
        if !of_step.iter().any(known) {
            of_step.push(text);
        }
    }
    assert_eq!(spellings.len(), HOT.len());
    for (name, texts) in spellings {
        insta::assert_snapshot!(name, texts.join("\n\n"));
    }
}

#[test]
fn a_prune_plan_and_its_sql_are_as_approved() {
    let slot = SealedSlot::new(Floor::DEFAULT)
        .with(9, JobState::Completed, Span::ZERO)
        .with(3, JobState::Failed, Span::ZERO)
        .with(2, JobState::Failed, Span::from_secs(100 * 3600))
        .with(4, JobState::Available, Span::ZERO);
    let prune = Prune::oldest(Ring::Queue, Floor::DEFAULT).with_backlog().with_stored_retention();
    let plan =
        PrunePlan::decide(&prune, slot.ring(), &slot.survey(), slot.waiting().as_ref()).unwrap();
    let sql = awa_sqlgen::render_plan(&plan, &SchemaName::new("awa").unwrap());
    insta::assert_snapshot!("PrunePlan", format!("{plan}\n{sql}"));
}
