//! The text output of `pages`, with one module for each of its subcommands.

mod hex_dump;
mod labels;
pub(super) mod list;
pub(super) mod map;
pub(super) mod meta;
pub(super) mod show;
pub(super) mod tree;
