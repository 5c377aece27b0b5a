//! Removes kubectl's own messages from command output that an operator saved to a file.

/// The beginnings of lines that `kubectl exec` and `kubectl run` print before the command's output.
const LEADING_MESSAGES: [&str; 5] = [
    "Defaulted container ",
    "If you don't see a command",
    "All commands and output",
    "Unable to use a TTY",
    "Warning: ",
];

/// Returns `text` without the messages that kubectl printed before and after the command's output.
pub(crate) fn strip_kubectl_messages(mut text: &str) -> &str {
    while LEADING_MESSAGES
        .iter()
        .any(|message| text.starts_with(message))
    {
        text = text.split_once('\n').map_or("", |(_, rest)| rest);
    }

    // `kubectl run --rm` ends with `pod "NAME" deleted`, not always on a line of its own.
    if let Some((output, rest)) = text.rsplit_once("pod \"")
        && rest.trim_end().lines().count() == 1
        && rest.contains("\" deleted")
    {
        return output;
    }
    text
}
