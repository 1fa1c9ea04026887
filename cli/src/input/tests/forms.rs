//! The forms in which people save jobs.

use super::*;

pub(super) fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

fn bare_args(text: &str) -> Result<Vec<String>, String> {
    super::tables::read(text, "")
}

#[test]
fn every_layout_and_encoding_has_the_same_jobs() {
    let (a, b) = (r#"{"kind":"a","args":"]}\"😀"}"#, "{\r\n  \"kind\": \"b\"\r\n}");
    for text in [
        format!("{a}\n{b}\n"),
        format!("{a}{b}"),
        format!("[{a},{b}]"),
        format!("\u{feff}[\n {a},\n {b}\n]\n"),
        format!("[{a}]\n[]\n[{b}]"),
        format!("\u{feff}{a}\r\u{feff}{b}"),
    ] {
        let marked = format!("\u{feff}{text}");
        let utf16 = [utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes)];
        for bytes in utf16.iter().map(Vec::as_slice).chain([text.as_bytes()]) {
            let read = read_jobs(bytes).unwrap_or_else(|error| panic!("{text}: {error}"));
            let read: Vec<_> = read.iter().map(|job| (job.kind.as_str(), &*job.args)).collect();
            assert_eq!(read, [("a", r#""]}\"😀""#), ("b", "{}")], "{text}");
        }
    }
}

#[test]
fn a_kind_makes_each_value_the_args() {
    for (text, args) in [
        ("{\"to\":1}\n{\"kind\":2}", &[r#"{"to":1}"#, r#"{"kind":2}"#][..]),
        ("1\n\"a b\"\nnull", &["1", r#""a b""#, "null"]),
        ("[1,[2,3],{}]", &["1", "[2,3]", "{}"]),
    ] {
        assert_eq!(bare_args(text).unwrap(), args);
    }
    for (text, cause) in [
        ("[1,2]\n[3,4]", "one outer array"),
        ("1\n[]", "one outer array"),
        (r#"{"kind":"k","args":1}"#, "omit --kind"),
        ("1,2\n3,4", "CSV"),
        (r#""{""to"":1}""#, "expected JSON"),
        ("{\"to\":\n\"\\u0000\"}", "line 2, column 2: $.to: holds a NUL"),
    ] {
        let error = bare_args(text).unwrap_err();
        assert!(error.contains(cause), "{text}: {error}");
    }
}

#[test]
fn other_formats_are_rejected() {
    let csv = utf16("\u{feff}kind;args\r\nk;{}", u16::to_le_bytes);
    for (input, cause) in [
        (&b"kind,args\nk,{}\n"[..], "expected JSON"),
        (b"\"kind\",\"args\"\n", "expected JSON"),
        (b"job\n\"{\"\"kind\"\":\"\"k\"\"}\"\n", "expected JSON"),
        (&csv, "expected JSON"),
        (b"kind\targs\n", "expected JSON"),
        (b"     job      \n--------------\n {\"kind\":\"k\"}\n(1 row)\n", "expected JSON"),
        (b"-[ RECORD 1 ]-----\njob | {}\n", "expected JSON"),
        (b"\x1f\x8b\x08\0\0\0\0\0", "not valid UTF-8"),
        (b"PK\x03\x04\x14\0", "expected JSON"),
        (b"\xff\xfe\0\0{\0\0\0", "expected JSON"),
        (b"{\0}\0", "not valid JSON"),
        (b"- kind: k\n", "expected JSON"),
        (b"<jobs/>", "expected JSON"),
        (b"[{'kind': 'k'}]", "not valid JSON"),
        (b"{\"kind\":\"k\"},\n{\"kind\":\"k\"}", "comma outside an array"),
        (b"[{\"kind\":\"k\"},]", "follows the last item"),
        (b"[{\"kind\":\"k\"}\n{\"kind\":\"k\"}]", "expected , or ]"),
        (b"[{\"kind\":\"k\"},\n", "truncated"),
    ] {
        let error = refused(input).to_string();
        assert!(error.contains(cause), "{cause}: {error}");
    }
}
