//! Properties of every step's statement.

use std::error::Error;

use awa_core::{SchemaName, Step};
use awa_model_tests::samples::one_of_each;
use awa_sqlgen::{Answer, Mode, Row, Sql, read};
use postgres_types::{Kind, Type};

use crate::{cold_render, hot_render};

fn steps() -> Vec<Step> {
    [one_of_each().unwrap(), hot_render::steps(), cold_render::steps()].concat()
}

fn sql() -> Sql {
    Sql::new(SchemaName::new("awa").unwrap())
}

/// The largest `n` of a `$n` in the text.
fn highest_parameter(text: &str) -> usize {
    let numbers = text.split('$').skip(1).filter_map(|rest| {
        let digits: String = rest.chars().take_while(char::is_ascii_digit).collect();
        digits.parse().ok()
    });
    numbers.max().unwrap_or(0)
}

#[test]
fn every_parameter_is_given_and_used() {
    for step in steps() {
        let statement = sql().render(&step);
        let given = match statement.mode {
            Mode::Bind(params) | Mode::PlanAndBind(params) => params.len(),
            Mode::Script | Mode::CopyIn(_) => 0,
        };
        assert_eq!(highest_parameter(&statement.sql), given, "{step}: {}", statement.sql);
        assert!((1..=given).all(|n| statement.sql.contains(&format!("${n}"))), "{step}");
    }
}

#[test]
fn nothing_is_left_to_fill_in() {
    for step in steps() {
        let text = sql().render(&step).sql;
        for (at, _) in text.match_indices('{') {
            let word: String = text[at + 1..].chars().take_while(|c| *c != '}').collect();
            let is_word =
                !word.is_empty() && word.chars().all(|c| c == '_' || c.is_ascii_lowercase());
            assert!(!is_word, "{step} leaves {{{word}}}");
        }
        assert!(!text.lines().any(|line| line.trim_start().starts_with("--")), "{step}");
    }
}

/// Law 19: every table is qualified by the quoted schema, whatever the schema is called.
#[test]
fn no_table_is_left_to_the_search_path() {
    let sql = Sql::new(SchemaName::new("odd \"name\"").unwrap());
    let tables: Vec<_> = awa_sqlgen::TABLES.iter().map(|t| t.name).collect();
    for step in one_of_each().unwrap() {
        let text = sql.render(&step).sql;
        for table in &tables {
            for verb in ["from", "join", "into", "update", "table only", "table", "only"] {
                assert!(!text.contains(&format!("{verb} {table}")), "{step}: {table} in {text}");
            }
        }
    }
}

/// A row with the declared columns, and a plausible value in each.
struct Declared(Vec<(&'static str, &'static str)>);

impl Row for Declared {
    fn place(&self, name: &str) -> Option<usize> {
        self.0.iter().position(|(declared, _)| *declared == name)
    }

    fn raw(&self, place: usize) -> Result<(Type, Option<&[u8]>), Box<dyn Error + Sync + Send>> {
        let (name, declared) = self.0[place];
        let (ty, value): (_, &[u8]) = match (declared.trim_end_matches("[]"), name) {
            ("boolean", _) => (Type::BOOL, &[0]),
            ("smallint", _) => (Type::INT2, &[0; 2]),
            ("int", _) => (Type::INT4, &[0; 4]),
            ("bigint", _) => (Type::INT8, &[0, 0, 0, 0, 0, 0, 0, 1]),
            ("timestamptz", _) => (Type::TIMESTAMPTZ, &[0; 8]),
            ("bytea", "xid" | "xmin") => (Type::BYTEA, &[0; 8]),
            ("bytea", _) => (Type::BYTEA, &[0; 32]),
            ("jsonb", _) => (Type::JSONB, b"\x01{}"),
            ("text", "seen") => (Type::TEXT, b"1:1:"),
            ("text", "state") => (Type::TEXT, b"completed"),
            ("text", _) => (Type::TEXT, b"job"),
            (other, _) => panic!("{name} is of type {other}"),
        };
        if !declared.ends_with("[]") {
            return Ok((ty, Some(value)));
        }
        let arrays = [Type::BOOL_ARRAY, Type::INT8_ARRAY, Type::TEXT_ARRAY];
        let array = arrays.into_iter().find(|array| *array.kind() == Kind::Array(ty.clone()));
        Ok((array.unwrap(), Some(&[0; 12])))
    }
}

/// A reader stops at a word that it doesn't know, so only tests with a server reach the columns after it.
#[test]
fn replies_are_read_from_declared_columns() {
    let sql = sql();
    for step in steps() {
        let statement = sql.render(&step);
        if statement.is_bound() {
            let row = Declared(sql.columns(&statement).unwrap());
            let reply = format!("{:?}", read(&step, Answer::Rows(vec![row])));
            assert!(
                !reply.contains("no column") && !reply.contains("is of type"),
                "{step}: {reply}"
            );
        }
    }
}
