//! Spells the `.sql` files of one installation, and turns them into statements.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use awa_core::{Ring, SchemaName, Slot};

use crate::encode::Values;
use crate::template::{Template, Words};
use crate::{Mode, Statement, cached};

/// A step's `.sql` file, and the words to fill in.
#[derive(Clone, Copy)]
pub(crate) struct Text {
    pub(super) template: Template,
    key: Key,
}

/// All that a text depends on besides the schema: the file, a part of it, a ring, a slot, and whether it lists the oldest first.
type Key = (&'static str, &'static str, Option<Ring>, Option<Slot>, bool);

/// The `.sql` file of a step, by its folder and the step's name.
macro_rules! sql {
    ($feature:ident, $name:literal) => {
        $crate::render::Text::new(
            $name,
            $crate::template::template!(concat!(stringify!($feature), "/", $name)),
        )
    };
}
pub(super) use sql;

impl Text {
    pub(super) const fn new(name: &'static str, template: Template) -> Self {
        Self { template, key: (name, "", None, None, false) }
    }

    /// With debug assertions, checks that the values have the names that the file declares, if it declares any.
    pub(super) fn checked(self, values: Values) -> Values {
        if cfg!(debug_assertions) {
            let (declared, given) = (self.template.parameters(), values.names());
            assert!(
                declared.is_empty() || declared == given,
                "{} takes {declared:?}, not {given:?}",
                self.key.0
            );
        }
        values
    }

    /// Names the tables of `ring`.
    pub(super) fn of(mut self, ring: Ring) -> Self {
        self.key.2 = Some(ring);
        self
    }

    /// Names only the children of `slot`; `None`: the parents.
    pub(super) fn in_slot(mut self, slot: impl Into<Option<Slot>>) -> Self {
        self.key.3 = slot.into();
        self
    }

    /// Lists the oldest jobs first, or the newest.
    pub(super) fn ordered(mut self, oldest_first: bool) -> Self {
        self.key.4 = oldest_first;
        self
    }

    /// See [`Template::part`].
    pub(super) fn part(mut self, part: &'static str) -> Self {
        self.template = self.template.part(part);
        self.key.1 = part;
        self
    }
}

/// The statements of one installation, each spelled when it is first needed.
pub(crate) struct Texts {
    pub(crate) schema: SchemaName,
    /// Whether a statement that exists as a function is replaced by its call.
    calls_functions: bool,
    spelled: RwLock<BTreeMap<Key, Arc<str>>>,
}

/// Omits the texts, which would fill pages.
impl fmt::Debug for Texts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Texts").field("schema", &self.schema).finish_non_exhaustive()
    }
}

impl Texts {
    pub(crate) fn new(schema: SchemaName, calls_functions: bool) -> Self {
        Self { schema, calls_functions, spelled: RwLock::default() }
    }

    pub(super) fn spelled(&self, text: Text) -> Arc<str> {
        let known = self.spelled.read().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = known.get(&text.key) {
            return Arc::clone(known);
        }
        drop(known);
        let (file, _, ring, slot, oldest_first) = text.key;
        let call = if self.calls_functions || cached::is_standalone(file) {
            cached::call(&self.schema, file, slot)
        } else {
            None
        };
        let statement = || text.template.spell(&self.schema, ring, slot, oldest_first);
        let sql: Arc<str> = call.unwrap_or_else(statement).into();
        let mut known = self.spelled.write().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(known.entry(text.key).or_insert(sql))
    }

    /// The function that a chain calls in place of a statement that was spelled here, and the statement's slot.
    pub(crate) fn link(
        &self,
        statement: &Statement,
    ) -> Option<(&'static cached::Function, Option<Slot>)> {
        let known = self.spelled.read().unwrap_or_else(PoisonError::into_inner);
        let (&(file, part, _, slot, _), _) =
            known.iter().find(|(_, sql)| Arc::ptr_eq(sql, &statement.sql))?;
        Some((cached::link(file, part)?, slot))
    }

    /// A statement that is planned once a connection.
    pub(super) fn bind(&self, text: Text, values: Values) -> Statement {
        Statement { sql: self.spelled(text), mode: Mode::Bind(text.checked(values)) }
    }

    /// A statement that the server plans anew each time, for the tables' current contents.
    pub(super) fn plan_and_bind(&self, text: Text, values: Values) -> Statement {
        Statement { sql: self.spelled(text), mode: Mode::PlanAndBind(text.checked(values)) }
    }

    /// As [`Texts::plan_and_bind`], for a statement about `slot` whose leaves read all slots.
    pub(super) fn across_slots(&self, text: Text, slot: Slot, values: Values) -> Statement {
        let sql = text.template.spell_with(&self.schema, &[("slot", &slot.0), ("in_slot", &"")]);
        Statement { sql: sql.into(), mode: Mode::PlanAndBind(text.checked(values)) }
    }

    /// Several statements without parameters, with `words` filled in.
    pub(super) fn script(&self, text: Text, words: &Words<'_>) -> Statement {
        Statement::script(text.template.spell_with(&self.schema, words))
    }
}
