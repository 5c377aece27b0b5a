//! Splits text into commands and words as a shell does, and expands nothing. (POSIX Shell Command
//! Language, 2.2 to 2.7)
//!
//! Each `$NAME`, `${...}`, `$(...)` and array becomes a placeholder. Redirections and
//! here-documents are dropped. Within `$(...)`, the parentheses must be balanced, which those of a
//! `case` may not be.

use super::error::FileError;
use super::{
    Word, is_conductor_program, is_conductor_variable, is_identifier, is_identifier_char,
    placeholder,
};

/// The maximum number of words in a text.
const MAX_WORD_COUNT: usize = 20_000;

/// The reserved words that begin a part of a script which may not run, and those that end it.
const OPENING_KEYWORDS: [&str; 4] = ["if", "case", "do", "{"];
const CLOSING_KEYWORDS: [&str; 4] = ["fi", "esac", "done", "}"];
/// The other reserved words that a command can follow.
const INNER_KEYWORDS: [&str; 6] = ["then", "elif", "else", "while", "until", "!"];

/// The kind of text to split.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Syntax {
    /// A shell runs the text.
    Script,
    /// The text may also be an environment file of systemd or Docker, or one argument per line.
    List,
}

/// A simple command, or a reserved word.
#[derive(Debug, Default)]
pub(super) struct Command {
    /// The words, of which there is at least one.
    pub words: Vec<Word>,
    /// Whether the command follows `&&`, `||` or `|`, or is part of a compound command.
    pub is_conditional: bool,
    /// Whether a backslash continues the command in another line.
    pub is_continued: bool,
    pub has_comment: bool,
}

/// Returns the commands of `text`.
pub(super) fn split_commands(text: &str, syntax: Syntax) -> Result<Vec<Command>, FileError> {
    let mut lexer = Lexer {
        rest: text,
        line: 1,
        commands: Vec::new(),
        current: Command::default(),
        word_count: 0,
        keyword_depth: 0,
        parenthesis_depth: 0,
        follows_operator: false,
        here_documents: Vec::new(),
    };
    let mut is_line_start = true;
    while !lexer.rest.is_empty() {
        if is_line_start && syntax == Syntax::List {
            lexer.read_line_of_environment_file()?;
        }
        is_line_start = lexer.rest.starts_with('\n');
        lexer.read_token()?;
    }
    lexer.end_command();
    Ok(lexer.commands)
}

/// Returns the name and the value of `NAME=value`.
pub(super) fn split_assignment(word: &str) -> Option<(&str, &str)> {
    word.split_once('=').filter(|(name, _)| is_identifier(name))
}

/// Returns whether the line `name=value` may have more than one variable's value. The value of
/// another program's variable may have spaces, unless a setting or a command follows one of them.
fn may_be_several_words(name: &str, value: &str) -> bool {
    let Some((_, rest)) = value.split_once(char::is_whitespace) else {
        return false;
    };
    let mut words = rest.split_whitespace();
    is_conductor_variable(name)
        || value.contains([';', '&', '|'])
        || words.any(|word| is_conductor_program(word) || is_conductor_variable(word))
}

struct Lexer<'a> {
    rest: &'a str,
    line: usize,
    commands: Vec<Command>,
    current: Command,
    word_count: usize,
    keyword_depth: usize,
    parenthesis_depth: usize,
    /// Whether `&&`, `||` or `|` precedes the current command.
    follows_operator: bool,
    /// The delimiters of the here-documents that begin in the next line.
    here_documents: Vec<String>,
}

impl<'a> Lexer<'a> {
    fn next_char(&mut self) -> Option<char> {
        let c = self.rest.chars().next()?;
        self.rest = &self.rest[c.len_utf8()..];
        self.line += usize::from(c == '\n');
        Some(c)
    }

    /// Skips `prefix`, and returns whether the text begins with it.
    fn skip(&mut self, prefix: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(prefix) else {
            return false;
        };
        self.rest = rest;
        self.line += prefix.matches('\n').count();
        true
    }

    /// Returns the rest of the line, and stops before its line break.
    fn take_line(&mut self) -> &'a str {
        let len = self.rest.find('\n').unwrap_or(self.rest.len());
        let (line, rest) = self.rest.split_at(len);
        self.rest = rest;
        line
    }

    /// Reads a line that only an environment file can have: a comment that begins with a semicolon,
    /// or an unquoted value with any characters, as in `PASSWORD=it's&more`.
    fn read_line_of_environment_file(&mut self) -> Result<(), FileError> {
        let whole_line = self.rest.split('\n').next().unwrap_or_default();
        let line = whole_line.trim();
        if line.starts_with(';') {
            self.take_line();
        } else if let Some((name, value)) = split_assignment(line)
            && !value.starts_with(['"', '\'', '`', '$', '('])
            && !value.ends_with('\\')
            && !may_be_several_words(name, value)
        {
            if is_conductor_variable(name) && whole_line.ends_with([' ', '\t']) {
                return Err(FileError::BlankAfterValue { line: self.line });
            }
            self.take_line();
            let value = value.replace(['$', '`'], &placeholder::new(""));
            self.add_word(Word::new(format!("{name}={value}"), self.line))?;
        }
        Ok(())
    }

    /// Reads one word, operator, comment or blank.
    fn read_token(&mut self) -> Result<(), FileError> {
        if self.skip("\\\n") {
            self.current.is_continued = true;
        } else if self.skip("\n") {
            self.end_command();
            self.skip_here_documents();
        } else if self.skip("#") {
            self.take_line();
            self.current.has_comment = !self.current.words.is_empty();
        } else if self.skip("&&") || self.skip("||") || self.skip("|") {
            self.end_command();
            self.follows_operator = true;
        } else if self.starts_with_redirection() {
            self.skip_redirection()?;
        } else if self.skip(";") || self.skip("&") {
            self.end_command();
        } else if self.skip("(") {
            self.end_command();
            self.parenthesis_depth += 1;
        } else if self.skip(")") {
            self.end_command();
            // The pattern of a `case` has no opening parenthesis.
            self.parenthesis_depth = self.parenthesis_depth.saturating_sub(1);
        } else if !self.rest.is_empty() && !self.skip(" ") && !self.skip("\t") {
            let word = self.read_word()?;
            self.add_word(word)?;
        }
        Ok(())
    }

    fn add_word(&mut self, word: Word) -> Result<(), FileError> {
        self.word_count += 1;
        if self.word_count > MAX_WORD_COUNT {
            return Err(FileError::TooLong { line: word.line });
        }
        let text = word.text.as_str();
        let mut is_keyword = self.current.words.is_empty();
        if is_keyword && OPENING_KEYWORDS.contains(&text) {
            self.keyword_depth += 1;
        } else if is_keyword && CLOSING_KEYWORDS.contains(&text) {
            self.keyword_depth = self.keyword_depth.saturating_sub(1);
        } else {
            is_keyword &= INNER_KEYWORDS.contains(&text);
        }
        self.current.words.push(word);
        if is_keyword {
            self.end_command();
        }
        Ok(())
    }

    fn end_command(&mut self) {
        let mut command = std::mem::take(&mut self.current);
        if command.words.is_empty() {
            return;
        }
        command.is_conditional =
            self.follows_operator || self.keyword_depth > 0 || self.parenthesis_depth > 0;
        self.follows_operator = false;
        self.commands.push(command);
    }

    fn starts_with_redirection(&self) -> bool {
        let after_descriptor = self.rest.trim_start_matches(|c: char| c.is_ascii_digit());
        after_descriptor.starts_with(['<', '>']) || self.rest.starts_with("&>")
    }

    fn skip_redirection(&mut self) -> Result<(), FileError> {
        self.rest = self.rest.trim_start_matches(|c: char| c.is_ascii_digit());
        let is_here_document = !self.skip("<<<") && (self.skip("<<-") || self.skip("<<"));
        self.rest = self.rest.trim_start_matches(['<', '>', '&']);
        self.rest = self.rest.trim_start_matches([' ', '\t']);
        let target = self.read_word()?;
        if is_here_document {
            self.here_documents.push(target.text);
        }
        Ok(())
    }

    fn skip_here_documents(&mut self) {
        for delimiter in std::mem::take(&mut self.here_documents) {
            while self.take_line().trim_start_matches('\t') != delimiter && self.skip("\n") {}
            self.skip("\n");
        }
    }

    /// Reads a word, and removes its quotes.
    fn read_word(&mut self) -> Result<Word, FileError> {
        let mut word = Word::new("", self.line);
        loop {
            if word.text.ends_with('=') && self.skip("(") {
                self.skip_nested('(', ')')?;
                word.text += &placeholder::new("");
            }
            if self
                .rest
                .starts_with([' ', '\t', '\n', ';', '&', '|', '(', ')', '<', '>'])
            {
                return Ok(word);
            }
            if self.skip("\\\n") {
                self.current.is_continued = true;
                continue;
            }
            match self.next_char() {
                None => return Ok(word),
                Some('\\') => word.text.extend(self.next_char()),
                Some(quote @ ('\'' | '"')) => self.read_quoted(quote, &mut word.text)?,
                Some(sign @ ('$' | '`')) => word.text += &self.read_expansion(sign)?,
                Some(c) => word.text.push(c),
            }
        }
    }

    /// Appends the characters up to the closing `quote` to `text`.
    fn read_quoted(&mut self, quote: char, text: &mut String) -> Result<(), FileError> {
        let line = self.line;
        loop {
            match self.next_char().ok_or(FileError::Unclosed { line })? {
                c if c == quote => return Ok(()),
                c if quote == '\'' => text.push(c),
                '\\' if self.skip("\n") => {}
                '\\' if self.rest.starts_with(['$', '`', '"', '\\']) => {
                    text.extend(self.next_char());
                }
                sign @ ('$' | '`') => *text += &self.read_expansion(sign)?,
                c => text.push(c),
            }
        }
    }

    /// Reads what follows a dollar sign or a backquote, and returns its placeholder.
    fn read_expansion(&mut self, sign: char) -> Result<String, FileError> {
        if sign == '`' {
            self.skip_nested('`', '`')?;
            return Ok(placeholder::new(""));
        }
        if self.skip("(") {
            self.skip_nested('(', ')')?;
            return Ok(placeholder::new(""));
        }
        let is_braced = self.skip("{");
        let after_name = self.rest.trim_start_matches(is_identifier_char);
        let name = &self.rest[..self.rest.len() - after_name.len()];
        self.rest = after_name;
        if is_braced {
            self.skip_nested('{', '}')?;
        }
        Ok(placeholder::new(name))
    }

    /// Skips the text up to the `closing` character that matches an `opening` one.
    fn skip_nested(&mut self, opening: char, closing: char) -> Result<(), FileError> {
        let line = self.line;
        let mut depth = 1_usize;
        let mut quote = None;
        while depth > 0 {
            match self.next_char().ok_or(FileError::Unclosed { line })? {
                c if quote == Some(c) => quote = None,
                '\\' if quote != Some('\'') => _ = self.next_char(),
                _ if quote.is_some() => {}
                // The message of `${NAME:?it's missing}` may have an apostrophe.
                c @ ('\'' | '"') if opening == '(' => quote = Some(c),
                c if c == closing => depth -= 1,
                c if c == opening => depth += 1,
                _ => {}
            }
        }
        Ok(())
    }
}
