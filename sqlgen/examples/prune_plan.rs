//! Plans a prune, renders its SQL and checks the plan, without a database:
//! `cargo run -p awa-sqlgen --example prune_plan`.

use awa_core::ops::{Prune, PrunePlan};
use awa_core::rules::Floor;
use awa_core::{JobState, Ring, SchemaName, Span};
use awa_model_tests::prune::SealedSlot;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let hours = |n: u64| Span::from_secs(n * 3600);
    let floor = Floor::new(hours(72));
    let slot = SealedSlot::new(floor)
        .with(1_000, JobState::Completed, hours(2))
        .with(3, JobState::Failed, hours(2)) // still retryable
        .with(5, JobState::Failed, hours(100)); // past the floor

    let prune = Prune::oldest(Ring::Queue, floor);
    let plan = PrunePlan::decide(&prune, slot.ring(), &slot.survey(), None)?;
    println!("{plan}");
    println!("{}", awa_sqlgen::render_plan(&plan, &SchemaName::new("awa")?));

    slot.check(&plan)?;
    println!("The plan keeps the invariants.");

    // A plan for a shorter floor would drop the three retryable failures.
    let hasty = Prune::oldest(Ring::Queue, Floor::new(hours(1)));
    let wrong = PrunePlan::decide(&hasty, slot.ring(), &slot.survey(), None)?;
    println!("With a floor of one hour, {}.", slot.check(&wrong).err().ok_or("not caught")?);
    Ok(())
}
