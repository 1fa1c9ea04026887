//! Formats counts and sizes for people.

use alloc::format;
use alloc::string::{String, ToString};

/// `n` with a comma between thousands.
#[must_use]
pub fn thousands(n: impl Into<i128>) -> String {
    let n = n.into();
    let digits = n.unsigned_abs().to_string();
    let mut text = String::from(if n < 0 { "-" } else { "" });
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place) % 3 == 0 {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// `1 job`, `1,200 jobs`: a number of things whose plural ends in s.
#[must_use]
pub fn counted(n: impl Into<i128>, thing: &str) -> String {
    let n = n.into();
    format!("{} {thing}{}", thousands(n), if n == 1 { "" } else { "s" })
}

/// Formats `bytes` in the largest binary unit that leaves at least 1: `1.2 MiB`.
#[must_use]
pub fn human_bytes(bytes: i64) -> String {
    let units = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    let size = bytes.unsigned_abs();
    // The tenth is rounded down, so that no number is shown as 1024.0 of its unit.
    let unit = (1..=units.len()).rev().find(|power| size >> (10 * power) > 0);
    let sign = if bytes < 0 { "-" } else { "" };
    match unit {
        None => format!("{sign}{size} B"),
        Some(power) => {
            let tenths = (u128::from(size) * 10) >> (10 * power);
            format!("{sign}{}.{} {}", tenths / 10, tenths % 10, units[power - 1])
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_have_a_unit() {
        for (bytes, text) in [
            (0, "0 B"),
            (1_023, "1023 B"),
            (1_024, "1.0 KiB"),
            (1_048_575, "1023.9 KiB"),
            (1_300_000, "1.2 MiB"),
            (-8_192, "-8.0 KiB"),
            (i64::MAX, "7.9 EiB"),
        ] {
            assert_eq!(human_bytes(bytes), text);
        }
    }
}
