//! The error type for invalid server ids and addresses.

/// The maximum length of a directory name in bytes (`NAME_MAX` on Linux).
pub(super) const NAME_MAX_LEN: usize = 255;

/// The reason why a server id or a Raft address is invalid.
///
/// An id must be usable as the name of the server's directory, and other servers must be able to
/// connect to an address. Each message is a predicate that follows the invalid value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages document the variants")]
pub enum NameError {
    #[error("is empty")]
    Empty,
    #[error("contains a space")]
    Blank,
    #[error("contains the control character {found:?}")]
    Control { found: char },
    #[error("contains {found:?}, which is not allowed in a directory name")]
    Separator { found: char },
    #[error("starts with a dot, which would hide its directory")]
    LeadingDot,
    #[error("is too long ({len} bytes, at most {NAME_MAX_LEN} are allowed)")]
    TooLong { len: usize },
    #[error("is a reserved file name")]
    Reserved,
    #[error("contains {found:?}, which is not allowed in a server id")]
    Character { found: char },
    #[error("contains {found:?} (U+{:04X}), {}", u32::from(*found), describe_character(*like))]
    Alike { found: char, like: Option<char> },
    #[error("contains {found}, which looks like an unexpanded variable or placeholder")]
    Unfilled { found: String },
    #[error("has a URL scheme (expected host:port)")]
    Scheme,
    #[error("has no port (expected host:port)")]
    NoPort,
    #[error("has the invalid port {found:?} (expected 1 to 65535)")]
    Port { found: String },
    #[error("has no host (expected host:port)")]
    NoHost,
    #[error("has several colons (write an IPv6 address in brackets, as in [2001:db8::1]:50050)")]
    Unbracketed,
    #[error("has no valid IPv6 address between its brackets")]
    Ipv6,
    #[error("has the invalid character {found:?} in its host name")]
    HostCharacter { found: char },
    #[error(
        "has the invalid IPv4 address {found:?} (expected four numbers from 0 to 255, without \
         leading zeros)"
    )]
    Ipv4 { found: String },
    #[error("has a host name with a leading dot or two consecutive dots")]
    EmptyLabel,
    #[error("has a host name with a label that starts or ends with a hyphen")]
    Hyphen,
    #[error("has a host name that is too long (at most 63 characters per label, and 253 in total)")]
    LongHost,
    #[error("contains the network prefix length {found:?} (expected host:port)")]
    Network { found: String },
}

/// Describes a non-ASCII character in an id, given the ASCII character that it resembles, if any.
fn describe_character(look_alike: Option<char>) -> String {
    match look_alike {
        Some(ascii) => format!("which only looks like the ASCII character {ascii:?}"),
        None => "an invisible or special character. Type the value again instead of pasting it"
            .to_owned(),
    }
}
