//! The scenes, of which a seed plays one.

mod capacity;
mod deaths;
mod dependencies;
mod due_keys;
mod freezes;
mod installations;
mod journals;
mod keys;
mod limits;
mod recovery;
mod retention;
mod schedules;
mod signals;
mod stops;
mod streaks;
mod upkeep;

use std::sync::Arc;

use super::life::{Company, Life};
use super::mismatch::Checked;
use super::settings::Settings;
use super::site::Site;
use super::window::SECOND;
use crate::fleet::stage::Stage;

pub(super) async fn play(stage: &Arc<Stage>) -> Checked {
    let seed = stage.fleet.seed;
    let site = match seed % 32 {
        0 => capacity::concurrency(stage).await,
        1 | 14 => capacity::prefetch(stage).await,
        2 => deaths::play(stage).await,
        3 => dependencies::play(stage).await,
        4 => installations::play(stage).await,
        5 => keys::play(stage).await,
        6 => limits::play(stage).await,
        7 => recovery::play(stage).await,
        8 => schedules::play(stage, seed / 32).await,
        9 => upkeep::play(stage).await,
        10 => freezes::play(stage, None).await,
        11 => freezes::play(stage, Some(3 * SECOND)).await,
        12 => retention::play(stage).await,
        13 => streaks::play(stage).await,
        15 => deaths::past_the_deadline(stage).await,
        16 => journals::play(stage).await,
        17..=21 => lives_together(stage).await,
        22 => stops::play(stage).await,
        _ => lives_alone(stage).await,
    };
    site?.close().await
}

async fn lives_alone(stage: &Arc<Stage>) -> Checked<Arc<Site>> {
    let site = Site::open(stage, Settings::draw(&stage.random)).await?;
    for _ in 0..3 {
        Life::any(&site, Company::Alone).play().await?;
    }
    Ok(site)
}

async fn lives_together(stage: &Arc<Stage>) -> Checked<Arc<Site>> {
    let site = Site::open(stage, Settings::draw(&stage.random)).await?;
    let start = |_| site.process.spawn(Life::any(&site, Company::Shared).play());
    for life in Vec::from_iter((0..10).map(start)) {
        life.await??;
    }
    Ok(site)
}
