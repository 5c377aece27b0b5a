//! Tests of behaviour that all subcommands share: help, arguments, environment variables and
//! output.

mod aliases;
mod byte_order_marks;
mod closed_pipe;
mod cluster_naming;
mod completions;
mod control_characters;
mod dash_ids;
mod dash_paths;
mod environment_variables;
mod file_permissions;
mod first_guesses;
mod help;
mod input_variants;
mod malformed_files;
mod path_urls;
mod quiet;
mod read_only;
mod secrets;
mod terminal;
#[cfg(target_os = "linux")]
mod trace;
mod unusual_environment;
mod usage_errors;
