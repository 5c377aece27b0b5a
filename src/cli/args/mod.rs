//! Turns the command line, environment variables and config files into typed options.
//!
//! Arguments pass through these stages:
//!
//! 1. [`argv`] splits the command line into tokens, resolves [`aliases`], and links each token to
//!    its clap definition.
//! 2. [`positional_directories`] assigns a bare `DIR` to `--state-dir` or `--backup-dir`.
//! 3. [`mod@env`] adds the values of environment variables and [`config`] files, and removes the
//!    switches that are `false`.
//! 4. [`normalize`] removes stray quotes and white space, and refuses unexpanded placeholders.
//! 5. [`default_directory`] chooses a state directory for a read-only subcommand that has none.
//! 6. clap validates the result, and converts it to the options of the subcommand with the parsers
//!    in [`values`].
//!
//! clap's definitions are the only declaration of the flags. Stages 1 to 4 exist because clap has
//! no equivalent, and each module gives the reason. The remaining modules hold the help, and
//! options that several subcommands share.

pub(crate) mod aliases;
pub(crate) mod argv;
pub(crate) mod clients;
pub(crate) mod cluster;
mod config;
pub(crate) mod default_directory;
pub(crate) mod env;
pub(crate) mod expected;
pub(crate) mod help;
pub(crate) mod help_definition;
mod input_file;
pub(crate) mod members_file;
pub(crate) mod nested_backups;
pub(crate) mod node_pairs;
pub(crate) mod normalize;
pub(crate) mod op_cdtr;
pub(crate) mod op_nodes;
pub(crate) mod path_url;
mod positional_directories;
pub(crate) mod redact;
pub(crate) mod rpc_targets;
pub(crate) mod secret;
pub(crate) mod shared;
pub(crate) mod special_flags;
pub(crate) mod standard_streams;
pub(crate) mod state_source;
pub(crate) mod unread_archives;
pub(crate) mod unsafe_head;
pub(crate) mod values;
