//! The JSON values of promises.

use std::collections::BTreeMap;

use awa_driver::core::promise::check_value;
use awa_driver::core::{Field, UserError, json};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

/// Serializes the value of a promise.
pub(super) fn encode<T: Serialize + ?Sized>(field: Field, value: &T) -> Result<String, UserError> {
    let text = serde_json::to_string(value)
        .map_err(|error| UserError::NotJson { field, why: error.to_string() })?;
    check_value(field, &text).map(|()| text)
}

/// Deserializes the value of a promise. A missing value reads as `null`.
pub(super) fn decode<T: DeserializeOwned>(
    field: Field,
    text: Option<&str>,
) -> Result<T, UserError> {
    let text = text.unwrap_or("null");
    if json::is_too_deep(text) {
        return Err(UserError::Misfit { field, why: "it is nested too deep".to_owned() });
    }
    crate::handler::read(text).map_err(|error| UserError::Misfit { field, why: error.to_string() })
}

/// Checks that an encoded value can be decoded once it has been stored.
pub(super) fn reads_back<T: DeserializeOwned>(text: &str) -> Result<(), UserError> {
    let field = Field::Value;
    let stored = in_jsonb_order(text)
        .map_err(|error| UserError::NotJson { field, why: error.to_string() })?;
    decode::<T>(field, Some(&stored)).map(drop)
}

/// Sorts keys as `jsonb` does, the shortest first. Some of serde's enums read only if their tag comes first.
fn in_jsonb_order(text: &str) -> serde_json::Result<String> {
    let parts: serde_json::Result<Vec<_>>;
    if text.starts_with('{') {
        let mut members =
            Vec::from_iter(serde_json::from_str::<BTreeMap<String, &RawValue>>(text)?);
        members.sort_by_key(|(key, _)| key.len());
        let member = |(key, value): &(String, &RawValue)| {
            Ok(format!("{}:{}", serde_json::to_string(key)?, in_jsonb_order(value.get())?))
        };
        parts = members.iter().map(member).collect();
        Ok(format!("{{{}}}", parts?.join(",")))
    } else if text.starts_with('[') && text.contains('{') {
        let items = serde_json::from_str::<Vec<&RawValue>>(text)?;
        parts = items.iter().map(|item| in_jsonb_order(item.get())).collect();
        Ok(format!("[{}]", parts?.join(",")))
    } else {
        Ok(text.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_must_read_back_in_the_order_of_jsonb() {
        #[derive(Serialize, serde::Deserialize)]
        #[serde(tag = "type", content = "data")]
        enum Stock {
            Total(u32),
            ByShop(BTreeMap<u32, u32>),
        }
        let check = |stock| reads_back::<Vec<Stock>>(&encode(Field::Value, &[stock]).unwrap());
        assert_eq!(check(Stock::Total(1)), Ok(()));
        assert!(matches!(check(Stock::ByShop([(1, 2)].into())), Err(UserError::Misfit { .. })));
    }
}
