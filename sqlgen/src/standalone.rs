//! Statements that applications execute themselves, without a driver.

use awa_core::SchemaName;

use crate::Sql;
use crate::template::template;

impl Sql {
    /// Enqueues the job that its only parameter describes as JSON text: see
    /// `sql/session/EnqueueJson.sql`.
    #[must_use]
    pub fn enqueue_json(schema: &SchemaName) -> String {
        template!("session/EnqueueJson").spell_with(schema, &[])
    }
}
