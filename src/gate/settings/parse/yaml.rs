//! Parses YAML and JSON into trees whose nodes know their lines.

use std::borrow::Cow;
use std::fmt;

use serde::de::{self, Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_saphyr::budget::EnforcingPolicy;
use serde_saphyr::{DuplicateKeyPolicy, Error, NonFiniteFloatPolicy, Spanned};

use super::error::FileError;

/// The maximum number of nodes in all documents.
const MAX_NODE_COUNT: usize = 500_000;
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

    /// Returns the last value of `key`, if the node is a map and that value is not null.
    pub(super) fn get(&self, key: &str) -> Option<&Node<'a>> {
        let Content::Map(entries) = &self.content else {
            return None;
        };
        let (_, value) = entries.iter().rfind(|(name, _)| name.text() == Some(key))?;
        Some(value).filter(|value| !matches!(value.content, Content::Null))
    }

    /// Returns the value at the end of a path of keys.
    pub(super) fn get_path(&self, keys: &[&str]) -> Option<&Node<'a>> {
        keys.iter().try_fold(self, |node, key| node.get(key))
    }

    /// Returns the text of a scalar. A list or a map is an error.
    pub(super) fn scalar(&self) -> Result<&str, FileError> {
        match &self.content {
            Content::Text(text) => Ok(text),
            Content::Null => Ok(""),
            Content::List(_) | Content::Map(_) => Err(self.type_error()),
        }
    }

    /// Returns the items of the list under `key`. A value of another type is an error.
    pub(super) fn items_of(&self, key: &str) -> Result<&[Node<'a>], FileError> {
        match self.get(key) {
            None => Ok(&[]),
            Some(Node {
                content: Content::List(items),
                ..
            }) => Ok(items),
            Some(other) => Err(other.type_error()),
        }
    }

    /// Returns the entries of the map under `key`. A value of another type is an error.
    pub(super) fn entries_of(&self, key: &str) -> Result<&[(Node<'a>, Node<'a>)], FileError> {
        match self.get(key) {
            None => Ok(&[]),
            Some(Node {
                content: Content::Map(entries),
                ..
            }) => Ok(entries),
            Some(other) => Err(other.type_error()),
        }
    }

    pub(super) fn type_error(&self) -> FileError {
        FileError::WrongType { line: self.line }
    }

    fn node_count(&self) -> usize {
        1 + match &self.content {
            Content::Null | Content::Text(_) => 0,
            Content::List(items) => items.iter().map(Node::node_count).sum(),
            Content::Map(entries) => entries
                .iter()
                .map(|(key, value)| key.node_count() + value.node_count())
                .sum(),
        }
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

/// Returns the documents of `text`.
pub(super) fn parse_documents(text: &str) -> Result<Vec<Node<'_>>, FileError> {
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
    let mut documents = Vec::new();
    let mut total_len = 0;
    let mut node_count = 0;
    for document in serde_saphyr::iter_from_str_with_options::<Node<'_>>(text, options) {
        let document = document.map_err(|error| convert_error(&error))?;
        // The parser's limits apply to each document, so they do not bound all of them together.
        total_len += document.expanded_len();
        node_count += document.node_count();
        if total_len > max_len || node_count > MAX_NODE_COUNT {
            let line = document.line as u64;
            return Err(FileError::YamlLimit { line, column: 1 });
        }
        documents.push(document);
    }
    Ok(documents)
}

/// Returns an error with only the position, because the parser's messages quote the file.
fn convert_error(error: &Error) -> FileError {
    let (line, column) = error
        .location()
        .map_or((1, 1), |location| (location.line(), location.column()));
    match error.original_error() {
        Error::Budget { .. } | Error::AliasReplayLimitExceeded { .. } => {
            FileError::YamlLimit { line, column }
        }
        _ => FileError::Yaml { line, column },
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
        visit_f64(f64), visit_str(&str)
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
