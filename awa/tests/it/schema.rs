//! Migrations, repairs and copies of an installation.

mod copies;
mod damage;
mod functions;
mod migrate;
mod publications;
mod sequences;
mod versions;
