//! The level of detail that `--verbose` selects.

/// How much a text report shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verbosity {
    Normal,
    Verbose,
}
