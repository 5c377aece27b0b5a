//! Names the files in a directory of backups that no command can read, such as encrypted archives.

use std::path::Path;

use super::argv::{Argv, takes_path};
use super::nested_backups::READERS;
use crate::backup::find_unread_archives;
use crate::cli::render::text::name_list;

/// Returns a warning for each directory in `argv` in which the command passes over such files.
pub(crate) fn warnings(argv: &Argv<'_>) -> Vec<String> {
    if !READERS.contains(&argv.full_subcommand_name().as_str())
        && argv.subcommand_name() != Some("backups")
    {
        return Vec::new();
    }
    let Some(input) = argv
        .declared_args()
        .find(|arg| takes_path(arg) && argv.has(arg))
    else {
        return Vec::new();
    };
    let mut warnings = Vec::new();
    for directory in argv
        .tokens_of(input)
        .filter_map(|token| token.text.as_ref())
        .map(Path::new)
    {
        let names = find_unread_archives(directory);
        if !names.is_empty() {
            warnings.push(format!(
                "warning: these files in {} are ignored, because their names do not end in \
                 .tar.zst: {}. To use an encrypted backup, decrypt it first",
                directory.display(),
                name_list(&names)
            ));
        }
    }
    warnings
}
