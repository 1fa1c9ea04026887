//! Steps for workers whose lease is longer than the default.

macro_rules! rows { ($($rest:tt)*) => { table! { $($rest)*
    // --- Heartbeat timeouts ---
    /// Record how long a worker runs jobs after a confirmed heartbeat. Send it with every `Beat`, which may recreate the row,
    /// and after `Activate`, because older leaders ignore it.
    DeclareLease { worker: WorkerId, lease: Span } -> Executed [waits]: "record that the lease of {worker} lasts {lease}";
    /// Read the leases that workers have declared, by worker.
    ReadDeclaredLeases -> DeclaredLeasesRead [reads]: "read the leases that workers have declared";
} } }
pub(in crate::step) use rows;
