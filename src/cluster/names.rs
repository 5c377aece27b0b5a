//! Rules for a server's id, and for whether two members are the same.

use std::collections::HashMap;
use std::sync::Arc;

use super::dial::canonical_address;
use super::name_error::{NAME_MAX_LEN, NameError};
use crate::raft::{Configuration, Server};
use crate::report::{look_alike, plain, unfilled};

/// Names of other entries beside the servers' directories, and of those in one: a directory that has one of these is taken for
/// a server's own.
const RESERVED: [&str; 5] = [
    "cluster.json",
    "lost+found",
    "raft-log.db",
    "raft-stable.db",
    "snapshots",
];

/// Checks that `id` is safe as the name of a directory.
pub fn check_id(id: &str) -> Result<(), NameError> {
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

/// Checks the id of a member that is there: op-conductor runs on any that is one name of a directory.
pub(super) fn check_known_id(id: &str) -> Result<(), NameError> {
    match check_id(id) {
        _ if let Some(found) = id.chars().find(|letter| ['/', '\0'].contains(letter)) => {
            Err(NameError::Separator { found })
        }
        Err(NameError::Blank | NameError::Control { .. } | NameError::Separator { .. }) => Ok(()),
        Err(NameError::LeadingDot) if ![".", ".."].contains(&id) => Ok(()),
        checked => checked,
    }
}

/// The member that somebody means by a word: the one with this id, or the only one whose id is the same but for the quotes and blanks around it,
/// which typed words lose.
pub(crate) fn member_meant<'a>(word: &str, ids: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let ids: Vec<&str> = ids.collect();
    let mut alike = ids.iter().copied().filter(|id| plain(id) == word);
    let only = alike.next().filter(|_| alike.next().is_none());
    ids.iter().copied().find(|id| *id == word).or(only)
}

/// Checks an id that somebody typed, of a server that may be there already.
pub(super) fn check_typed_id(id: &str) -> Result<(), NameError> {
    unfilled(id).map_or_else(
        || check_id(id),
        |found| {
            Err(NameError::Unfilled {
                found: found.to_owned(),
            })
        },
    )
}

/// Checks the id of a new server. Those that a cluster has already can be others: op-conductor takes any.
pub(crate) fn check_new_id(id: &str) -> Result<(), NameError> {
    check_typed_id(id)?;
    let is_foreign = |letter: char| {
        !letter.is_ascii() && letter.is_alphanumeric() && look_alike(letter).is_none()
    };
    // A word of another alphabet means its letters.
    let means_ascii = !id.contains(is_foreign);
    for found in id.chars() {
        let like = look_alike(found);
        if !found.is_ascii() && !found.is_alphanumeric() || like.is_some() && means_ascii {
            return Err(NameError::Alike { found, like });
        }
        if "\"'`$<>()[]{}=;,|&*?!".contains(found) {
            return Err(NameError::Character { found });
        }
    }
    Ok(())
}

/// Whether a member of both has the same id and address, however that is spelled. A cluster changes one member at a time, so two
/// configurations without one are of two clusters, or far apart.
pub(crate) fn have_common_member(one: &Configuration, other: &Configuration) -> bool {
    let is_same = |a: &Server, b: &Server| {
        a.id == b.id && canonical_address(&a.address) == canonical_address(&b.address)
    };
    // Most have their first member in common.
    if one
        .servers
        .first()
        .zip(other.servers.first())
        .is_some_and(|(a, b)| is_same(a, b))
    {
        return true;
    }
    let known: HashMap<&str, &Arc<Server>> = other
        .servers
        .iter()
        .map(|server| (server.id.as_str(), server))
        .collect();
    one.servers.iter().any(|server| {
        known
            .get(server.id.as_str())
            .is_some_and(|known| is_same(server, known))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_is_there_has_any_name_that_a_directory_can_have() {
        let odd = ["\"n1\"", "n2\n", "seq 3", "seq-$(N)", ".hidden", "a\\b"];
        assert!(odd.iter().all(|id| check_known_id(id).is_ok()));
        assert!(
            ["", ".", "..", "a /b", "snapshots"]
                .iter()
                .all(|id| check_known_id(id).is_err())
        );
        for (word, meant) in [
            ("n1", Some("\"n1\"")),
            ("n2", Some("n2\n")),
            ("seq 3", Some("seq 3")),
            ("n3", None),
        ] {
            assert_eq!(member_meant(word, odd.into_iter()), meant);
        }
        assert_eq!(
            member_meant("n", ["n\n", " n"].into_iter()),
            None,
            "it could be either"
        );
    }

    #[test]
    fn a_new_id_is_one_that_people_can_type_again() {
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
