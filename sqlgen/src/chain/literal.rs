//! Writes parameters as SQL expressions that mean the same with any session settings.

use postgres_types::{FromSql, Kind, Type};

use crate::Timestamptz;

/// The expression for a value in binary format. `None` for the types that are always bound.
pub(super) fn literal(ty: &Type, value: Option<&[u8]>) -> Option<String> {
    let cast = format!("::pg_catalog.{}", ty.name());
    let Some(value) = value else { return Some(format!("null{cast}")) };
    let expression = if let Kind::Array(_) = ty.kind() {
        array(&Vec::<Option<Text>>::from_sql(ty, value).ok()?)
    } else {
        scalar(&Text::from_sql(ty, value).ok()?)
    };
    Some(expression + &cast)
}

/// Whether the value is an array of text with any element.
pub(super) fn has_texts(ty: &Type, value: Option<&[u8]>) -> bool {
    let is_empty = |value| Vec::<Option<&str>>::from_sql(ty, value).is_ok_and(|it| it.is_empty());
    *ty == Type::TEXT_ARRAY && !value.is_none_or(is_empty)
}

/// A constructor, because the text of an array can contain a null only if `array_nulls` is on.
fn array(elements: &[Option<Text>]) -> String {
    let element = |element: &Option<Text>| element.as_ref().map_or("null".to_owned(), scalar);
    format!("array[{}]", Vec::from_iter(elements.iter().map(element)).join(","))
}

fn scalar(Text(text): &Text) -> String {
    if text.chars().all(|c| c.is_ascii_alphanumeric() || ":._- ".contains(c)) {
        return format!("'{text}'");
    }
    format!("pg_catalog.convert_from(pg_catalog.decode('{}', 'hex'), 'UTF8')", hex::encode(text))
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
