//! The values that a worker passes to its handlers.

use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// Values that handlers share, by type.
#[derive(Clone, Default)]
pub struct States(Arc<BTreeMap<TypeId, Arc<dyn Any + Send + Sync>>>);

impl fmt::Debug for States {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("States").field("types", &self.0.len()).finish()
    }
}

impl States {
    /// Adds a value. False: there is one of its type already.
    pub(crate) fn add<S: Send + Sync + 'static>(&mut self, state: S) -> bool {
        Arc::make_mut(&mut self.0).insert(TypeId::of::<S>(), Arc::new(state)).is_none()
    }

    pub(crate) fn get<S: 'static>(&self) -> Option<&S> {
        self.0.get(&TypeId::of::<S>())?.downcast_ref()
    }
}
