//! Writes parameters as SQL expressions that mean the same with any session settings.

use postgres_types::{FromSql, Kind, Type};

use crate::Timestamptz;

/// The expression for a value in binary format. `None` for the types that are always bound.
pub(super) fn literal(ty: &Type, value: Option<&[u8]>) -> Option<String> {
    let cast = format!("::pg_catalog.{}", ty.name());
    let Some(value) = value else { return Some(format!("null{cast}")) };
    let text = if let Kind::Array(_) = ty.kind() {
        array(&Vec::<Option<Text>>::from_sql(ty, value).ok()?)
    } else {
        Text::from_sql(ty, value).ok()?.0
    };
    let is_harmless = |c: char| c.is_ascii_alphanumeric() || "{}\",:._- ".contains(c);
    if text.chars().all(is_harmless) {
        return Some(format!("'{text}'{cast}"));
    }
    let hex = hex::encode(text);
    Some(format!("pg_catalog.convert_from(pg_catalog.decode('{hex}', 'hex'), 'UTF8'){cast}"))
}

fn array(elements: &[Option<Text>]) -> String {
    let element = |element: &Option<Text>| match element {
        Some(Text(text)) => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")),
        None => "NULL".to_owned(),
    };
    format!("{{{}}}", Vec::from_iter(elements.iter().map(element)).join(","))
}

/// A scalar in its type's input syntax.
struct Text(String);

impl<'a> FromSql<'a> for Text {
    fn from_sql(
        ty: &Type,
        raw: &'a [u8],
    ) -> Result<Self, Box<dyn std::error::Error + Sync + Send>> {
        Ok(Self(match *ty {
            Type::BOOL => bool::from_sql(ty, raw)?.to_string(),
            Type::INT2 => i16::from_sql(ty, raw)?.to_string(),
            Type::INT4 => i32::from_sql(ty, raw)?.to_string(),
            Type::INT8 => i64::from_sql(ty, raw)?.to_string(),
            Type::TIMESTAMPTZ => Timestamptz::from_sql(ty, raw)?.0.rfc3339(),
            Type::TEXT => String::from_sql(ty, raw)?,
            _ => return Err(format!("a value of type {ty} has no literal").into()),
        }))
    }

    fn accepts(_: &Type) -> bool {
        true
    }
}
