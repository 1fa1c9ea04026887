//! CSV as people save it.

use awa_model_tests::random_tests::try_run;
use clap::Parser;
use proptest::collection::vec;
use proptest::sample::select;
use serde_json::{Value, json};

use super::forms::utf16;
use super::random::cases_from_env;
use super::*;

#[derive(Parser)]
struct Flags {
    #[arg(long)]
    kind: String,
    /// Stands for a file name that ends in `.csv`.
    #[arg(long)]
    named: bool,
    #[command(flatten)]
    options: FormatOptions,
}

pub(super) fn reader<'a>(input: impl Read + 'a, flags: &str) -> Result<JobReader<'a>, InputError> {
    let flags = Flags::parse_from(["awa", "--kind=k"].into_iter().chain(flags.split_whitespace()));
    let kind = Kind::new(&flags.kind).unwrap();
    JobReader::new(
        input,
        flags.options.encoding,
        Some(&ArgsOnly { kind, options: flags.options, is_named_csv: flags.named }),
    )
}

/// The args of each job.
pub(super) fn read(input: impl AsRef<[u8]>, flags: &str) -> Result<Vec<String>, String> {
    let mut reader = reader(input.as_ref(), flags).map_err(|error| error.to_string())?;
    let jobs = std::iter::from_fn(|| reader.next_job().transpose());
    jobs.map(|job| job.map(|job| job.args).map_err(|error| error.to_string())).collect()
}

#[test]
fn every_way_to_save_a_table_has_the_same_jobs() {
    let expected = [r#"{"order":"007","to":"Zoë \"Z\", 😀"}"#, r#"{"order":"1,5","to":""}"#];
    let commas = "order,to\n007,\"Zoë \"\"Z\"\", 😀\"\n\"1,5\",\n";
    let semicolons = "order;to\n007;Zoë \"Z\", 😀\n1,5;\n";
    let tables =
        [commas, semicolons, &semicolons.replace(';', "\t"), &semicolons.replace(';', "|")];
    for (table, mark) in tables.into_iter().zip([',', ';', '\t', '|']) {
        for text in [
            table.to_owned(),
            table.trim_end_matches('\n').to_owned(),
            format!("\u{feff}{table}"),
            format!("\n{mark}\n{}", table.replace('\n', &format!("\n\n {mark}\n"))),
            table.replace('\n', &format!("{mark}{mark}\n")),
            format!("All orders\n{table}"),
            format!("Orders of März{mark}\nAll shops{mark}\n{mark}\n{table}"),
            format!("\"Orders, March\"\n\n{table}"),
            format!("# exported today\n{table}"),
            format!("sep={mark}\n{table}"),
        ] {
            for text in ["\n", "\r\n", "\r"].map(|end| text.replace('\n', end)) {
                let marked = format!("\u{feff}{text}");
                let utf16 = [utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes)];
                for bytes in [text.as_bytes(), &utf16[0], &utf16[1]] {
                    assert_eq!(read(bytes, "").expect(&text), expected, "{text:?}");
                }
            }
        }
    }
}

#[test]
fn unusual_tables_are_read() {
    for (text, flags, expected) in [
        ("a, b\n1, x y \n", "", json!([{ "a": "1", "b": "x y" }])),
        ("a, b, c\n1,\" x,\", 2", "", json!([{ "a": "1", "b": " x,", "c": "2" }])),
        ("a,b\n 1,\"x\r\ny\"\n", "", json!([{ "a": " 1", "b": "x\r\ny" }])),
        ("Orders, March\na,b,c\n1,2,3", "", json!([{ "a": "1", "b": "2", "c": "3" }])),
        ("Orders, March\na;b\n1;2", "", json!([{ "a": "1", "b": "2" }])),
        ("Report: March\na,b\n1,2", "--named", json!([{ "a": "1", "b": "2" }])),
        ("\"Odd\" title\nx,y\n2025,b\n1,2", "--header-line=3", json!([{ "2025": "1", "b": "2" }])),
        ("a:b\n1:2", "--delimiter=:", json!([{ "a": "1", "b": "2" }])),
        (",a\n,1", "", json!([{ "a": "1" }])),
        ("Order ID\n1\n2", "--named", json!([{ "Order ID": "1" }, { "Order ID": "2" }])),
        ("\"to\"\n\"ada\"", "--format=csv", json!([{ "to": "ada" }])),
        ("a,b\n", "--named", json!([])),
        ("", "--format=csv", json!([])),
    ] {
        let args = read(text, flags).expect(text).join(",");
        assert_eq!(
            serde_json::from_str::<Value>(&format!("[{args}]")).unwrap(),
            expected,
            "{text}"
        );
    }
}

#[test]
fn a_row_is_not_lost_to_a_guess_about_the_title() {
    for text in [
        "sku\nred|small\nblue|large",
        "to\nada;bob\ncy;dan",
        "Exported by,Ada\n\norder,name\n1,ada",
    ] {
        assert!(read(text, "--named").unwrap_err().contains("a title or the header"), "{text}");
    }
    assert_eq!(
        read("sku\nred|small", "--header-line=1 --delimiter=,").unwrap(),
        [r#"{"sku":"red|small"}"#]
    );
    assert!(read("a\tb\n1\t1.200", "--type b=number").unwrap_err().contains("--decimal-mark"));
}

#[test]
fn the_header_of_one_column_is_not_taken_for_a_title() {
    for text in [
        "Product tags\nred;green\nblue;black\npink;grey",
        "User roles\nadmin|billing\neditor|viewer\nowner|support",
        "Short notes\ncall\tAda\nwrite\tBob",
        "Product tags\nred\nblue;black\npink;grey",
        "Product tags\nred\n\nblue;black\npink;grey",
        "Product sizes\nS;M\n38;40",
    ] {
        for flags in ["", "--named", "--format=csv"] {
            let error = read(text, flags).expect_err(text);
            assert!(error.starts_with("line 1: ") && error.contains("a single column"), "{error}");
        }
        let values = text.lines().skip(1).filter(|line| !line.is_empty()).count();
        assert_eq!(read(text, "--header-line 1 --delimiter ,").unwrap().len(), values);
    }
}

#[test]
fn the_header_of_a_typed_list_with_commas_is_not_taken_for_a_title() {
    for text in
        ["tags\nred,green\nblue,black", "total\n1,5\n2,5", "Customer name\nSmith,Ada\nDoe,Bob"]
    {
        let error = read(text, "--named").expect_err(text);
        assert!(error.starts_with("line 1: ") && error.contains("a single column"), "{error}");
        assert!(read(text, "--header-line 1 --delimiter ,").unwrap_err().contains("--delimiter"));
        assert_eq!(read(text, "--header-line 1 --delimiter ;").unwrap().len(), 2);
    }
    assert_eq!(read("Orders\nname,id\nAda,1\nBob,2", "").unwrap().len(), 2);
}

#[test]
fn a_header_with_one_name_is_not_taken_for_a_title() {
    for mark in [",", ";", "\t"] {
        let text = "Customer name,,\nAda,London,UK\nBob,Leeds,UK\nCy,Cork,IE".replace(',', mark);
        for text in [text.clone(), text.to_lowercase(), text.replace("Customer name", "name")] {
            let error = read(&text, "--named").expect_err(&text);
            assert!(error.starts_with("line 1: ") && error.contains("only the first"), "{error}");
            assert_eq!(read(&text, "--header-line 2").unwrap().len(), 2);
            assert_eq!(read(&text, "--header-line 1 --columns a,b,c").unwrap().len(), 3);
        }
        let sparse = "name,,\nAda,,\nBob,,".replace(',', mark);
        assert_eq!(read(sparse, "--named").unwrap(), [r#"{"name":"Ada"}"#, r#"{"name":"Bob"}"#]);
    }
}

#[test]
fn a_clear_title_is_skipped() {
    for (text, flags) in [
        ("All customers\n\nname;city\nAda;London\nBob;Leeds", ""),
        ("All customers;\nname;city\nAda;London\nBob;Leeds", ""),
        ("All customers,,\nname,Id,City\nAda,1,London\nBob,2,Leeds", ""),
        ("All customers,\n,\nname,City\nAda,London\nBob,Leeds", ""),
        ("All customers\n\"name\",\"City\"\n\"Ada\",\"London\"\n\"Bob\",\"Leeds\"", ""),
        ("All customers\nname;id\nAda;1\nBob;2", ""),
        ("All customers\nname;city\nAda;London, UK\nBob;Leeds", ""),
        ("All customers\n\"name\";\"city\"\n\"Ada\";\"London\"\n\"Bob\";\"Leeds\"", ""),
        ("All customers\nname,city\nAda,London\nBob,Leeds", ""),
        ("All customers\nname;city\nAda;London\nBob;Leeds", "--delimiter ;"),
        ("All customers\nname;city\nAda;London\nBob;Leeds", "--header-line 2"),
    ] {
        let args = read(text, flags).expect(text);
        assert!(args.len() == 2 && args[0].starts_with(r#"{"name":"Ada","#), "{args:?}");
    }
}

#[test]
fn any_code_page_can_be_named() {
    let cases: [(&[u8], &str, &str); 8] = [
        (b"to\n\xa3\xf3d\x9f", "windows-1250", "Łódź"),
        (b"to\n\xcb\xfc\xe2\xb3\xe2", "windows-1251", "Львів"),
        // The second byte of the first character is a `|`.
        (b"to\n\x83\x7c\x93\x8c", "Shift_JIS", "ポ東"),
        (b"to\n\x80\xeb", "cp1252", "€ë"),
        (b"to\n\x80\xeb", "LATIN1", "€ë"),
        (b"t\0o\0\n\0\xeb\0", "utf-16le", "ë"),
        (b"\xef\xbb\xbfto\n\xc3\xab", "windows-1252", "ë"),
        (b"\xfe\xff\0t\0o\0\n\0\xeb", "windows-1252", "ë"),
    ];
    for (input, encoding, text) in cases {
        let args = read(input, &format!("--named --encoding {encoding}")).unwrap();
        assert_eq!(args, [json!({ "to": text }).to_string()]);
    }
    let error = read(b"to\n\x93", "--named --encoding shift_jis").unwrap_err();
    assert_eq!(error, "line 2, column 1: not valid Shift_JIS");
}

#[test]
fn a_row_has_at_most_the_cells_of_a_worksheet() {
    let row = |cells: usize| read(format!("a,b\n1,2{}", ",".repeat(cells - 2)), "");
    assert_eq!(row(16_384).unwrap().len(), 1);
    assert_eq!(row(16_385).unwrap_err(), "line 2: this row has more than 16384 cells");
}

#[test]
fn valid_json_stays_json_and_a_guess_is_reported() {
    for (text, flags, first, note) in [
        ("\"to\"\n\"ada\"\n", "", "\"to\"", None),
        ("1\n2\n", "--named", "1", Some("--format csv")),
        ("\"a\"\t\"b\"\n", "", "\"a\"", Some("--format csv")),
        ("\"a,b\"\n\u{feff}1\t2\n{\"c\":[1,2]}", "", "\"a,b\"", None),
        ("{\"a\":1,\"b\":2}\n", "--named", "{\"a\":1,\"b\":2}", None),
        (&"\"a;é\"\t1\n".repeat(20_000), "", "\"a;é\"", None),
        ("Orders\n\na,b\n1,2", "", r#"{"a":"1","b":"2"}"#, Some(r#"line 3, ["a", "b"]"#)),
    ] {
        assert_eq!(read(text, flags).unwrap()[0], first);
        let noted = reader(text.as_bytes(), flags).unwrap().note;
        assert_eq!(noted.is_some(), note.is_some(), "{noted:?}");
        assert!(noted.unwrap_or_default().contains(note.unwrap_or_default()), "{note:?}");
    }
}

#[test]
fn json_stays_json_wherever_the_sample_ends() {
    let line = "-1.5e+3\ttrue\t\"\\u00e9é\"\n\u{feff}";
    for shift in 0..=line.len() {
        let text = format!("1\t2\n{}{line}3", " ".repeat((64 << 10) - 4 - shift));
        assert_eq!(read(text, "").unwrap().len(), 6, "{shift}");
    }
}

#[test]
fn a_type_converts_its_column_without_rounding() {
    let (big, comma) = ("123456789012345678901234567890", "number --decimal-mark=comma");
    let cell = |kind: &str, cell: &str| read(format!("a;b\n{cell};x"), &format!("--type a={kind}"));
    for (kind, text, json) in [
        ("integer", " +007 ", "7"),
        ("integer", "-2.0", "-2"),
        ("integer", big, big),
        ("integer", "", "null"),
        ("number", "0.10000000000000000055", "0.10000000000000000055"),
        ("number", "-.5E+3", "-0.5E+3"),
        ("number --decimal-mark=point", "1.234", "1.234"),
        (comma, "1,50", "1.50"),
        ("boolean", "TRUE", "true"),
        ("boolean", "f", "false"),
        ("json", "\"[1, {\"\"b\"\": null}]\"", "[1, {\"b\": null}]"),
        ("text", "true", "\"true\""),
    ] {
        assert_eq!(cell(kind, text).unwrap(), [format!(r#"{{"a":{json},"b":"x"}}"#)]);
    }
    for (kind, text, cause) in [
        ("integer", "1.000", "\"1.000\" is not an integer"),
        ("integer", "1.23E+11", "is not an integer"),
        ("number", "1,5", "--decimal-mark comma"),
        ("number", "1.234", "--decimal-mark point"),
        (comma, "1.234,5", "such as 1200,5"),
        ("number", "NaN", "is not a number"),
        ("number", "1e", "is not a number"),
        ("boolean", "maybe", "is not true, false"),
        ("json", "1,2", "not valid JSON"),
        ("text", "a\0", "NUL"),
    ] {
        let error = cell(kind, text).unwrap_err();
        assert!(error.starts_with("line 2, column \"a\": ") && error.contains(cause), "{error}");
    }
}

#[test]
fn an_unclear_table_is_rejected_with_its_line_and_cause() {
    for (text, flags, line, cause) in [
        (
            &b"a,b\r\n\r\n1,\"x\r\ny\"\r\n1,2,3\r\n"[..],
            "",
            5,
            "has 3 cells, but the header in line 1 has 2",
        ),
        (b"a,b\r1,2\rTotal", "", 3, "has 1 cell,"),
        (b"a;b\nx;y, z;w\nx;y, z", "", 2, "has 3 cells"),
        (b"a,b\n1,2\n3,\"x\n4,y\n", "", 3, "never closed"),
        (b"a,b\n1,2\n\"a\"b\"c\",\"x\"", "", 3, "after its closing quote"),
        (b"a,b\n1,\"x\\\"y\"", "", 2, "after its closing quote"),
        (b"a,b\n1,2\n1, \"x\"", "", 3, "space precedes"),
        (b"a,b\n1,Zo\xeb", "", 2, "not valid UTF-8"),
        (b"\xff\xfea\0,\0b\0\n\0\x00\xd8a\0", "", 2, "not valid UTF-16"),
        (b"17,Ada\n18,Bob", "", 1, "needs a header"),
        (b"ada@example.org\nbob@example.org", "--named", 1, "needs a header"),
        (b"a,b,a\n1,2,3", "", 1, "\"a\" twice"),
        (b",a\n7,1", "", 2, "column 1 has a value, but no name"),
        (b"a,b\n1,2\n\xef\xbb\xbfa,b\n3,4", "", 3, "repeats the header"),
        (b"a;b,c\n1;2,3", "", 1, "--delimiter"),
        (b"Orders, March\na,b\n1,2", "", 1, "--header-line"),
        (b"Shop:,North\na,b\n1,2", "", 1, "--header-line"),
        (b"name\nSmith, Ada\nDoe, Bob", "", 1, "--header-line"),
        (b"All customers\nname\nAda", "--named", 1, "--header-line"),
        (b"a,b\n1,2", "--header-line=9", 9, "no such line"),
        (b"kind,args\nk,{}", "", 1, "whole jobs"),
        (b"a,b\n1,2", "--type=A=integer", 1, r#"the header has ["a", "b"]"#),
        (b"a,b\n1,2", "--type=a=text --type=a=json", 1, "twice"),
        (b"a,b\n1,2", "--format=json", 1, "expected JSON"),
        (b"name\nAda", "", 1, "expected JSON"),
        (b"hello, world", "", 1, "expected JSON"),
        (b"1\n2\nx", "", 3, "not valid JSON"),
        (b"PK\x03\x04\x14\0,a\n1,2", "--named", 1, "NUL"),
        (b"a\0,\0b\0\n\0x\0,\0y\0", "", 1, "NUL"),
        (b"<table>\n<tr><td>a</td></tr>\n</table>", "--named", 1, "expected JSON"),
        (b" a | b\n---+---\n 1 | 2\n(1 row)", "--named", 2, "psql --csv"),
        (b"| a | b |\r\n|---|---|\r\n| x | y |", "", 2, "psql --csv"),
        (b"to\nada\n(1 row)", "--named", 3, "psql --csv"),
    ] {
        let error = read(text, flags).expect_err(cause);
        let is_at_line =
            [':', ','].iter().any(|end| error.starts_with(&format!("line {line}{end}")));
        assert!(is_at_line && error.contains(cause), "{cause}: {error}");
    }
}

#[test]
fn an_unclosed_quote_is_not_read_to_the_end() {
    let endless = b"a,b\n1,2\n3,\"".chain(std::io::repeat(b'x'));
    let mut reader = reader(endless, "").unwrap();
    assert_eq!(reader.next_job().unwrap().unwrap().line, 2);
    let error = reader.next_job().unwrap_err().to_string();
    assert!(error.starts_with("line 3: this row is longer than"), "{error}");
}

#[test]
fn any_text_survives_a_round_trip() {
    let cases = (vec("[x1 ,;|\t\"\r\né\u{feff}]{0,6}", 1..6), select(&b",;\t|"[..]));
    let check = |(cells, mark): (Vec<String>, u8)| {
        let mut writer = csv::WriterBuilder::new().delimiter(mark).from_writer(Vec::new());
        writer.write_record(["a", "b"]).unwrap();
        cells.iter().for_each(|cell| writer.write_record([cell, "y"]).unwrap());
        let expected = cells.iter().map(|cell| json!({ "a": cell, "b": "y" }).to_string());
        let args = read(writer.into_inner().unwrap(), "")?;
        if args.iter().cloned().eq(expected) { Ok(()) } else { Err(format!("{args:?}")) }
    };
    try_run(cases_from_env(100), None, &cases, check).unwrap_or_else(|failure| panic!("{failure}"));
}

#[test]
fn any_input_gives_objects_or_an_error() {
    let check = |text: String| {
        let is_object =
            |args: &String| serde_json::from_str::<Value>(args).is_ok_and(|it| it.is_object());
        let all = read(text, "--format=csv").unwrap_or_default();
        all.into_iter().find(|args| !is_object(args)).map_or(Ok(()), Err)
    };
    let texts = "[a1 ,;\"\r\n\u{feff}]{0,24}";
    try_run(cases_from_env(200), None, &texts, check).unwrap_or_else(|failure| panic!("{failure}"));
}

#[test]
fn any_bytes_give_json_or_an_error_with_a_line() {
    let pieces = b"a/b c/1/1.234/ /,/,/;/;/\t/|/\"/\n/\n/\n/\r/\r\n/sep=/---/(1 row)/:/\0/\xef\xbb\xbf/\xff\xfe/\xc3\xa9/\x93";
    let piece = select(Vec::from_iter(pieces.split(|byte| *byte == b'/')));
    let flags = select(
        &[
            "",
            "--named",
            "--format=csv",
            "--header-line=2",
            "--delimiter=;",
            "--columns=a",
            "--columns=,a",
            "--columns=a,b --header-line=1",
            "--type=a=number",
            "--type=a=json",
            "--named --encoding=shift_jis",
            "--named --encoding=utf-16le",
        ][..],
    );
    let check = |(pieces, flags): (Vec<&[u8]>, &str)| match read(pieces.concat(), flags) {
        Ok(all) => {
            let is_wrong = |args: &String| {
                args.contains('\u{fffd}')
                    || serde_json::from_str::<serde::de::IgnoredAny>(args).is_err()
            };
            all.into_iter().find(is_wrong).map_or(Ok(()), Err)
        }
        Err(error) if error.starts_with("line ") => Ok(()),
        Err(error) => Err(error),
    };
    try_run(cases_from_env(300), None, &(vec(piece, 0..20), flags), check)
        .unwrap_or_else(|failure| panic!("{failure}"));
}

#[test]
fn ordinary_exports_are_read() {
    let cases: [(&[u8], &str, &str); 9] = [
        (b"\"to\"\r\n\"ada\"\r\n", "--named", r#"{"to":"ada"}"#),
        (b"\"id\"\t\"to\"\n1\t\"ada\"\n", "--named", r#"{"id":"1","to":"ada"}"#),
        (b"Customer ID\nC-1\nC-2\n", "--named", r#"{"Customer ID":"C-1"}{"Customer ID":"C-2"}"#),
        (b",to\n0,ada\n1,bob\n", "", r#"{"to":"ada"}{"to":"bob"}"#),
        (b",To\n7,ada\n", "--header-line 1 --columns ,to", r#"{"to":"ada"}"#),
        (b"to;fee\nZo\xeb;\x80 5\n", "--encoding windows-1252", r#"{"to":"Zoë","fee":"€ 5"}"#),
        (b"ORD-1;paid\nORD-2;\n", "--columns id,", r#"{"id":"ORD-1"}{"id":"ORD-2"}"#),
        (b"1\n2\n", "--columns id --type id=integer", r#"{"id":1}{"id":2}"#),
        (b"line1,q1\na 1,5\n", "", r#"{"line1":"a 1","q1":"5"}"#),
    ];
    for (input, flags, expected) in cases {
        assert_eq!(read(input, flags).map(|args| args.concat()), Ok(expected.to_owned()));
    }
}

#[test]
fn a_file_that_would_lose_data_names_the_option_that_reads_it() {
    let cases: [(&[u8], &str); 4] = [
        (b"ORD-1001,paid\nORD-1002,paid\n", "--columns"),
        (
            b"f47ac10b-58cc-4372-a567-0e02b2c3d479\n9c858901-8a57-4791-81fe-4c455b099bc9\n",
            "--columns",
        ),
        (b"1\t2\n3\t4\n", "--columns"),
        (b",to\n0,ada\n7,bob\n", "--columns"),
    ];
    for (input, option) in cases {
        let error = read(input, "--named").unwrap_err();
        assert!(error.contains(option), "{error}");
    }
}
