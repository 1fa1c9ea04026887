//! Migrations and privileges, for deployments that need more than [`migrate`](crate::migrate).

#[doc(inline)]
pub use awa_driver::core::{RoleName, SchemaName};
pub use awa_driver::{
    Access, Damage, Migrated, MigrationScript, Mismatch, UnknownVersion, grants_script,
    migration_script,
};

pub use crate::client::{drop_installation, migrate_on};
