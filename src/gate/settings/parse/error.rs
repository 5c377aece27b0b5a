//! The reasons why a settings file cannot be read.

/// A settings file cannot be read. Messages omit the file's values, which may be secrets.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FileError {
    #[error(
        "the file is a systemd unit, which does not show all that op-conductor gets. If the unit \
         passes no flags and sets no variables itself, pass its environment file"
    )]
    Unit,
    #[error(
        "expected a list of flags and variables, rendered Kubernetes objects or a Compose file. For \
         the values of a Helm chart, pass the output of `helm template`"
    )]
    UnknownForm,
    #[error(
        "line {line}, column {column}: invalid YAML. If the file is a template, pass the rendered \
         result, such as the output of `helm template`"
    )]
    Yaml { line: u64, column: u64 },
    #[error("line {line}, column {column}: the YAML has too many values, aliases or levels")]
    YamlLimit { line: u64, column: u64 },
    #[error("line {line}: Kubernetes or Compose expects another kind of value here")]
    WrongType { line: usize },
    #[error("line {line}: the file has too many words, settings or references")]
    TooLong { line: usize },
    #[error("line {line}: a quote or a parenthesis is not closed")]
    Unclosed { line: usize },
    #[error("line {line}: expected NAME=value, with quotes around a value that has spaces")]
    Syntax { line: usize },
    #[error(
        "line {line}: systemd and Docker keep a comment after a value as part of that value; move \
         the comment to a line of its own"
    )]
    CommentAfterValue { line: usize },
    #[error(
        "line {line}: Docker keeps the blanks after a value as part of that value; remove them"
    )]
    BlankAfterValue { line: usize },
    #[error(
        "the script has Windows line ends, a byte order mark or the encoding UTF-16, so Linux \
         cannot execute it as it is written. Convert it, for example with dos2unix"
    )]
    ScriptEncoding,
    #[error(
        "line {line}: op-conductor does not get this flag, because the shell runs only the first \
         word after -c. Put the whole command into that word"
    )]
    FlagAfterScript { line: usize },
    #[error(
        "line {line}: the container cannot start, because this flag takes the place of its \
         program. Put op-conductor before the flag"
    )]
    FlagAsProgram { line: usize },
    #[error(
        "line {line}: the container cannot start, because the ConfigMap or Secret in the file \
         lacks this key. Correct the key, or make the reference optional"
    )]
    MissingKey { line: usize },
    #[error("line {line}: a list describes one op-conductor, and a second one begins here")]
    SeveralServers { line: usize },
    #[error(
        "line {line}: op-conductor does not get this flag, because its command has ended in an \
         earlier line that lacks a final backslash"
    )]
    DetachedFlag { line: usize },
    #[error(
        "line {line}: op-conductor ignores all flags after an argument that is neither a flag nor \
         a value. Look for a space after a backslash, a flag and its value in one item of a list, \
         or a comment or a backslash in a command of Compose"
    )]
    PositionalArgument { line: usize },
    #[error(
        "line {line}: op-conductor ignores the separate value of {name}, and all flags after it; \
         write {name}=true or {name}=false"
    )]
    SeparateSwitchValue { line: usize, name: String },
    #[error("line {line}: {name} has no value")]
    MissingValue { line: usize, name: String },
    #[error(
        "line {line}: op-conductor cannot parse the value of {name}; its --help shows the type"
    )]
    InvalidValue { line: usize, name: String },
    #[error(
        "line {line}: Kubernetes sets {name} to the URL of a Service with that name, and \
         op-conductor exits on it. Set `enableServiceLinks: false` in the pod, or rename the Service"
    )]
    ServiceLink { line: usize, name: String },
    #[error("line {line}: op-conductor exits if {name} is empty")]
    EmptyValue { line: usize, name: String },
    #[error("line {line}: op-conductor exits if {name} is greater than 65535")]
    PortRange { line: usize, name: String },
    #[error(
        "line {line}: op-conductor exits, because --{first} and --{second} are both {port}. Give \
         each a port of its own"
    )]
    PortConflict {
        line: usize,
        first: &'static str,
        second: &'static str,
        port: u64,
    },
    #[error(
        "the file has no container; add the workload or the service that runs op-conductor. If that \
         service has a profile, `docker compose config` needs --profile"
    )]
    NoContainer,
    #[error(
        "none of the file's {count} containers has an image or a program whose name is exactly \
         op-conductor; name its program in `command` (Kubernetes) or `entrypoint` (Compose). For a \
         Compose file with variables, pass the output of `docker compose config`. \
         If op-conductor's service has a profile, that command needs --profile"
    )]
    NoConductor { count: usize },
}
