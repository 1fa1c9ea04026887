//! Search terms, and the other readings that are suggested for them.

use awa::Selection;
use awa_model_tests::random_tests::try_run;
use proptest::collection::vec;
use proptest::prelude::*;

use super::times::times;
use super::{HUGE, check_length, damaged, matching};

const VALUE: &str = r##"([a-cA-C0-9é😀İ]{1,4}|-?[0-9]{1,20}(\.[0-9]0?)?|null|'a b'|#17,|"([a-c .=:{é]|\\["\\]){0,5}")"##;
const LABEL: &str =
    "(id|queue|group|kind|tag|key|error|cause|try-error|reason|contains|job_id|Status|args)";
const STATE: &str = "(failed|running|available|waiting|canceled|ohio)";

fn json() -> impl Strategy<Value = String> {
    matching(r#"null|-?[0-9]{1,25}|1e999|"(a| |\\u0000|\\ud800|\\"){0,3}"|\[1,\[\]\]"#)
        .prop_recursive(4, 12, 3, |inner| {
            let member = (matching("[a-b.=: ]{0,2}"), inner);
            let member = member.prop_map(|(name, value)| format!("\"{name}\":{value}"));
            vec(member, 0..3).prop_map(|members| format!("{{{}}}", members.join(",")))
        })
}

fn searches() -> BoxedStrategy<String> {
    let term = prop_oneof![
        4 => matching(&format!("{LABEL}[:=]{VALUE}?")),
        3 => matching(&format!(r"(args\.|\$\.)?{VALUE}(\.{VALUE}){{0,2}}(=|:|: |==| = ){VALUE}?")),
        2 => matching(VALUE),
        1 => matching(&format!("(state[:=])?{STATE}(,{STATE}){{0,2}}")),
        1 => matching("id:[+-]?[0-9]{1,20}|(job|batch|signal)_[0-9]{1,20}_[0-9a-f]{32}"),
        3 => (matching("since|until"), times()).prop_map(|(label, at)| format!("{label}:\"{at}\"")),
        1 => json(),
    ];
    vec(term, 1..4).prop_map(|terms| terms.join(" ")).boxed()
}

/// Suggested commands and the dashboard's links contain a selection's text, so it must select the same jobs.
fn check_text(selection: &Selection) -> Result<(), String> {
    let text = selection.to_string();
    match text.parse::<Selection>() {
        Ok(again) if again.describe() == selection.describe() => Ok(()),
        Ok(again) => Err(format!("{text:.200} is read as: {:.200}", again.describe())),
        Err(error) => Err(format!("{text:.200} is rejected: {error}")),
    }
}

/// A command receives its terms separately, and the dashboard as one text.
fn check(typed: &str) -> Result<(), String> {
    for parsed in [typed.parse(), Selection::from_terms([typed])] {
        match parsed {
            Ok(selection) => {
                check_text(&selection)?;
                selection.other_readings().iter().try_for_each(check_text)?;
            }
            Err(error) => check_length(&error)?,
        }
    }
    Ok(())
}

#[test]
fn random_search_terms_are_read_back_and_never_panic() {
    let texts = damaged(searches(), r#"[ "\\=:.,{}'#é\t\x00\xa0]?"#);
    try_run(1_000, None, &texts, |text| check(&text)).unwrap_or_else(|failure| panic!("{failure}"));
}

#[test]
fn extreme_times_are_read_back_or_rejected() {
    for typed in ["since:0000-01-01", "until:9999-12-31", "since:18446744073709551615.5s"] {
        let selection: Selection = typed.parse().unwrap();
        assert_eq!(selection.content().word, None, "{typed}");
        assert_eq!(selection.to_string().parse(), Ok(selection));
    }
    for typed in ["since:0000-01-01T00:00+01", "until:9999-12-31T23:00-05"] {
        assert!(typed.parse::<Selection>().is_err(), "{typed}");
    }
}

#[test]
#[ignore = "large"]
fn huge_searches_have_short_errors() {
    for (before, repeated, after) in [
        ("kind:", "k", ""),
        ("queue:", "q", "\n"),
        ("state:", "failed,", "x"),
        ("since:", "1", "s"),
        ("error:\"", "\\\"", ""),
        ("error:", "a:b=c", ""),
        ("", "id:1 ", ""),
        ("", "a=1 ", ""),
        ("", "a.", "b=1"),
        ("", "{\"a\":", "1"),
        ("", "word ", ""),
    ] {
        let text = [before, &repeated.repeat(HUGE), after].concat();
        assert_eq!(check(&text), Ok(()), "{before}{repeated}…{after}");
    }
}
