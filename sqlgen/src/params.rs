//! Replaces the names of parameters in a statement's text. The tests render every statement with debug assertions.

use crate::declaration::Field;

/// Replaces each `$name` with its number among the `declared` parameters.
pub(crate) fn numbered(text: &str, declared: &[Field]) -> String {
    let mut unused = declared.to_vec();
    let numbered = replaced(text, |name| {
        unused.retain(|field| field.name != name);
        declared.iter().position(|field| field.name == name).map(|at| format!("${}", at + 1))
    });
    debug_assert!(unused.is_empty(), "unused parameters {unused:?} in {text}");
    numbered
}

/// Replaces each `$name` outside string literals with its `value`.
pub(crate) fn replaced(text: &str, mut value: impl FnMut(&str) -> Option<String>) -> String {
    let mut pieces = text.split('$');
    let mut out = pieces.next().unwrap_or_default().to_owned();
    let mut quotes = out.matches('\'').count();
    for piece in pieces {
        let rest = piece.trim_start_matches(|c: char| c == '_' || c.is_ascii_alphanumeric());
        let name = if quotes.is_multiple_of(2) { &piece[..piece.len() - rest.len()] } else { "" };
        if let Some(value) = value(name) {
            out.extend([&value, rest]);
        } else {
            debug_assert!(name.is_empty(), "unknown parameter ${name} in {text}");
            out.extend(["$", piece]);
        }
        quotes += piece.matches('\'').count();
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn field(name: &'static str) -> Field {
        Field { name, ty: "text" }
    }

    #[test]
    fn names_become_numbers_in_the_order_of_their_declaration() {
        assert_eq!(
            numbered(
                "$keys, '$key ''$x', $key::text, $queue",
                &["queue", "key", "keys"].map(field)
            ),
            "$3, '$key ''$x', $2::text, $1"
        );
    }

    #[test]
    #[cfg(debug_assertions)]
    fn unknown_unused_and_numbered_parameters_are_rejected() {
        for text in ["$key, $kye", "1", "$key, $2"] {
            assert!(
                std::panic::catch_unwind(|| numbered(text, &[field("key")])).is_err(),
                "{text}"
            );
        }
    }
}
