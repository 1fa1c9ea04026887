//! Steps that read the args and tags of many jobs.

macro_rules! rows { ($($rest:tt)*) => { table! { $($rest)*
    /// As `ListJobs`, with conditions on args and tags, and with the beginning of each job's args.
    SearchJobs { filter: ListFilter, content: crate::ContentFilter } -> JobsSearched [reads]:
        "search for {filter}{content}";
} } }
pub(in crate::step) use rows;
