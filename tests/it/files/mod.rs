//! The commands that show or rewrite one server's files, and the bolt writer.

mod bolt_pages;
mod bolt_write_compatibility;
mod compact;
mod info;
mod snapshot_command;
