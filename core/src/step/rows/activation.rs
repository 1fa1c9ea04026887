//! Steps that exclude and readmit older workers.

macro_rules! rows { ($($rest:tt)*) => { table! { $($rest)*
    /// Activate the installation, and exclude `Deactivate` for the rest of the transaction. Writes nothing if it is activated
    /// already. Otherwise fails with `UserError::OlderPrograms` while an older program works or leads.
    Activate -> Executed [any_snapshot, waits]: "activate the installation";
    /// Read whether the installation is activated.
    ReadActivation -> ActivationRead [reads]: "read whether the installation is activated";
    /// Wait briefly for transactions that ran `Activate`, then remove the activation unless a feature is in use.
    Deactivate -> Deactivated [waits]: "deactivate the installation";
} } }
pub(in crate::step) use rows;
