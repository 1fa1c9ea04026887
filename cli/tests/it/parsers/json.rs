//! The JSON checker accepts a text exactly if `jsonb` does, apart from Awa's own limits.

use awa::UserError;
use awa::engine::{JsonReason, json};
use awa_model_tests::random_tests::try_run;
use proptest::collection::vec;
use proptest::prelude::*;

use super::{Postgres, compiled, mutated};

fn document() -> impl Strategy<Value = String> {
    let escape = r#"\\(["\\/bfnrt]|u(00[0-7][0-9a-f]|[dD][89a-fA-F][0-9A-F]{2}|[0-9a-f]{4}))"#;
    let string = format!(r#""([a-z é😀\x7f\x{{ffff}}]|{escape}|\\ud83d\\ude00){{0,3}}""#);
    let exponent = "[0-9]{1,3}|1638[2-5]|13107[0-3]|107374182[2-4]|214748364[78]|9{20}";
    let number = format!(r"-?(0|[1-9][0-9]{{0,20}})(\.0{{0,3}}[0-9])?([eE][+-]?({exponent}))?");
    let key = compiled(&string);
    prop_oneof![compiled("true|false|null"), key.clone(), compiled(&number)].prop_recursive(
        4,
        12,
        3,
        move |value| {
            let member =
                (key.clone(), value.clone()).prop_map(|(key, value)| format!("{key}:{value}"));
            prop_oneof![
                vec(value, 0..3).prop_map(|items| format!("[{}]", items.join(", "))),
                vec(member, 0..3).prop_map(|members| format!("{{\n{}\t}}", members.join(","))),
            ]
        },
    )
}

/// Newer servers accept a zero with this exponent. Awa applies the limit of the oldest that it supports.
const DISPUTED_EXPONENT: &str = "1073741823";

#[test]
#[ignore = "large"]
fn random_texts_are_judged_as_postgresql_judges_them() {
    let postgres = Postgres::connect();
    let texts = mutated(document(), r#"[\]\[{}",:\\ue0-9.+\- \t\r\n\x00\x01\x0c\xa0\x{feff}]"#);
    let store = |text: &str| postgres.value::<String>("select $1::jsonb::text", &[text]);
    let is_newer = store(&format!("0e{DISPUTED_EXPONENT}")).is_ok();
    let outcome = try_run(1_000, None, &texts, |text| {
        match (json::check(&text), store(&text)) {
            // What was stored must be accepted again, as when a job is copied.
            (Ok(shape), Ok(printed)) if json::check(&printed) == Ok(shape) => Ok(()),
            (Err(UserError::Json { reason: JsonReason::NumberTooLong, .. }), Ok(printed))
                if printed.len() >= awa::engine::limits::NUMBER_BYTES_MAX =>
            {
                Ok(())
            }
            (Err(UserError::Json { line, .. }), Err(_)) if line <= text.split('\n').count() => {
                Ok(())
            }
            // A repeated key can hide a number that is too long.
            (Err(UserError::Json { reason: JsonReason::NumberTooLong, .. }), Ok(_))
                if text.matches(':').count() > 1 =>
            {
                Ok(())
            }
            (Err(UserError::Json { reason: JsonReason::NumberRange, .. }), Ok(_))
                if is_newer && text.contains(DISPUTED_EXPONENT) =>
            {
                Ok(())
            }
            (ours, theirs) => Err(format!("Awa: {ours:?}, PostgreSQL: {theirs:?}")),
        }
    });
    outcome.unwrap_or_else(|failure| panic!("{failure}"));
}
