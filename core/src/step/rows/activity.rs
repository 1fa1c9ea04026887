//! Steps that record the activity of queues, for the doctor and for charts.

macro_rules! rows { ($($rest:tt)*) => { table! { $($rest)*
    // --- Activity ---
    /// The same as `ReportTimes`, with the outcomes of the attempts. The report covers the last `span`.
    ReportAttempts { worker: WorkerId, report: i64, span: Span, of: Vec<(KindTimes, crate::KindOutcomes)> } -> Marked [waits]:
        "store report {report} of {worker}, with the attempts of {} kinds of jobs", of.len();
    /// Add the new reports and each queue's backlog to the stored samples, and delete expired samples. The backlog was
    /// empty for the last `idle`. Returns whether there was a report or a backlog; otherwise nothing is written.
    SampleActivity { idle: Span } -> Tried [waits]: "sample the activity of all queues, after {idle} without any";
} } }
pub(in crate::step) use rows;
