//! Recognizes op-conductor, and the programs that run beside it, by their names.

/// The name of op-conductor's binary.
pub(super) const CONDUCTOR: &str = "op-conductor";
/// The programs whose names start with `op-conductor-`. Their variables start like op-conductor's.
pub(super) const RELATED_PROGRAMS: [&str; 3] = ["init", "mon", "ops"];
/// The programs that run beside op-conductor, and have flags of the same names.
const OTHER_PROGRAMS: [&str; 8] = [
    "op-node",
    "kona-node",
    "geth",
    "op-reth",
    "op-rbuilder",
    "rollup-boost",
    "op-batcher",
    "op-proposer",
];

/// The program that a command or a container runs. The variants that say more come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Program {
    Conductor,
    /// A program that is known not to be op-conductor.
    Other,
    /// The image or the command has an unknown name, which a fork of op-conductor may have too.
    Unknown,
    /// The file does not name the program, so it may be op-conductor.
    Unnamed,
}

impl Program {
    /// Returns the program that a path, an image or a key names. The name may be a variable, such
    /// as `$OP_NODE_IMAGE`.
    pub(super) fn from_name(path: &str) -> Program {
        let file_name = path.rsplit('/').next().unwrap_or(path);
        let name = file_name
            .to_ascii_lowercase()
            .replace(|c: char| !c.is_ascii_alphanumeric(), "-");
        let name = format!("-{name}-");
        let is_related = RELATED_PROGRAMS
            .iter()
            .any(|suffix| name.contains(&format!("conductor-{suffix}-")));
        // The keys of Helm values are written as `opNode`.
        let is_other = OTHER_PROGRAMS.iter().any(|program| {
            name.contains(&format!("-{program}-"))
                || name.contains(&format!("-{}-", program.replace('-', "")))
        });
        if name.contains("conductor") && !is_related {
            Program::Conductor
        } else if is_related || is_other {
            Program::Other
        } else if file_name.starts_with(['$', '{']) || file_name.ends_with(".sh") {
            Program::Unnamed
        } else {
            Program::Unknown
        }
    }

    /// Returns whether the program is op-conductor, or certainly another one.
    pub(super) fn is_known(self) -> bool {
        matches!(self, Program::Conductor | Program::Other)
    }
}
