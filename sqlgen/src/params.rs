//! Named parameters. A `.sql` file declares them in order, on lines such as `-- Parameters: queue limit`, and uses them as
//! `$queue` and `$limit`. In a declaration, `{leaf}` stands for the parameters that the leaf declares.

const DECLARATION: &str = "-- Parameters:";

/// The names that `text` declares. `leaf` returns the text of a leaf.
pub(crate) fn declared(
    text: &'static str,
    leaf: fn(&str) -> Option<&'static str>,
) -> Vec<&'static str> {
    let lines = text.lines().filter_map(|line| line.strip_prefix(DECLARATION));
    let expand = |name: &'static str| {
        let shared = name.strip_prefix('{').and_then(|name| leaf(name.strip_suffix('}')?));
        shared.map_or_else(|| vec![name], |text| declared(text, leaf))
    };
    lines.flat_map(str::split_whitespace).flat_map(expand).collect()
}

/// Replaces each `$name` outside string literals with its number. The tests render every statement with debug assertions.
pub(crate) fn numbered(text: &str, names: &[&str]) -> String {
    let mut pieces = text.split('$');
    let mut out = pieces.next().unwrap_or_default().to_owned();
    let (mut quotes, mut unused) = (out.matches('\'').count(), names.to_vec());
    for piece in pieces {
        let rest = piece.trim_start_matches(|c: char| c == '_' || c.is_ascii_alphanumeric());
        let name = if quotes.is_multiple_of(2) { &piece[..piece.len() - rest.len()] } else { "" };
        out.push('$');
        if let Some(at) = names.iter().position(|known| *known == name) {
            unused.retain(|known| *known != name);
            out.extend([&(at + 1).to_string(), rest]);
        } else {
            let is_positional = names.is_empty() && name.parse::<u8>().is_ok();
            debug_assert!(name.is_empty() || is_positional, "unknown parameter ${name} in {text}");
            out.push_str(piece);
        }
        quotes += piece.matches('\'').count();
    }
    debug_assert!(unused.is_empty(), "unused parameters {unused:?} in {text}");
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_become_numbers_in_the_order_of_their_declaration() {
        let names = declared("-- Parameters: {shared} key\n-- Parameters: keys", |_| {
            Some("-- Parameters: queue")
        });
        assert_eq!(
            numbered("$keys, '$key ''$x', $key::text, $queue", &names),
            "$3, '$key ''$x', $2::text, $1"
        );
    }

    #[test]
    #[cfg(debug_assertions)]
    fn unknown_unused_and_numbered_parameters_are_rejected() {
        for text in ["$key, $kye", "1", "$key, $2"] {
            assert!(std::panic::catch_unwind(|| numbered(text, &["key"])).is_err(), "{text}");
        }
    }
}
