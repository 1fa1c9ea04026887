//! Spells the `.sql` files of one installation, and turns them into statements.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use awa_core::{Ring, SchemaName, Slot};

use super::Query;
use crate::template::{Template, Words};
use crate::{Mode, Statement, cached};

/// All that a text depends on besides the schema.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    file: &'static str,
    part: &'static str,
    ring: Option<Ring>,
    slot: Option<Slot>,
    oldest_first: bool,
    /// The further states that a listing scans.
    also: Vec<&'static str>,
}

impl Key {
    const fn of(query: &Query) -> Self {
        let Query { template, ring, slot, oldest_first, .. } = *query;
        Self {
            file: template.name,
            part: template.part,
            ring,
            slot,
            oldest_first,
            also: Vec::new(),
        }
    }
}

/// The statements of one installation, each spelled when it is first needed.
pub(crate) struct Texts {
    pub(crate) schema: SchemaName,
    /// Whether a statement that exists as a function is replaced by its call.
    calls_functions: bool,
    spelled: RwLock<BTreeMap<Key, (Template, Arc<str>)>>,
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

    pub(super) fn spelled(&self, query: &Query) -> Arc<str> {
        let key = Key::of(query);
        let Key { file, ring, slot, oldest_first, .. } = key;
        self.once(key, &query.template, &|| {
            let is_call = self.calls_functions || cached::is_standalone(file);
            let call = if is_call { cached::call(&self.schema, file, slot) } else { None };
            call.unwrap_or_else(|| query.template.spell(&self.schema, ring, slot, oldest_first))
        })
    }

    fn once(&self, key: Key, template: &Template, spell: &dyn Fn() -> String) -> Arc<str> {
        let known = self.spelled.read().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, known)) = known.get(&key) {
            return Arc::clone(known);
        }
        drop(known);
        let sql = spell().into();
        let mut known = self.spelled.write().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(&known.entry(key).or_insert((*template, sql)).1)
    }

    /// Where a statement that was spelled here came from.
    fn origin(&self, statement: &Statement) -> Option<(Key, Template)> {
        let known = self.spelled.read().unwrap_or_else(PoisonError::into_inner);
        let found = known.iter().find(|(_, (_, sql))| Arc::ptr_eq(sql, &statement.sql));
        found.map(|(key, (template, _))| (key.clone(), *template))
    }

    /// The file of a statement that was spelled here.
    pub(crate) fn template(&self, statement: &Statement) -> Option<Template> {
        self.origin(statement).map(|(_, template)| template)
    }

    /// The function that a chain calls in place of a statement that was spelled here, and the statement's slot.
    pub(crate) fn link(
        &self,
        statement: &Statement,
    ) -> Option<(&'static cached::Function, Option<Slot>)> {
        let (key, _) = self.origin(statement)?;
        Some((cached::link(key.file, key.part)?, key.slot))
    }

    /// A statement that is planned once a connection.
    pub(super) fn bind(&self, query: Query) -> Statement {
        Statement { sql: self.spelled(&query), mode: Mode::Bind(query.values) }
    }

    /// A statement that the server plans anew each time, for the tables' current contents.
    pub(super) fn plan_and_bind(&self, query: Query) -> Statement {
        Statement { sql: self.spelled(&query), mode: Mode::PlanAndBind(query.values) }
    }

    /// As [`Texts::plan_and_bind`], with other `words`. The text is kept, so they must follow from the query's [`Key`].
    pub(super) fn with_words(&self, query: Query, words: &Words<'_>) -> Statement {
        let spell = || query.template.spell_with(&self.schema, words);
        let sql = self.once(Key::of(&query), &query.template, &spell);
        Statement { sql, mode: Mode::PlanAndBind(query.values) }
    }

    /// As [`Texts::with_words`], with scans in place of `{inner}`: see [`Template::spell_around`].
    pub(super) fn around(
        &self,
        outer: Query,
        scan: Template,
        also: &[(&'static str, Template)],
        words: &Words<'_>,
    ) -> Statement {
        let spell = || outer.template.spell_around(scan, also, &self.schema, words);
        let states = also.iter().map(|(state, _)| *state).collect();
        let key = Key { part: scan.part, also: states, ..Key::of(&outer) };
        let sql = self.once(key, &outer.template, &spell);
        Statement { sql, mode: Mode::PlanAndBind(outer.values) }
    }

    /// As [`Texts::plan_and_bind`], for a statement about `slot` whose leaves read all slots.
    pub(super) fn across_slots(&self, query: Query, slot: Slot) -> Statement {
        self.with_words(query.in_slot(slot), &[("slot", &slot.0), ("in_slot", &"")])
    }

    /// Several statements without parameters, with `words` filled in.
    pub(super) fn script(&self, query: Query, words: &Words<'_>) -> Statement {
        Statement::script(query.template.spell_with(&self.schema, words))
    }
}
