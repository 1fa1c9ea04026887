//! Binds values to the parameters that a `.sql` file [declares](crate::declaration).

use awa_core::{Ring, Slot};

use crate::encode::{Bind, Values};
use crate::template::{Template, hash};

/// A `.sql` file, the values of its parameters, and the words to fill in.
pub(super) struct Query {
    pub(super) template: Template,
    pub(super) values: Values,
    pub(super) ring: Option<Ring>,
    pub(super) slot: Option<Slot>,
    pub(super) oldest_first: bool,
}

/// The [`Query`] of a file below `sql/`, or of a part of it: `sql!("admin/FindRequests"["jobs"], jobs = ids(of))`.
///
/// It compiles only with the declared names, order and types. An array takes an iterator, and an included list takes the query of
/// its own file. No name is left at run time.
macro_rules! sql {
    ($path:literal $([$part:literal])? $(, $name:ident = $value:expr)* $(,)?) => {{
        const TEMPLATE: $crate::template::Template = $crate::template::template!($path)$(.part($part))?;
        #[allow(dead_code, reason = "it also checks a file without parameters")]
        const PARAMETERS: &[$crate::declaration::Entry] = &TEMPLATE.expect_parameters([$(stringify!($name)),*]);
        $crate::render::Query::new(
            &TEMPLATE,
            $crate::encode::Values::default()
                $(.bind::<{ $crate::declaration::binding(PARAMETERS, stringify!($name)) }>($value))*,
        )
    }};
}
pub(super) use sql;

impl Query {
    pub(super) const fn new(template: &Template, values: Values) -> Self {
        Self { template: *template, values, ring: None, slot: None, oldest_first: false }
    }

    /// Names the tables of `ring`.
    pub(super) fn of(self, ring: Ring) -> Self {
        Self { ring: Some(ring), ..self }
    }

    /// Names only the children of `slot`; `None`: the parents.
    pub(super) fn in_slot(self, slot: impl Into<Option<Slot>>) -> Self {
        Self { slot: slot.into(), ..self }
    }

    /// Lists the oldest jobs first, or the newest.
    pub(super) fn ordered(self, oldest_first: bool) -> Self {
        Self { oldest_first, ..self }
    }
}

/// The values of the list that another file includes.
impl<const DECLARED: u32> Bind<DECLARED> for Query {
    fn append_to(self, values: Values) -> Values {
        debug_assert!(
            hash(self.template.name) == DECLARED,
            "{} is not included here",
            self.template.name
        );
        if values.is_empty() { self.values } else { values.followed_by(&self.values) }
    }
}
