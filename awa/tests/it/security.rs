//! Privileges, and roles that misuse them.

mod execute;
mod grants;
mod hostile_code;
mod hostile_data;
mod hostile_locks;
mod restores;
mod upgrades;
