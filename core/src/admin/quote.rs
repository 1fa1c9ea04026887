//! Finds where a workflow's error quotes a child's error, as in `job 6 failed: …`.
//!
//! A quote doesn't name the child's kind, so whoever hides any kind must hide every quote. It is found by its text, which
//! handlers wrap in their own errors, and which is all that stored errors have. `leaf/child_error.sql` has the same rule for searches.

/// The text before the first quoted error, if there is one.
#[must_use]
pub fn before_quote(text: &str) -> Option<&str> {
    text.match_indices(": ").map(|(at, _)| &text[..at]).find(|before| {
        let endings = [" failed", " was cancelled", " had not finished"];
        let subject = endings.iter().find_map(|ending| before.strip_suffix(ending));
        let noun = subject.and_then(|subject| subject.rsplit_once(' '));
        noun.is_some_and(|(noun, _id)| noun.ends_with("job") || noun.ends_with("batch"))
    })
}
