//! The error type for invalid server ids and addresses.

/// The maximum length of a directory name in bytes (`NAME_MAX` on Linux).
pub(super) const NAME_MAX_LEN: usize = 255;

/// The reason why a server id or a Raft address is invalid.
///
/// An id must be usable as the name of the server's directory, and other servers must be able to
/// connect to an address. Each message is a predicate that follows the invalid value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "names and messages explain the rest")]
pub enum NameError {
    #[error("is empty")]
    Empty,
    /// The value contains whitespace, or is an address that contains a control character.
    #[error("contains a space")]
    Blank,
    /// The id contains a control character.
    #[error("contains the control character {found:?}")]
    Control { found: char },
    /// The id contains a path separator or a NUL byte, so it cannot name a directory.
    #[error("contains {found:?}, which is not allowed in a directory name")]
    Separator { found: char },
    #[error("starts with a dot, which would hide its directory")]
    LeadingDot,
    #[error("is too long ({len} bytes, at most {NAME_MAX_LEN} are allowed)")]
    TooLong { len: usize },
    #[error("is a reserved file name")]
    Reserved,
    /// The id contains a special character that is not allowed, such as a quote.
    #[error("contains {found:?}, which is not allowed in a server id")]
    Character { found: char },
    /// The value contains a non-ASCII character that is invisible, is a symbol, or resembles the
    /// ASCII character `like`.
    #[error("contains {found:?} (U+{:04X}), {}", u32::from(*found), describe_character(*like))]
    Alike { found: char, like: Option<char> },
    /// The value appears to contain an unexpanded variable or placeholder.
    #[error("contains {found}, which looks like an unexpanded variable or placeholder")]
    Unfilled { found: String },
    /// The address has a URL scheme, such as `http://`.
    #[error("has a URL scheme (expected host:port)")]
    Scheme,
    #[error("has no port (expected host:port)")]
    NoPort,
    #[error("has the invalid port {found:?} (expected 1 to 65535)")]
    Port { found: String },
    #[error("has no host (expected host:port)")]
    NoHost,
    /// The address has several colons, like an IPv6 address without brackets.
    #[error("has several colons (write an IPv6 address in brackets, as in [2001:db8::1]:50050)")]
    Unbracketed,
    /// The text between the brackets is not a valid IPv6 address.
    #[error("has no valid IPv6 address between its brackets")]
    Ipv6,
    #[error("has the invalid character {found:?} in its host name")]
    HostCharacter { found: char },
    /// The host looks like an IPv4 address, but is not a valid one.
    #[error(
        "has the invalid IPv4 address {found:?} (expected four numbers from 0 to 255, without \
         leading zeros)"
    )]
    Ipv4 { found: String },
    #[error("has a host name with a leading dot or two consecutive dots")]
    EmptyLabel,
    /// A label of the host name starts or ends with a hyphen.
    #[error("has a host name with a label that starts or ends with a hyphen")]
    Hyphen,
    #[error("has a host name that is too long (at most 63 characters per label, and 253 in total)")]
    LongHost,
    /// The address contains a network prefix length, such as `/24`.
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
