//! Parses YAML and JSON into trees whose nodes know their lines.

use std::borrow::Cow;
use std::fmt;

use serde::de::{self, Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_saphyr::budget::EnforcingPolicy;
use serde_saphyr::{DuplicateKeyPolicy, Error, NonFiniteFloatPolicy, Spanned};

use super::SettingsError;

/// The maximum number of nodes in a document. Only one document is in memory at a time.
const MAX_NODE_COUNT: usize = 100_000;
/// The maximum number of the parser's events that a document's anchors hold, or its aliases repeat.
const MAX_ALIASED_COUNT: usize = 20_000;
/// The number of bytes by which aliases may expand a file.
const MAX_EXPANSION_LEN: usize = 2 << 20;
/// The maximum number of nested lists and maps.
const MAX_DEPTH: usize = 64;

/// A YAML value whose aliases and merge keys are resolved.
#[derive(Debug)]
pub(super) struct Node<'a> {
    pub line: usize,
    pub content: Content<'a>,
}

/// The value of a [`Node`].
#[derive(Debug)]
pub(super) enum Content<'a> {
    Null,
    Text(Cow<'a, str>),
    List(Box<[Node<'a>]>),
    Map(Box<[(Node<'a>, Node<'a>)]>),
}

impl<'a> Node<'a> {
    pub(super) fn text(&self) -> Option<&str> {
        match &self.content {
            Content::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the last value of `key`, if the node is a map.
    pub(super) fn get(&self, key: &str) -> Option<&Node<'a>> {
        let Content::Map(entries) = &self.content else {
            return None;
        };
        let (_, value) = entries.iter().rfind(|(name, _)| name.text() == Some(key))?;
        Some(value)
    }

    /// Returns about the last line of the node. Folding and escapes change the lines of a text.
    pub(super) fn last_line(&self) -> usize {
        let last_line = match &self.content {
            Content::Null => None,
            Content::Text(text) => Some(self.line + text.trim_end().matches('\n').count()),
            Content::List(items) => items.iter().map(Node::last_line).max(),
            Content::Map(entries) => entries.iter().map(|(_, value)| value.last_line()).max(),
        };
        last_line.unwrap_or(self.line)
    }

    /// Returns about the least number of bytes that the node would take without aliases.
    fn expanded_len(&self) -> usize {
        1 + match &self.content {
            Content::Null => 0,
            Content::Text(text) => text.len(),
            Content::List(items) => items.iter().map(Node::expanded_len).sum(),
            Content::Map(entries) => entries
                .iter()
                .map(|(key, value)| key.expanded_len() + value.expanded_len())
                .sum(),
        }
    }
}

/// Returns the documents of `text`, one at a time. The caller must stop at the first error.
pub(super) fn parse_documents(text: &str) -> impl Iterator<Item = Result<Node<'_>, SettingsError>> {
    let max_len = text.len() + MAX_EXPANSION_LEN;
    let options = serde_saphyr::options! {
        budget_scope: EnforcingPolicy::PerDocument,
        budget: serde_saphyr::budget! {
            max_nodes: MAX_NODE_COUNT,
            max_total_scalar_bytes: max_len,
            max_recorded_anchor_events: MAX_ALIASED_COUNT,
            max_recorded_anchor_bytes: max_len,
            max_depth: MAX_DEPTH,
            enforce_alias_anchor_ratio: false,
        },
        alias_limits: serde_saphyr::alias_limits! { max_total_replayed_events: MAX_ALIASED_COUNT },
        // Helm and kubectl accept a repeated key.
        duplicate_keys: DuplicateKeyPolicy::PassThrough,
        // These keep values such as `yes` and `010` as op-conductor would receive them.
        strict_booleans: true,
        leading_zero_numbers_as_strings: true,
        non_finite_float_policy: NonFiniteFloatPolicy::AsString,
        with_snippet: false,
    };
    let mut total_len = 0;
    serde_saphyr::iter_from_str_with_options::<Node<'_>>(text, options).map(move |document| {
        let document = document.map_err(|error| convert_error(&error))?;
        // The parser's limits apply to each document, so they do not bound the time for all.
        total_len += document.expanded_len();
        if total_len > max_len {
            let line = document.line as u64;
            return Err(SettingsError::YamlLimit { line, column: 1 });
        }
        Ok(document)
    })
}

/// Returns an error with only the position, because the parser's messages quote the file.
fn convert_error(error: &Error) -> SettingsError {
    let (line, column) = error
        .location()
        .map_or((1, 1), |location| (location.line(), location.column()));
    match error.original_error() {
        Error::Budget { .. } | Error::AliasReplayLimitExceeded { .. } => {
            SettingsError::YamlLimit { line, column }
        }
        _ => SettingsError::Yaml { line, column },
    }
}

impl<'de> Deserialize<'de> for Node<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let spanned = Spanned::<Content<'de>>::deserialize(deserializer)?;
        Ok(Node {
            line: usize::try_from(spanned.defined.line()).map_err(de::Error::custom)?,
            content: spanned.value,
        })
    }
}

impl<'de> Deserialize<'de> for Content<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ContentVisitor)
    }
}

struct ContentVisitor;

/// Defines the methods of [`ContentVisitor`] that turn a scalar into its text.
macro_rules! visit_as_text {
    ($($method:ident($scalar:ty)),*) => {$(
        fn $method<E>(self, value: $scalar) -> Result<Self::Value, E> {
            Ok(Content::Text(value.to_string().into()))
        }
    )*};
}

impl<'de> Visitor<'de> for ContentVisitor {
    type Value = Content<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a YAML value")
    }

    visit_as_text! {
        visit_bool(bool), visit_i64(i64), visit_u64(u64), visit_i128(i128), visit_u128(u128),
        visit_str(&str)
    }

    fn visit_f64<E>(self, value: f64) -> Result<Self::Value, E> {
        // Unlike `Display`, `Debug` does not turn `1.0` into an integer.
        Ok(Content::Text(format!("{value:?}").into()))
    }

    fn visit_borrowed_str<E>(self, value: &'de str) -> Result<Self::Value, E> {
        Ok(Content::Text(value.into()))
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(Content::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Self::Value, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = access.next_element()? {
            items.push(item);
        }
        Ok(Content::List(items.into()))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Self::Value, A::Error> {
        let mut entries = Vec::new();
        while let Some(key) = access.next_key::<Node<'de>>()? {
            // To YAML, the template `{{ .Values.name }}` is a map whose key is a map.
            if matches!(key.content, Content::Map(_)) {
                return Err(de::Error::custom("a key is a map"));
            }
            entries.push((key, access.next_value()?));
        }
        Ok(Content::Map(entries.into()))
    }
}
