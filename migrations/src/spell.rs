//! Fills names into the templates of `sql/`.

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
                "schema_name" => literal(schema),
                "schema_literal" => literal(&ident),
                "table_literal" => literal(&format!("{ident}.schema_migrations")),
                "position_seq" | "open_segment_seq" | "strays_seq" | "notify_seq" => {
                    format!("{}::pg_catalog.regclass", literal(&format!("{ident}.{word}")))
                }
                "announce_job" => literal(&format!("{ident}.announce_job(bigint)")),
                "channel" => literal(&channel(schema)),
                "role" => quoted(role),
                "role_name" => literal(role),
                // Neither name ends the text that both stand in.
                "quote" => dollar_quote(&format!("{schema} {role}")),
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

/// The channel that notifies workers of new jobs: the name that awa-sqlgen gives it.
fn channel(schema: &str) -> String {
    let hash = schema.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    });
    format!("awa_{hash:016x}")
}

/// Whether what follows `text` is a comment: its last line begins with one.
fn is_in_comment(text: &str) -> bool {
    let line = text.rsplit('\n').next();
    line.is_some_and(|line| line.trim_start().starts_with("--"))
}

fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

fn literal(text: &str) -> String {
    let doubled = text.replace('\'', "''");
    if doubled.contains('\\') {
        format!("E'{}'", doubled.replace('\\', "\\\\"))
    } else {
        format!("'{doubled}'")
    }
}

/// A dollar quote that doesn't occur in `name`, so that the name can't end the text it stands in.
fn dollar_quote(name: &str) -> String {
    dollar_quote_named("awa", name)
}

/// The same with another prefix, for nested quotes.
pub(crate) fn dollar_quote_named(prefix: &str, name: &str) -> String {
    let tags = (0_u32..).map(|n| format!("${prefix}{n}$"));
    tags.into_iter().find(|tag| !name.contains(tag.as_str())).unwrap_or_default()
}
