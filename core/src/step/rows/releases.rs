//! Steps that tell the releases of workers apart.

macro_rules! rows { ($($rest:tt)*) => { table! { $($rest)*
    // --- Releases ---
    /// Read the schema version of each worker's release, by worker.
    ReadWorkerSchemas -> WorkerSchemasRead [reads]: "read the schema versions of all workers";
} } }
pub(in crate::step) use rows;
