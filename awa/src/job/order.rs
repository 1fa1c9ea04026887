//! Checks that a job has the argument that its queue is ordered by.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

/// Whether the JSON text `args` lacks the member at `path`. A `null` on the way counts as present: the job chose to be unordered.
pub(crate) fn lacks_arg(args: &str, path: &[impl AsRef<str>]) -> bool {
    let mut value = args;
    for name in path {
        let members = serde_json::from_str::<BTreeMap<String, &RawValue>>(value);
        let Some(member) = members.ok().and_then(|mut members| members.remove(name.as_ref()))
        else {
            return true;
        };
        value = member.get();
        if value == "null" {
            break;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_explicit_null_stands_for_the_argument() {
        let lacks = |args| lacks_arg(args, &["account", "id"]);
        for args in [
            r#"{"account": {"id": 1e999}}"#,
            r#"{"account": {"id": null}}"#,
            r#"{"account": null}"#,
        ] {
            assert!(!lacks(args), "{args}");
        }
        for args in
            ["null", "[]", "{}", r#"{"account": 7}"#, r#"{"account": {}}"#, r#"{"account.id": 7}"#]
        {
            assert!(lacks(args), "{args}");
        }
    }
}
