//! A fan-out of steps.

mod correct;

use std::sync::{Mutex, PoisonError};

use awa_driver::core::correction::item_name;
use awa_driver::core::promise::PromiseKind;
use awa_driver::core::{Field, UserError, check_name, limits};
use awa_macros::opaque;
use futures_util::future::join_all;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::StepError;
use super::admit::Rules;
use super::calls::Phase;
use super::pulse::{Borrows, monitored};
use super::reserve::Reserved;
use crate::attempt::Attempt;
use crate::failure::{Failure, IntoFailure};

const RULES: Rules = Rules::Strict(None);

struct Progress<I, T> {
    items: std::iter::Enumerate<std::vec::IntoIter<I>>,
    values: Vec<(usize, T)>,
    errors: Vec<StepError>,
}

impl Attempt {
    /// Runs a [step](Attempt::step) for each item, at most `concurrency` at a time, and returns their values in the items' order.
    ///
    /// ```no_run
    /// # async fn send(_: u64) -> std::io::Result<String> { unimplemented!() }
    /// async fn newsletter(attempt: awa::Attempt, users: Vec<u64>) -> Result<usize, awa::Failure> {
    ///     let message_ids: Vec<String> = attempt.map("mail", users, 8, send).await?;
    ///     Ok(message_ids.len())
    /// }
    /// ```
    ///
    /// After a failure or a panic, or during a shutdown, no further step begins, and the running steps finish and are stored. The next
    /// attempt runs only the rest. An attempt that stores a new item without finishing the map counts as the job's first, so
    /// isolated errors don't add up.
    ///
    /// The items are stored as a step called `name`, and later attempts use those, so a list that has changed cannot shift the
    /// steps. Their names are `NAME/0`, `NAME/1` and so on. For more than 64 KiB of items or about 1,000 steps, use
    /// [`Attempt::spawn_all`]. To correct an item, [retry from it](crate::Client::retry_from_step).
    ///
    /// # Errors
    /// The first permanent failure of a step, or else the first failure. See also [`StepError`].
    pub fn map<I, T, E, Form, Fut>(
        &self,
        name: &str,
        items: impl IntoIterator<Item = I>,
        concurrency: usize,
        step: impl Fn(I) -> Fut,
    ) -> opaque!(Future<Output = Result<Vec<T>, StepError>> + Borrows<'_>)
    where
        T: Serialize + DeserializeOwned,
        E: IntoFailure<Form>,
        Fut: Future<Output = Result<T, E>>,
        I: Serialize + DeserializeOwned,
    {
        let (name, items) = (name.to_owned(), Vec::from_iter(items));
        monitored(async move {
            let reserved = self.reserve(&name, PromiseKind::Step, RULES).await?;
            let items = self.stored_items(&reserved, items, concurrency).await?;
            let steps = self.run_items(&name, items, concurrency, step);
            let Progress { mut values, errors, .. } =
                reserved.call.enclose(Phase::Mapping, steps).await;
            let Some(error) =
                errors.into_iter().min_by_key(|error| !error.failure().is_permanent())
            else {
                self.journal().with(|state| state.advancing_maps.remove(&name));
                reserved.complete();
                values.sort_by_key(|(index, _)| *index);
                return Ok(values.into_iter().map(|(_, value)| value).collect());
            };
            self.check_running()?;
            // The fan-out fails as a whole: it can be called again, and no replay runs the rest after a compensation.
            for (index, _) in values {
                self.journal().with(|state| state.used.remove(&item_name(&name, index)));
            }
            Err(reserved.fail(Failure::from(error).of_step(&name)))
        })
    }

    /// Checks the limits before any step has had its effect.
    async fn stored_items<I: Serialize + DeserializeOwned>(
        &self,
        map: &Reserved<'_>,
        items: Vec<I>,
        concurrency: usize,
    ) -> Result<Vec<I>, StepError> {
        if concurrency == 0 {
            return Err(
                map.halt(UserError::Unsupported { why: "the concurrency must be at least 1" })
            );
        }
        if let Some(stored) = &map.stored {
            return self.corrected_items(map, stored, items).await;
        }
        let named =
            check_name(&item_name(map.name, items.len()), Field::Step, limits::NAME_BYTES_MAX);
        named
            .and(self.journal().with(|state| state.check_room(items.len())))
            .map_err(|error| map.halt(error))?;
        let entry = map.entry(&items)?;
        map.read(&self.store_step(entry).await?)
    }

    async fn run_items<I, T, E, Form, Fut>(
        &self,
        map: &str,
        items: Vec<I>,
        concurrency: usize,
        step: impl Fn(I) -> Fut,
    ) -> Progress<I, T>
    where
        T: Serialize + DeserializeOwned,
        E: IntoFailure<Form>,
        Fut: Future<Output = Result<T, E>>,
    {
        let (lanes, items) = (concurrency.min(items.len()), items.into_iter().enumerate());
        let shared = Mutex::new(Progress { items, values: Vec::new(), errors: Vec::new() });
        let progress = || shared.lock().unwrap_or_else(PoisonError::into_inner);
        let has_failed = || !progress().errors.is_empty();
        let next = || if has_failed() { None } else { progress().items.next() };
        // A lane begins its next step at once, so a wait beside it never finds the fan-out idle.
        let lane = || async {
            while let Some((index, item)) = next() {
                let name = item_name(map, index);
                let mut reserved = self.reserve(&name, PromiseKind::Step, RULES).await?;
                if has_failed() {
                    break;
                }
                let is_new = reserved.stored.is_none();
                let stored = self.run_step(&mut reserved, RULES, || step(item)).await?;
                if is_new {
                    self.journal().with(|state| state.advancing_maps.insert(map.to_owned()));
                }
                let value = reserved.finish(&stored)?;
                progress().values.push((index, value));
            }
            Ok(())
        };
        let lanes = (0..lanes)
            .map(|_| async { lane().await.unwrap_or_else(|error| progress().errors.push(error)) });
        join_all(lanes).await;
        shared.into_inner().unwrap_or_else(PoisonError::into_inner)
    }
}
