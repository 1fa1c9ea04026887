//! Takes the items that a retry has forgotten from the handler's new list.

use std::collections::BTreeMap;

use awa_driver::core::correction::{CorrectItems, item_name, marker};
use awa_driver::core::promise::Promise;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::attempt::Attempt;
use crate::failure::Failure;
use crate::workflow::StepError;
use crate::workflow::journal::State;
use crate::workflow::reserve::Reserved;

/// The indexes of forgotten items, each with whether its retry gave new args.
type Forgotten = BTreeMap<usize, bool>;

impl State {
    fn forgotten_items(&self, map: &str, length: usize) -> Forgotten {
        let forgotten = |index| {
            let item = item_name(map, index);
            let has_new_args = self.stored.get(&marker(&item))?.value.as_deref() == Some("true");
            // The item may have run since, because workers before v063 ignored the marker.
            (!self.stored.contains_key(&item)).then_some((index, has_new_args))
        };
        (0..length).filter_map(forgotten).collect()
    }
}

fn has_changed<I: Serialize>(stored: &[I], new: &[I], index: usize) -> bool {
    let text = |list: &[I]| serde_json::to_string(list.get(index)?).ok();
    let json = |list| serde_json::from_str::<Value>(&text(list)?).ok();
    json(stored) != json(new)
}

/// Why an index may mean different items in the two lists.
fn mismatch<I: Serialize>(
    map: &str,
    stored: &[I],
    new: &[I],
    forgotten: &Forgotten,
) -> Option<String> {
    if new.len() != stored.len() {
        return Some(format!("the new list has {} items instead of {}", new.len(), stored.len()));
    }
    let mut kept = (0..stored.len()).filter(|index| !forgotten.contains_key(index));
    let index = kept.find(|index| has_changed(stored, new, *index))?;
    Some(format!("the new list differs at {:?}, which was not forgotten", item_name(map, index)))
}

/// The list with which the map continues.
fn decide<I: Serialize>(
    map: &str,
    stored: Vec<I>,
    new: Vec<I>,
    forgotten: &Forgotten,
) -> Result<Vec<I>, Failure> {
    let Some(why) = mismatch(map, &stored, &new, forgotten) else {
        let pairs = stored.into_iter().zip(new).enumerate();
        let choose =
            |(index, (stored, new))| if forgotten.contains_key(&index) { new } else { stored };
        return Ok(pairs.map(choose).collect());
    };
    for (&index, &has_new_args) in forgotten {
        if has_new_args && has_changed(&stored, &new, index) {
            return Err(Failure::permanent(format!(
                "{:?} was not corrected, because {why}: change only forgotten items, or retry from the item without new args to keep the stored list",
                item_name(map, index)
            )));
        }
    }
    // A list may change by itself, such as the users who have no mail yet.
    tracing::warn!(step = map, why, "no item was corrected, so the map keeps its stored list");
    Ok(stored)
}

impl Attempt {
    /// The items of a map that has stored its list. A rejected correction changes nothing, so the next retry can amend it.
    pub(super) async fn corrected_items<I: Serialize + DeserializeOwned>(
        &self,
        map: &Reserved<'_>,
        list: &Promise,
        new: Vec<I>,
    ) -> Result<Vec<I>, StepError> {
        let stored: Vec<I> = map.read(list)?;
        let forgotten = self.journal().with(|state| state.forgotten_items(map.name, stored.len()));
        if forgotten.is_empty() {
            return Ok(stored);
        }
        let items =
            decide(map.name, stored, new, &forgotten).map_err(|why| map.halt(why.into_step()))?;
        let mut list = list.clone();
        list.value = map.entry(&items)?.value;
        let correct = CorrectItems {
            attempt: self.claimed().attempt_id(),
            map: map.name.to_owned(),
            items: list.value.clone().unwrap_or_default(),
            markers: forgotten.keys().map(|index| marker(&item_name(map.name, *index))).collect(),
        };
        self.store_correction(correct).await.map_err(|error| map.halt(error))?;
        map.read(&list)
    }

    async fn store_correction(&self, correct: CorrectItems) -> Result<(), StepError> {
        self.aside(|attempt| async move {
            let _turn = attempt.journal().turn().await;
            attempt.reconnecting(|| attempt.client().run_settled(correct.clone())).await??;
            attempt.journal().with(|state| {
                state.stored.retain(|name, _| !correct.markers.contains(name));
                state.stored.entry(correct.map).and_modify(|list| list.value = Some(correct.items));
            });
            Ok(())
        })
        .await
    }
}
