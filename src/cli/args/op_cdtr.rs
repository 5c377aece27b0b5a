//! What users of op-cdtr type, and what they type here: its verbs are answered, and its variables are reported.

use std::ffi::OsString;

use crate::cli::failure::Failure;

const PREFIX: &str = "OP_CDTR_";
/// Its verbs, why they aren't here, and what to type instead.
const VERBS: [(&[&str], &str, &str); 4] = [
    (
        &["raft", "recover"],
        "a recovery is planned once for all servers, and then applied on each host",
        "run op-conductor-init recover plan DIR... --output plan.json, then op-conductor-init recover apply plan.json --state-dir DIR --only ID",
    ),
    (
        &["raft", "edit"],
        "the unsafe head is set on all servers at once, because editing one server can make the logs diverge",
        "run op-conductor-init recover plan DIR... --execution-rpc URL --output plan.json. For a new cluster, run op-conductor-init generate --execution-rpc URL",
    ),
    (
        &["raft", "search"],
        "`log search` finds log entries",
        "run op-conductor-init log search --state-dir DIR --block NUMBER",
    ),
    (
        &["bootstrap"],
        "`generate` bootstraps a cluster for an unmodified op-conductor",
        "run op-conductor-init generate --execution-rpc URL ..., then start op-conductor with --raft.bootstrap=false",
    ),
];
/// Words after `raft recover` that are meant for `recover` here: op-cdtr's has flags alone.
const OF_RECOVER: [&str; 6] = ["plan", "apply", "collect", "help", "--help", "-h"];

/// The answer to a verb of op-cdtr that is not one here.
pub(crate) fn answer(words: &[OsString]) -> Option<Failure> {
    let words: Vec<&str> = words
        .iter()
        .skip(1)
        .filter_map(|word| word.to_str())
        .collect();
    let (verb, why, instead) = VERBS.iter().find(|(verb, ..)| words.starts_with(verb))?;
    let next = words.get(verb.len());
    let is_ours = verb.ends_with(&["recover"]) && next.is_none_or(|next| OF_RECOVER.contains(next));
    let error = || {
        anyhow::anyhow!(
            "`{}` is an op-cdtr command. In op-conductor-init, {why}",
            verb.join(" ")
        )
    };
    (!is_ours).then(|| Failure::unable(error()).hint(*instead))
}

/// A line for each variable of op-cdtr that is set.
pub(crate) fn warnings(variables: impl IntoIterator<Item = (OsString, OsString)>) -> Vec<String> {
    let set = variables.into_iter().filter(|(_, value)| !value.is_empty());
    let mut names: Vec<String> = set
        .filter_map(|(name, _)| name.into_string().ok())
        .collect();
    names.sort();
    let line = |flag: &str| {
        let here = format!(
            "OP_CONDUCTOR_INIT_<COMMAND>_{flag}, such as OP_CONDUCTOR_INIT_GENERATE_{flag}"
        );
        format!(
            "warning: the environment variable {PREFIX}{flag} belongs to op-cdtr and has no effect. Use {here}"
        )
    };
    names
        .iter()
        .filter_map(|name| name.strip_prefix(PREFIX))
        .map(line)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answered(line: &str) -> Option<String> {
        let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
        answer(&words).map(|failure| failure.to_string())
    }

    #[test]
    fn each_verb_of_op_cdtr_is_answered_with_what_to_type() {
        for (line, instead) in [
            (
                "x raft recover --nodes a:1,b:2 --execution-rpc http://key@h",
                "recover plan DIR",
            ),
            (
                "x raft edit unsafehead --execution-rpc http://key@h",
                "recover plan DIR... --execution-rpc URL",
            ),
            (
                "x raft search --block-number 5",
                "log search --state-dir DIR",
            ),
            ("x bootstrap cluster --a", "generate --execution-rpc URL"),
        ] {
            let answer = answered(line).unwrap();
            assert!(
                answer.contains(instead) && !answer.contains("key"),
                "{answer}"
            );
        }
    }

    #[test]
    fn verbs_of_ours_are_not_answered() {
        for line in [
            "x raft generate",
            "x raft recover plan d",
            "x raft recover --help",
            "x raft info",
            "x recover plan d",
            "x",
        ] {
            assert_eq!(answered(line), None, "{line}");
        }
    }

    #[test]
    fn its_variables_are_reported_with_the_name_here() {
        let variables = [
            ("OP_CDTR_NODES", "a"),
            ("OP_CDTR_EMPTY", ""),
            ("OTHER", "b"),
        ];
        let found = warnings(variables.map(|(name, value)| (name.into(), value.into())));
        assert_eq!(found.len(), 1);
        assert!(
            found[0].contains("OP_CDTR_NODES")
                && found[0].contains("OP_CONDUCTOR_INIT_GENERATE_NODES"),
            "{found:?}"
        );
    }
}
