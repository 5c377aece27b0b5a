//! The documentation agrees with the program and with itself.

mod commands;
mod default_release;
mod deployment_suites;
mod guarantees;
pub(crate) mod links;
mod output;
mod sections;
