//! Expands the wildcards in a path, as systemd does with glob(3).

use std::path::PathBuf;
use std::time::Duration;

use glob::Pattern;

use super::file_probe::{FileError, list_directory_with_timeout};

/// Returns the paths that match the absolute path `pattern`, in the order of their bytes. A path
/// without wildcards is returned whether or not it exists. `timeout` applies to each directory.
///
/// Unlike glob(3), this function fails on a directory that it may not list, because systemd runs as
/// root and may find files there.
pub(super) fn expand_wildcards(
    pattern: &str,
    timeout: Duration,
) -> Result<Vec<PathBuf>, FileError> {
    if !has_wildcard(pattern) {
        return Ok(vec![PathBuf::from(pattern)]);
    }
    let mut paths = vec![PathBuf::from("/")];
    // Everything up to the first wildcard need not be listed, and may not be listable.
    let mut is_literal_prefix = true;
    for component in pattern.split('/').filter(|component| !component.is_empty()) {
        is_literal_prefix &= !has_wildcard(component);
        if is_literal_prefix {
            paths[0].push(component);
            continue;
        }
        let name_pattern = parse_pattern(component).ok_or(FileError::Other)?;
        let mut matches = Vec::new();
        for directory in paths {
            let names = match list_directory_with_timeout(&directory, timeout) {
                Err(FileError::NotFound) => continue,
                result => result?,
            };
            for name in names {
                // `*.env` does not match `.env`, which the crate's option for this would allow.
                let is_hidden = name.starts_with('.') && !name_pattern.as_str().starts_with('.');
                if !is_hidden && name_pattern.matches(&name) {
                    matches.push(directory.join(name));
                }
            }
        }
        paths = matches;
    }
    paths.sort_by(|left, right| left.as_os_str().cmp(right.as_os_str()));
    Ok(paths)
}

fn has_wildcard(text: &str) -> bool {
    text.contains(['*', '?', '[', '\\'])
}

/// Parses one component of a path in the syntax of glob(7). That differs from the syntax of the
/// `glob` crate in its backslashes, `[^...]` and `**`.
///
/// Returns `None` if `component` is incomplete, or has a backslash or a named class such as
/// `[:digit:]` within brackets.
fn parse_pattern(component: &str) -> Option<Pattern> {
    let mut pattern = String::new();
    let mut characters = component.chars();
    while let Some(character) = characters.next() {
        match character {
            '*' if pattern.ends_with('*') => {}
            '\\' => pattern += &Pattern::escape(&characters.next()?.to_string()),
            '[' => {
                let rest = characters.as_str();
                let (opening, rest) = match rest.strip_prefix(['!', '^']) {
                    Some(rest) => ("[!", rest),
                    None => ("[", rest),
                };
                // A `]` in the first position is an ordinary character.
                let (end, _) = rest.match_indices(']').find(|&(index, _)| index > 0)?;
                let (class, rest) = rest.split_at(end + 1);
                if ["\\", "[:", "[.", "[="]
                    .iter()
                    .any(|text| class.contains(text))
                {
                    return None;
                }
                pattern.extend([opening, class]);
                characters = rest.chars();
            }
            _ => pattern.push(character),
        }
    }
    Pattern::new(&pattern).ok()
}
