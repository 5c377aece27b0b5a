//! Turns the command line, environment variables and config files into typed options.

pub(crate) mod argv;
pub(crate) mod config;
pub(crate) mod default_directory;
pub(crate) mod env;
pub(crate) mod expected;
pub(crate) mod help;
pub(crate) mod members_file;
pub(crate) mod normalize;
pub(crate) mod op_cdtr;
pub(crate) mod path_url;
pub(crate) mod redact;
pub(crate) mod secret;
pub(crate) mod shared;
pub(crate) mod state_source;
pub(crate) mod unsafe_head;
pub(crate) mod values;
