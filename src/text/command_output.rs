//! Removes what `kubectl` and `curl -i` print around the data that an operator saves to a file.

use std::borrow::Cow;

/// The beginnings of lines that `kubectl exec` and `kubectl run` print before the command's output.
const KUBECTL_MESSAGES: [&str; 5] = [
    "Defaulted container ",
    "If you don't see a command",
    "All commands and output",
    "Unable to use a TTY",
    "Warning: ",
];

/// Returns `text` without kubectl's messages and without HTTP headers. The removed lines before the
/// data become empty lines, so that a parser's error names the line of the file.
pub(super) fn extract_data(text: Cow<'_, str>) -> Cow<'_, str> {
    let rest = skip_http_headers(skip_kubectl_messages(&text));
    let data = strip_pod_deletion(rest);
    if data.len() == text.len() {
        return text;
    }
    let skipped = &text[..text.len() - rest.len()];
    Cow::Owned("\n".repeat(skipped.matches('\n').count()) + data)
}

fn skip_kubectl_messages(mut text: &str) -> &str {
    while KUBECTL_MESSAGES
        .iter()
        .any(|message| text.starts_with(message))
    {
        text = text.split_once('\n').map_or("", |(_, rest)| rest);
    }
    text
}

/// Returns the body if `text` is an HTTP response, and all of `text` otherwise.
///
/// There can be several blocks of headers, because the response of a proxy comes first.
fn skip_http_headers(mut text: &str) -> &str {
    while text.starts_with("HTTP/") {
        let headers_len: usize = text
            .split_inclusive('\n')
            .take_while(|line| !matches!(*line, "\n" | "\r\n"))
            .map(str::len)
            .sum();
        let Some((_, body)) = text[headers_len..].split_once('\n') else {
            break;
        };
        text = body;
    }
    text
}

/// Removes the `pod "NAME" deleted` with which `kubectl run --rm` ends, not always on a line of its
/// own.
fn strip_pod_deletion(text: &str) -> &str {
    if let Some((output, rest)) = text.rsplit_once("pod \"")
        && rest.trim_end().lines().count() == 1
        && rest.contains("\" deleted")
    {
        return output;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_keeps_its_line_number() {
        for (text, expected) in [
            ("HTTP/1.1 200 OK\r\nserver: x\r\n\r\n[]", "\n\n\n[]"),
            ("HTTP/1.1 200 Tunnel\r\n\r\nHTTP/2 200\n\n[]", "\n\n\n\n[]"),
            ("Defaulted container \"a\"\n[]pod \"b\" deleted\n", "\n[]"),
            ("Unable to use a TTY\nHTTP/2 200\r\n\r\n[]", "\n\n\n[]"),
            ("[a]\n\n[b]\n", "[a]\n\n[b]\n"),
        ] {
            assert_eq!(extract_data(text.into()), expected, "{text:?}");
        }
    }
}
