//! Fills names into the templates of `sql/`.

use awa_sqlgen::names::{channel, dollar_quote, quoted, quoted_literal};

/// Replaces the placeholders in one pass, so that a name which looks like one stays a name.
pub(crate) fn spell(template: &str, schema: &str) -> String {
    spell_for(template, schema, "")
}

/// The same with a role's name.
pub(crate) fn spell_for(template: &str, schema: &str, role: &str) -> String {
    spell_with(template, schema, role, &[])
}

/// The same with further placeholders, whose values are inserted as they are.
pub(crate) fn spell_with(
    template: &str,
    schema: &str,
    role: &str,
    words: &[(&str, String)],
) -> String {
    let ident = quoted(schema);
    let mut text = String::with_capacity(template.len());
    let mut rest = template;
    while let Some((before, after)) = rest.split_once('{') {
        text.push_str(before);
        let value = after.split_once('}').and_then(|(word, tail)| {
            let value = match word {
                // A comment speaks of placeholders. Names end no comment, then, whatever is in them.
                "role_comment" => quoted(role).replace(char::is_control, " "),
                _ if is_in_comment(&text) => return None,
                "schema" => ident.clone(),
                "schema_name" => quoted_literal(schema),
                "schema_literal" => quoted_literal(&ident),
                "table_literal" => quoted_literal(&format!("{ident}.schema_migrations")),
                "position_seq" | "open_segment_seq" | "strays_seq" | "notify_seq" => {
                    format!("{}::pg_catalog.regclass", quoted_literal(&format!("{ident}.{word}")))
                }
                "channel" => quoted_literal(&channel(schema)),
                "role" => quoted(role),
                "role_name" => quoted_literal(role),
                // Neither name ends the text that both stand in.
                "quote" => dollar_quote("awa0", &format!("{schema} {role}")),
                _ => words.iter().find(|(name, _)| *name == word)?.1.clone(),
            };
            Some((value, tail))
        });
        match value {
            Some((value, tail)) => {
                text.push_str(&value);
                rest = tail;
            }
            None => {
                text.push('{');
                rest = after;
            }
        }
    }
    text.push_str(rest);
    text
}

/// Whether what follows `text` is a comment: its last line begins with one.
fn is_in_comment(text: &str) -> bool {
    let line = text.rsplit('\n').next();
    line.is_some_and(|line| line.trim_start().starts_with("--"))
}
