//! Keeps the defaults that the guide states equal to the code's. Most are private, so this compares their source.

use std::fs;
use std::path::Path;

#[test]
fn a_default_and_its_mentions_change_together() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    for paragraph in include_str!("defaults.txt").split("\n\n").skip(1) {
        for line in paragraph.lines() {
            let (file, text) = line.split_once(": ").unwrap();
            let words = Vec::from_iter(
                fs::read_to_string(root.join(file)).unwrap().split_whitespace().map(str::to_owned),
            );
            assert!(
                words.join(" ").contains(text),
                "{file} has changed: update all of these, and defaults.txt\n{paragraph}"
            );
        }
    }
}
