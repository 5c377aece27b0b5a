//! What is wrong with a server's id or address.

/// Longest name of a directory in bytes. (Linux NAME_MAX)
pub(super) const NAME_MAX_LEN: usize = 255;

/// Reasons why a text can't be an id, which is also the name of the server's directory, or an address that other servers can dial.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum NameError {
    #[error("is empty")]
    Empty,
    #[error("contains a space")]
    Blank,
    #[error("has the control character {found:?}")]
    Control { found: char },
    #[error("contains {found:?}, which can't be in a directory's name")]
    Separator { found: char },
    #[error("starts with a dot, which would hide its directory")]
    LeadingDot,
    #[error("expected at most {NAME_MAX_LEN} bytes, found {len}")]
    TooLong { len: usize },
    #[error("is reserved")]
    Reserved,
    #[error("contains {found:?}, which is not a character of an id")]
    Character { found: char },
    #[error("contains {found:?} (U+{:04X}), {}", u32::from(*found), instead(*like))]
    Alike { found: char, like: Option<char> },
    #[error("contains {found}, which was never replaced by a value")]
    Unfilled { found: String },
    #[error("has a scheme: expected host:port, without ://")]
    Scheme,
    #[error("has no port: expected host:port")]
    NoPort,
    #[error("expected a port from 1 to 65535, found {found:?}")]
    Port { found: String },
    #[error("has no host: expected host:port")]
    NoHost,
    #[error("expected an IPv6 address in brackets: [2001:db8::1]:50050")]
    Unbracketed,
    #[error("expected an IPv6 address between the brackets")]
    Ipv6,
    #[error("has {found:?} in its host name")]
    HostCharacter { found: char },
    #[error("expected an IPv4 address of four numbers from 0 to 255 without leading zeros, found {found:?}")]
    Ipv4 { found: String },
    #[error("has an empty part in its host name: two dots, or one at the beginning")]
    EmptyLabel,
    #[error("has a host name of which a part begins or ends with a hyphen")]
    Hyphen,
    #[error("has a host name that is too long: expected at most 63 characters between dots and 253 in all")]
    LongHost,
    #[error("has the prefix length {found:?} of a network: expected host:port")]
    Network { found: String },
}

fn instead(like: Option<char>) -> String {
    like.map_or_else(
        || "an invisible or special character: type it anew".to_owned(),
        |like| format!("which only looks like the ASCII character {like:?}"),
    )
}
