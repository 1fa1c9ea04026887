//! Migrations, repairs and copies of an installation.

mod copies;
mod damage;
mod migrate;
mod sequences;
mod versions;
