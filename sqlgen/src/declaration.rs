//! Reads the parameters and the columns that the header of a `.sql` file declares:
//!
//! ```sql
//! -- @param $job bigint, $lane bigint
//! -- @param $run_at timestamptz: when it is due. Everything after the colon is a comment.
//! -- @param {wanted_rows}
//! -- @return job_id bigint, lane_id bigint: by job.
//! ```
//!
//! Both lists are in order. A name in braces stands for the list of that leaf or step, and a part of a file continues the lists
//! of its header. `_` is a column that only has an effect. A statement whose rows are discarded declares no columns.
//!
//! Most of this runs in the compiler, which therefore rejects a wrong name or type.

use crate::template::{Template, cut, hash, is_same, stripped};

const PARAMETERS: &str = "-- @param ";
const COLUMNS: &str = "-- @return ";

/// A parameter or a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Field {
    pub(crate) name: &'static str,
    /// As SQL writes it.
    pub(crate) ty: &'static str,
}

/// An entry of a list.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Entry {
    Field(Field),
    /// The list of the file with this name.
    Included(&'static str),
}

impl Entry {
    const fn is_called(self, wanted: &str) -> bool {
        let (Self::Field(Field { name, .. }) | Self::Included(name)) = self;
        is_same(name, wanted)
    }
}

impl Template {
    /// Its parameters, with those that it includes.
    pub(crate) fn parameters(self) -> Vec<Field> {
        self.fields(PARAMETERS)
    }

    /// Its columns, with those that it includes.
    pub(crate) fn columns(self) -> Vec<Field> {
        self.fields(COLUMNS)
    }

    fn fields(self, tag: &'static str) -> Vec<Field> {
        let mut list = List::new(self, tag);
        let mut fields = Vec::new();
        while let Some(entry) = list.next_entry() {
            match entry {
                Entry::Field(field) => fields.push(field),
                Entry::Included(name) => fields.extend(Self::shared(name).fields(tag)),
            }
        }
        fields
    }

    /// The entries of its parameters. Panics unless they have exactly these names.
    pub(crate) const fn expect_parameters<const N: usize>(self, names: [&str; N]) -> [Entry; N] {
        let mut list = List::new(self, PARAMETERS);
        let mut entries = [Entry::Included(""); N];
        let mut at = 0;
        while at < N {
            entries[at] = list.next_entry().expect("the file declares fewer parameters");
            assert!(
                entries[at].is_called(names[at]),
                "the file declares other names or another order"
            );
            at += 1;
        }
        assert!(list.next_entry().is_none(), "the file declares more parameters");
        entries
    }

    /// The number of the column called `name`, or of the first that the file includes from `name`. Call it in a constant.
    pub(crate) const fn place(self, name: &str) -> usize {
        let mut list = List::new(self, COLUMNS);
        let mut place = 0;
        loop {
            let entry = list.next_entry().expect("the file declares no such column");
            if entry.is_called(name) {
                return place;
            }
            assert!(matches!(entry, Entry::Field(_)), "the column follows included columns");
            place += 1;
        }
    }
}

/// Selects the implementation of [`Bind`](crate::encode::Bind) for the entry called `name`.
pub(crate) const fn binding(entries: &[Entry], name: &str) -> u32 {
    let mut at = 0;
    while !entries[at].is_called(name) {
        at += 1;
    }
    match entries[at] {
        Entry::Field(field) => hash(field.ty),
        Entry::Included(file) => hash(file),
    }
}

/// Reads the entries on the lines that begin with `tag`. An iterator would not run in the compiler.
struct List {
    tag: &'static str,
    /// The unread entries of the current line.
    entries: &'static str,
    /// The unread lines of the current header.
    lines: &'static str,
    /// The text whose header comes next.
    following: &'static str,
}

impl List {
    const fn new(template: Template, tag: &'static str) -> Self {
        Self { tag, entries: "", lines: template.header, following: template.text }
    }

    const fn next_entry(&mut self) -> Option<Entry> {
        while self.entries.is_empty() {
            let Some(line) = self.next_line() else { return None };
            if let Some(declaration) = stripped(line, self.tag) {
                self.entries = cut(declaration, ":").0;
            }
        }
        let (entry, rest) = cut(self.entries, ", ");
        self.entries = rest;
        if let Some(included) = stripped(entry, "{") {
            return Some(Entry::Included(cut(included, "}").0));
        }
        let (name, ty) = cut(entry, " ");
        let name = if let Some(parameter) = stripped(name, "$") { parameter } else { name };
        Some(Entry::Field(Field { name, ty }))
    }

    /// A header ends at the first line that is no comment.
    const fn next_line(&mut self) -> Option<&'static str> {
        while stripped(self.lines, "--").is_none() {
            if self.following.is_empty() {
                return None;
            }
            self.lines = self.following;
            self.following = "";
        }
        let (line, rest) = cut(self.lines, "\n");
        self.lines = rest;
        Some(line)
    }
}

#[cfg(test)]
mod tests {
    use std::panic::catch_unwind;

    use super::*;

    const FILE: Template = Template::new(
        "test/File",
        "-- Prose: with, commas.
-- @param $queue text, {wanted_rows}: a comment, $limit bigint
-- @return job_id bigint, {promise}, now timestamptz

-- [one]
-- @param $name text
select 1
-- @param $late text
-- [other]
select 2",
    );

    fn listed(fields: &[Field]) -> String {
        Vec::from_iter(fields.iter().map(|field| format!("{} {}", field.name, field.ty))).join(", ")
    }

    #[test]
    fn a_part_continues_the_header_and_its_included_lists() {
        let shared = "queue text, jobs bigint[], lanes bigint[], positions bigint[]";
        assert_eq!(listed(&FILE.part("other").parameters()), shared);
        assert_eq!(listed(&FILE.part("one").parameters()), format!("{shared}, name text"));
    }

    #[test]
    fn parameters_must_be_given_as_declared() {
        FILE.expect_parameters(["queue", "wanted_rows"]);
        assert!(catch_unwind(|| FILE.expect_parameters(["queue"])).is_err());
        assert!(catch_unwind(|| FILE.expect_parameters(["wanted_rows", "queue"])).is_err());
        assert!(
            catch_unwind(|| FILE.expect_parameters(["queue", "wanted_rows", "limit"])).is_err()
        );
    }

    #[test]
    fn a_place_is_known_up_to_the_first_included_list() {
        assert_eq!([FILE.place("job_id"), FILE.place("promise")], [0, 1]);
        assert!(catch_unwind(|| FILE.place("now")).is_err());
    }
}
