//! Validates server ids, and matches members by id.
//!
//! The rules depend on where an id comes from. An existing server can have almost any id, while a
//! new server must have one that is safe to type and to use in a shell.

use super::name_error::{NAME_MAX_LEN, NameError};
use crate::text::{ascii_look_alike, find_placeholder, trim_pasted};

/// Characters that have a special meaning in shells or lists, and are refused in a new id.
const SPECIAL_CHARACTERS: &str = "\"'`$<>()[]{}=;,|&*?!";
/// File names that occur beside or inside the servers' directories. A server with such an id would
/// be confused with that file.
const RESERVED: [&str; 5] = [
    "cluster.json",
    "lost+found",
    "raft-log.db",
    "raft-stable.db",
    "snapshots",
];

/// Checks that `id` is safe as the name of a directory.
pub(crate) fn check_id(id: &str) -> Result<(), NameError> {
    if id.is_empty() {
        return Err(NameError::Empty);
    }
    for found in id.chars() {
        match found {
            '/' | '\\' => return Err(NameError::Separator { found }),
            _ if found.is_control() => return Err(NameError::Control { found }),
            _ if found.is_whitespace() => return Err(NameError::Blank),
            _ => {}
        }
    }
    if id.starts_with('.') {
        return Err(NameError::LeadingDot);
    }
    if id.len() > NAME_MAX_LEN {
        return Err(NameError::TooLong { len: id.len() });
    }
    if RESERVED.iter().any(|name| name.eq_ignore_ascii_case(id)) {
        return Err(NameError::Reserved);
    }
    Ok(())
}

/// Checks the id of an existing server. op-conductor runs with any id that is a single path
/// component.
pub(crate) fn check_existing_id(id: &str) -> Result<(), NameError> {
    if let Some(found) = id.chars().find(|c| matches!(c, '/' | '\0')) {
        return Err(NameError::Separator { found });
    }
    match check_id(id) {
        Err(NameError::Blank | NameError::Control { .. } | NameError::Separator { .. }) => Ok(()),
        Err(NameError::LeadingDot) if id != "." && id != ".." => Ok(()),
        result => result,
    }
}

/// Checks an id that a user entered, for a server that may already exist.
pub(super) fn check_user_id(id: &str) -> Result<(), NameError> {
    if let Some(placeholder) = find_placeholder(id) {
        return Err(NameError::Unfilled {
            found: placeholder.to_owned(),
        });
    }
    check_id(id)
}

/// Checks the id of a new server, which must not have special, invisible or misleading characters.
pub(crate) fn check_new_id(id: &str) -> Result<(), NameError> {
    check_user_id(id)?;
    // In a list with one server on each line, this is a line that was commented out.
    if id.starts_with('#') {
        return Err(NameError::Character { found: '#' });
    }

    // In an id that is written in another script, letters that resemble ASCII are intentional.
    let uses_other_script = id
        .chars()
        .any(|c| !c.is_ascii() && c.is_alphanumeric() && ascii_look_alike(c).is_none());

    for found in id.chars() {
        let like = ascii_look_alike(found);
        let is_non_ascii_symbol = !found.is_ascii() && !found.is_alphanumeric();
        let imitates_ascii = like.is_some() && !uses_other_script;
        if is_non_ascii_symbol || imitates_ascii {
            return Err(NameError::Alike { found, like });
        }
        if SPECIAL_CHARACTERS.contains(found) {
            return Err(NameError::Character { found });
        }
    }
    Ok(())
}

/// Returns the member id that the user refers to with `input`.
///
/// An exact match wins. Otherwise `input` may match exactly one id that has quotation marks or
/// whitespace around it, because those are trimmed from what users enter.
pub(crate) fn find_member_id<'a>(
    input: &str,
    ids: impl Iterator<Item = &'a str>,
) -> Option<&'a str> {
    let mut trimmed_matches = Vec::new();
    for id in ids {
        if id == input {
            return Some(id);
        }
        if trim_pasted(id) == input {
            trimmed_matches.push(id);
        }
    }
    match trimmed_matches[..] {
        [id] => Some(id),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn existing_id_can_be_any_directory_name_and_is_found_after_trimming() {
        let unusual_ids = ["\"n1\"", "n2\n", "seq 3", "seq-$(N)", ".hidden", "a\\b"];
        assert!(unusual_ids.iter().all(|id| check_existing_id(id).is_ok()));
        assert!(
            ["", ".", "..", "a /b", "snapshots"]
                .iter()
                .all(|id| check_existing_id(id).is_err())
        );
        for (input, expected) in [
            ("n1", Some("\"n1\"")),
            ("n2", Some("n2\n")),
            ("seq 3", Some("seq 3")),
            ("n3", None),
        ] {
            assert_eq!(find_member_id(input, unusual_ids.into_iter()), expected);
        }
        assert_eq!(
            find_member_id("n", ["n\n", " n"].into_iter()),
            None,
            "the input is ambiguous"
        );
    }

    #[test]
    fn new_id_must_not_have_misleading_or_special_characters() {
        for id in [
            "n1",
            "seq-1.example",
            "größe-1",
            "сервер-1",
            "-n1",
            "a:1",
            "a@b",
        ] {
            assert_eq!(check_new_id(id), Ok(()), "{id}");
        }
        assert_eq!(
            check_new_id("с2"),
            Err(NameError::Alike {
                found: 'с',
                like: Some('c')
            })
        );
        assert_eq!(
            check_new_id("a\u{200b}"),
            Err(NameError::Alike {
                found: '\u{200b}',
                like: None
            })
        );
        assert_eq!(
            check_new_id("$(POD_NAME)"),
            Err(NameError::Unfilled {
                found: "$(POD_NAME)".to_owned()
            })
        );
        assert_eq!(
            check_new_id("\"n1"),
            Err(NameError::Character { found: '"' })
        );
    }
}
