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
#[cfg(feature = "gate")]
mod gate_settings;
mod help;
mod input_variants;
mod malformed_files;
mod output_escaping;
mod path_urls;
mod quiet;
mod read_only;
mod schemas;
mod script_compatibility;
mod secrets;
mod stale_reports;
mod terminal;
#[cfg(target_os = "linux")]
mod trace;
mod unusual_environment;
mod usage_errors;
