//! `awa prune` and `awa explain prune`.

use std::process::ExitCode;
use std::time::Duration;

use awa::Client;
use awa::engine::ops::{CarrySet, PruneOutcome, PrunePlan, PrunePreview, Transfer, Waste};
use awa::engine::{PruneRetention, Ring, Slot, SlotState};
use serde_json::{Value, json};

use super::{Done, Invocation, blocker, corrected_json};
use crate::options::Prune;
use crate::output::{Failed, NOT_ALLOWED, is_terminal};
use crate::suggest;
use crate::wording::counted;

/// The ring, the slot, and the retentions that flags give.
fn aim(options: &Prune) -> (Ring, Option<Slot>, PruneRetention) {
    let retention = PruneRetention {
        failed: options.failed_retention_s.map(Duration::from_secs),
        dead_letter: options.dead_letter_retention_s.map(Duration::from_secs),
        completed: options.completed_retention_s.map(Duration::from_secs),
    };
    (options.ring.into(), options.slot.map(Slot), retention)
}

/// The reason not to retry a prune whose carry keeps failing, and the bytes that it has left. `--slot` overrides it.
async fn given_up(client: &Client, options: &Prune) -> Result<Option<(String, i64)>, Failed> {
    let (Ring::Queue, None, _) = aim(options) else { return Ok(None) };
    let Some((slot, bytes)) = client.failed_prunes().await? else { return Ok(None) };
    let text = format!(
        "{slot} is not retried: failed prunes have left {bytes} bytes of dead rows. Remove the \
         cause, then run `awa prune --slot {}`",
        slot.0
    );
    Ok(Some((suggest::in_text(&text), bytes)))
}

pub(super) async fn explain(invocation: &Invocation, options: &Prune) -> Done {
    let client = invocation.client().await?;
    let (ring, slot, retention) = aim(options);
    if let Some((text, bytes)) = given_up(&client, options).await? {
        invocation.say(&text, &json!({ "plan": text, "prune_plan": null, "left_bytes": bytes }))?;
        return Ok(ExitCode::SUCCESS);
    }
    let PrunePreview { plan, steps, over_budget, .. } =
        client.preview_prune_with_retention(ring, slot, retention).await?;
    let mut text = plan.as_ref().map_or_else(|| steps.clone(), |plan| format!("{plan}\n{steps}"));
    text.extend(over_budget.map(|_| budget_advice("--slot N")));
    let mut value = json!({ "plan": steps, "prune_plan": plan.as_ref().map(plan_json) });
    add_waste(&mut value, over_budget);
    invocation.say(&text, &value)?;
    Ok(ExitCode::SUCCESS)
}

fn budget_advice(flag: &str) -> String {
    suggest::in_text(&format!(
        "Aborted moves leave such rows, and VACUUM removes them. Make sure that no worker claims the waiting jobs and no long \
         query reads them. Then run `awa prune {flag}`, which ignores the budget."
    ))
}

fn add_waste(fields: &mut Value, over_budget: Option<Waste>) {
    if let Some(Waste { dead_bytes, budget_bytes, .. }) = over_budget {
        (fields["left_bytes"], fields["budget_bytes"]) = (json!(dead_bytes), json!(budget_bytes));
    }
}

fn transfers_json(transfers: &[Transfer]) -> Value {
    let one = |Transfer { cargo, from, to_ring, to, rows, .. }: &Transfer| {
        json!({
            "cargo": cargo.as_str(),
            "from": from,
            "to_ring": to_ring,
            "to": to,
            "rows": rows,
        })
    };
    transfers.iter().map(one).collect()
}

fn plan_json(plan: &PrunePlan) -> Value {
    let carry = |carry: CarrySet| json!({ "cutoff": crate::output::instant(carry.cutoff.0), "to": carry.to, "rows": carry.rows, "elsewhere": carry.elsewhere });
    json!({
        "ring": plan.ring(),
        "segment": plan.segment(),
        "transfers": transfers_json(plan.transfers()),
        "carry": plan.carry().map(carry),
        "waiting": plan.waiting(),
        "rollup": { "completed": plan.rollup().completed, "failed": plan.rollup().failed },
        "deltas": plan.deltas().map(|deltas| json!({ "to": deltas.to, "failed": deltas.failed, "elsewhere": deltas.elsewhere })),
        "locks": plan.locks().iter().map(ToString::to_string).collect::<Vec<_>>(),
    })
}

/// Explains an outcome whose own text is terse. Scripts match that text, so pipes and JSON keep it.
fn sentence(ring: Ring, outcome: &PruneOutcome) -> Option<String> {
    let name = ring.to_string().replace('_', "-");
    let rotate = suggest::in_text(&format!("`awa rotate --ring {name}`"));
    let jobs = |count: &i64, noun| counted(count.unsigned_abs(), noun);
    Some(match outcome {
        PruneOutcome::Noop => {
            format!("Nothing to prune: no slot is sealed. {rotate} seals the open slot")
        }
        PruneOutcome::NotSealed { slot, state: Some(SlotState::Pruned) } => {
            format!("Nothing to prune: {slot} is already empty")
        }
        PruneOutcome::NotSealed { slot, state: Some(SlotState::Open) } => {
            format!("Cannot prune {slot} while it is open. Seal it with {rotate} first")
        }
        PruneOutcome::Retained { slot, jobs: kept } => {
            format!(
                "Cannot prune {slot} yet: the retention period still covers {}",
                jobs(kept, "job")
            )
        }
        PruneOutcome::Pruned {
            slot,
            carried_failed_rows,
            carried_waiting,
            folded_failed,
            folded_other,
            miscounts,
            ..
        } => {
            let effects = [
                ("kept", carried_failed_rows, "failed job"),
                ("kept", carried_waiting, "waiting job"),
                ("deleted", folded_failed, "expired failure"),
                ("deleted", folded_other, "completed or cancelled job"),
            ];
            let effects = effects.into_iter().filter(|(_, count, _)| **count != 0);
            let mut text = format!("Pruned {slot} of the {name} ring");
            text.extend(
                effects.map(|(verb, count, noun)| format!("; {verb} {}", jobs(count, noun))),
            );
            text.extend(miscounts.iter().map(|miscount| format!("; corrected: {miscount}")));
            text
        }
        PruneOutcome::NotSealed { .. }
        | PruneOutcome::Blocked { .. }
        | PruneOutcome::SkippedActive { .. }
        | PruneOutcome::Faulty { .. } => return None,
    })
}

/// Names the retention that keeps a slot, and the flag that overrides it.
fn retained_advice(ring: Ring, kept_for: Duration) -> String {
    let name = if ring == Ring::Queue { "completed" } else { "dead-letter" };
    let length = super::retention::length(kept_for);
    format!(
        ".\nThe {name} retention is {length}. To drop the jobs early, pass a shorter --{name}-retention-s"
    )
}

pub(super) async fn prune(invocation: &Invocation, options: &Prune) -> Done {
    let client = invocation.client().await?;
    let (ring, slot, retention) = aim(options);
    if let Some((text, bytes)) = given_up(&client, options).await? {
        invocation.say(
            &text,
            &json!({ "outcome": text, "left_bytes": bytes, "transfers": [], "left_copies": false }),
        )?;
        return Ok(ExitCode::from(NOT_ALLOWED));
    }
    let report = client.prune_with_retention(ring, slot, retention).await?;
    let outcome = report.outcome;
    let mut value = json!({ "outcome": outcome.to_string() });
    let code = match &outcome {
        PruneOutcome::Pruned {
            slot,
            generation: _,
            carried_failed_rows,
            carried_waiting,
            folded_failed,
            folded_other,
            miscounts,
        } => {
            value = json!({
                "outcome": outcome.to_string(),
                "pruned_slot": slot.0,
                "carried_failed_rows": carried_failed_rows,
                "carried_waiting": carried_waiting,
                "folded_failed": folded_failed,
                "folded_other": folded_other,
                "corrected": corrected_json(miscounts),
            });
            0
        }
        PruneOutcome::Noop => 0,
        PruneOutcome::NotSealed { .. }
        | PruneOutcome::Blocked { .. }
        | PruneOutcome::Retained { .. }
        | PruneOutcome::SkippedActive { .. } => NOT_ALLOWED,
        PruneOutcome::Faulty { .. } => 1,
    };
    let mut text = blocker::describe(&client, &outcome, &mut value).await;
    if is_terminal() {
        text = sentence(ring, &outcome).unwrap_or(text);
    }
    if let Some(kept_for) = report.retained_for {
        text += &retained_advice(ring, kept_for);
    }
    if let (PruneOutcome::Blocked { slot }, Some(reader)) = (&outcome, report.yielded_to) {
        text = format!("{slot} is blocked: pruning yields to {reader}");
        value = json!({ "outcome": text, "yielded_to": reader.cause() });
    }
    if let (PruneOutcome::SkippedActive { slot, .. }, Some(waste)) = (&outcome, report.over_budget)
    {
        let slot = format!("--slot {}", slot.0);
        text = format!("{text}.\nThe jobs are not moved: {waste}. {}", budget_advice(&slot));
        value["outcome"] = json!(text);
    }
    for transfer in report.transfers.iter().filter(|transfer| transfer.to_ring != ring) {
        text += &format!("; moved {transfer}");
    }
    if report.left_copies {
        text += ".\nThe prune had begun to copy jobs, and left the copies as dead rows. Remove the cause before you repeat it.";
    }
    value["left_copies"] = json!(report.left_copies);
    value["transfers"] = transfers_json(&report.transfers);
    add_waste(&mut value, report.over_budget);
    invocation.say(&text, &value)?;
    Ok(ExitCode::from(code))
}
