//! Migrations, repairs and copies of an installation.

mod copies;
mod damage;
mod declare;
mod functions;
mod migrate;
mod moves;
mod publications;
mod removal;
mod scripts;
mod sequences;
mod versions;
