//! The image that the settings name, which the gate tests unless the user names a target.

use super::Settings;
use super::parse::Value;

/// The reasons why the settings do not name one image.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ImageError {
    #[error("the file does not name op-conductor's image")]
    Missing,
    #[error("line {line}: the name of the container's image has a placeholder")]
    Placeholder { line: usize },
    #[error("line {line}: the container's image, {name}, has neither a tag nor a digest")]
    Untagged { line: usize, name: String },
    #[error("line {line}: the servers differ in their images, {first} and {second}")]
    Differs {
        line: usize,
        first: String,
        second: String,
    },
}

impl Settings {
    /// Returns the name of the image that all servers run.
    pub(crate) fn image(&self) -> Result<&str, ImageError> {
        let mut first = None;
        for server in self.configured_servers() {
            let line = server.line;
            let name = match &server.image {
                None => return Err(ImageError::Missing),
                Some(Value::External) => return Err(ImageError::Placeholder { line }),
                Some(Value::Literal(name)) => name.as_str(),
            };
            if !has_tag_or_digest(name) {
                let name = name.to_owned();
                return Err(ImageError::Untagged { line, name });
            }
            let first = *first.get_or_insert(name);
            if name != first {
                return Err(ImageError::Differs {
                    line,
                    first: first.to_owned(),
                    second: name.to_owned(),
                });
            }
        }
        first.ok_or(ImageError::Missing)
    }

    /// Returns the first image that a server runs in place of the one with the name `tested`.
    pub(in crate::gate) fn find_other_image(&self, tested: &str) -> Option<&str> {
        self.configured_servers()
            .filter_map(|server| server.image.as_ref()?.literal())
            .find(|name| *name != tested)
    }
}

/// Returns whether the last element of an image's name has a colon with text after it, as a tag and a
/// digest do. A colon before that element belongs to the registry's port.
fn has_tag_or_digest(name: &str) -> bool {
    name.rsplit_once(':')
        .is_some_and(|(_, tag)| !tag.is_empty() && !tag.contains('/'))
}
