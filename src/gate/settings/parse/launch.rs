//! How a settings file starts op-conductor, apart from the flags and the variables.

/// The way in which a file starts one server. Only the image can complete it.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::gate) struct Launch {
    pub program: Program,
    /// The shell that runs the container's script, with the options that make it run a text. It is
    /// empty without a script.
    pub shell: Vec<String>,
    /// Whether the container's command replaces the image's entry point, instead of following it.
    pub replaces_entry_point: bool,
    /// Whether a word follows the first one of the container's command.
    pub has_arguments: bool,
    pub working_dir: Option<String>,
    /// The value of the container's `PATH`.
    pub search_path: Option<String>,
}

/// What a file says about the program of a server.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::gate) enum Program {
    /// The file is a list that names no program.
    #[default]
    Unnamed,
    /// A list names this program, which may be a path on a host.
    Listed(String),
    /// The container has no arguments, so the image's `CMD` applies.
    ImageCommand,
    /// The container has only flags, so the image's entry point must lead to op-conductor.
    EntryPoint,
    /// The container names this program.
    Named(String),
    /// A wrapper, a script or a variable chooses the container's program.
    Unknown,
}
