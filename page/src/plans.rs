//! Keeps the plans that viewers have seen, so that a confirmation changes no other jobs.
//!
//! A form carries its plan's token and digest. A process that does not know the token plans again, and accepts the new plan only if
//! it has the same digest. That lets an operator confirm through a load balancer. A rerun is the exception: see `bulk::rerun`.

use std::collections::VecDeque;
use std::hash::{BuildHasher as _, Hash, RandomState};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa::{Action, ActionReport, Effect, FoundJob, Instant, Note};
use axum::http::StatusCode;
use maud::{Markup, html};
use sha2::{Digest as _, Sha256};
use tokio::sync::watch;

use crate::conditions::{Fields, text};
use crate::layout::{Page, Viewer};
use crate::words::{counted, thousands};
use crate::{App, bulk};

const KEEP_FOR: Duration = Duration::from_secs(30 * 60);
const PLANS_MAX: usize = 500;
/// The most jobs in all plans together. The newest plan is kept whatever its size.
const JOBS_MAX: u64 = 5_000_000;

/// The line that a browser shows until a plan is ready.
pub(crate) type Progress = watch::Sender<String>;

pub(crate) struct Plan {
    pub(crate) report: ActionReport,
    digest: u128,
}

impl Plan {
    pub(crate) async fn of(action: Action<'_>, progress: &Progress) -> Result<Self, awa::Error> {
        let show = |jobs, total| {
            progress.send_replace(match total {
                None => format!("Selected {}…", counted(jobs, "job")),
                Some(total) => format!("Planned {} of {}…", thousands(jobs), counted(total, "job")),
            });
        };
        // A sum does not depend on the order of the pages.
        let mut digest = 0_u128;
        let mut add = |fact: String| {
            let bytes = Sha256::digest(fact);
            digest = digest.wrapping_add(u128::from_le_bytes(std::array::from_fn(|at| bytes[at])));
        };
        let add_note = |Note { effect, job, .. }: &Note| {
            if !effect.is_skip() {
                add(format!("{job} {}", effect.as_str()));
            }
        };
        let report = action.on_progress(show).on_note(add_note).plan().await?;
        // After an earlier submission to another process, the same jobs may have run and failed again.
        for FoundJob { row, .. } in report.jobs() {
            let times = [row.attempted_at, row.finalized_at].map(|at| at.map(Instant::unix_us));
            add(format!("{} {times:?}", row.job));
        }
        Ok(Self { report, digest })
    }
}

/// What a submitted form confirms.
pub(crate) enum Confirmed {
    Plan(ActionReport),
    /// The form names no plan. Only a job's own routes accept that, for scripts.
    Unplanned,
    /// Its plan has been used, or is gone and would now be different.
    Stale,
}

struct Entry<T> {
    token: u128,
    kept_at: tokio::time::Instant,
    jobs: u64,
    /// `None` once it has been submitted.
    plan: Option<T>,
}

#[derive(Debug, PartialEq, Eq)]
enum Missing {
    Unknown,
    Submitted,
}

/// Oldest first.
struct Store<T>(VecDeque<Entry<T>>);

impl<T> Default for Store<T> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<T> Store<T> {
    fn expire(&mut self) {
        self.0.retain(|entry| entry.kept_at.elapsed() < KEEP_FOR);
    }

    fn add(&mut self, token: u128, jobs: u64, plan: Option<T>) {
        self.expire();
        let mut total = jobs + self.0.iter().map(|entry| entry.jobs).sum::<u64>();
        while (total > JOBS_MAX || self.0.len() >= PLANS_MAX)
            && let Some(oldest) = self.0.pop_front()
        {
            total -= oldest.jobs;
        }
        self.0.push_back(Entry { token, kept_at: tokio::time::Instant::now(), jobs, plan });
    }

    fn take(&mut self, token: u128) -> Result<T, Missing> {
        self.expire();
        let Some(entry) = self.0.iter_mut().find(|entry| entry.token == token) else {
            self.add(token, 0, None);
            return Err(Missing::Unknown);
        };
        entry.jobs = 0;
        entry.plan.take().ok_or(Missing::Submitted)
    }
}

/// The plans of this process, each with a hash of its request, so that a form cannot log one action and run another.
#[derive(Default)]
pub(crate) struct Plans {
    hasher: RandomState,
    store: Mutex<Store<(u64, ActionReport)>>,
}

impl Plans {
    fn store(&self) -> MutexGuard<'_, Store<(u64, ActionReport)>> {
        self.store.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take(&self, request: impl Hash, token: u128) -> Result<ActionReport, Missing> {
        let (key, plan) = self.store().take(token)?;
        if key == self.hasher.hash_one(request) { Ok(plan) } else { Err(Missing::Unknown) }
    }

    /// Like [`confirmed`], but never plans again.
    pub(crate) fn take_kept(&self, request: impl Hash, form: &Fields) -> Option<ActionReport> {
        self.take(request, hex(text(form, "plan"))?).ok()
    }

    /// Returns the hidden fields that confirm the plan.
    pub(crate) fn keep(&self, request: impl Hash, Plan { report, digest }: &Plan) -> Markup {
        let token = new_token();
        let jobs = report.matched() + report.count(Effect::Revived);
        self.store().add(token, jobs, Some((self.hasher.hash_one(request), report.clone())));
        html! {
            input type="hidden" name="plan" value=(format!("{token:x}"));
            input type="hidden" name="digest" value=(format!("{digest:x}"));
        }
    }
}

pub(crate) fn new_token() -> u128 {
    // Each `RandomState` has its own secret key, which the operating system seeds.
    let random = || u128::from(RandomState::new().hash_one(()));
    (random() << 64) | random()
}

fn hex(text: &str) -> Option<u128> {
    u128::from_str_radix(text, 16).ok()
}

pub(crate) fn is_planned(form: &Fields) -> bool {
    form.contains_key("plan")
}

/// Uses up the form's token.
pub(crate) async fn confirmed(
    app: &App,
    request: impl Hash,
    action: Action<'_>,
    form: &Fields,
) -> Result<Confirmed, awa::Error> {
    if !is_planned(form) {
        return Ok(Confirmed::Unplanned);
    }
    let Some(token) = hex(text(form, "plan")) else { return Ok(Confirmed::Stale) };
    Ok(match app.plans.take(request, token) {
        Ok(plan) => Confirmed::Plan(plan),
        Err(Missing::Submitted) => Confirmed::Stale,
        Err(Missing::Unknown) => {
            let plan = Plan::of(action, &Progress::default()).await?;
            if hex(text(form, "digest")) == Some(plan.digest) {
                Confirmed::Plan(plan.report)
            } else {
                Confirmed::Stale
            }
        }
    })
}

/// The response to a stale form: a new preview.
pub(crate) fn renewed(app: &App, viewer: &Viewer, preview: Page) -> Page {
    let main = html! {
        p.lede.now role="alert" { "This request changed nothing, because its plan was already submitted or is out of date. Review the new plan." }
        (bulk::under_way(app, viewer))
        (preview.main)
    };
    Page { status: StatusCode::CONFLICT, main, ..preview }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_store_is_bounded_by_number_size_and_age() {
        let mut store = Store::default();
        (0..=PLANS_MAX as u128).for_each(|token| store.add(token, 1, Some(())));
        assert_eq!(store.take(1), Ok(()));
        assert_eq!(store.take(1), Err(Missing::Submitted));
        assert_eq!(store.take(0), Err(Missing::Unknown));
        assert_eq!(store.take(0), Err(Missing::Submitted));
        assert_eq!(store.0.len(), PLANS_MAX);

        store.add(1_000, JOBS_MAX + 1, Some(()));
        assert_eq!(store.0.len(), 1);
        tokio::time::advance(KEEP_FOR).await;
        assert_eq!(store.take(1_000), Err(Missing::Unknown));
    }
}
