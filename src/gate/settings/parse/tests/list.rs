use std::process::Command;

use super::*;
use crate::gate::settings::parse::shell::{Syntax, split_commands};

#[test]
fn variable_is_read_from_an_environment_file_or_a_plain_script() {
    for form in [
        "NAME=5s",
        "\u{feff}# comment\r\n  NAME=\"5s\"  \r\n",
        "export NAME='5s' # comment",
        "NAME=1s\nNAME=5s",
        "NAME=5s op-conductor",
        "A=it's&more\nNAME=5s\nB=b # comment",
        "; it's a comment\nKEY=\"first\nNAME=1s\"\nNAME=5s",
        "NAME=5s\nexport NAME",
        "A=Bob's sequencer\nNAME=5s\nB=Eve's node 1 ",
        "A=1 NAME=5s",
        "OP_CONDUCTOR_INIT_ONLY=a\nNAME=5s",
        "#!/bin/sh\nNAME=5s\nexport NAME\nexec op-conductor",
        "#!/bin/sh\nexport NAME=1s\nNAME=5s # comment\nexec op-conductor",
        "#!/bin/sh\nNAME=1s\nNAME=5s exec /bin/op-conductor",
    ] {
        assert_eq!(read(form), "NAME=5s", "{form}");
    }
}

#[test]
fn flags_are_read_from_a_command_line_or_from_lines_of_their_own() {
    for form in [
        "--raft.lease-timeout=5s --paused",
        "-raft.lease-timeout 5s -paused true",
        "op-conductor\n--raft.lease-timeout\n5s\n# comment\n--paused",
        "#!/bin/sh\nexec \"$HOME/op-conductor\" \\\n  --raft.lease-timeout \\\n  '5's --paused\n",
        "op-conductor --raft.lease-timeout=5s --paused>>log 2>&1 &",
        "op-conductor <<END --raft.lease-timeout=5s --paused\nit's --raft.bootstrap\nEND",
    ] {
        assert_eq!(
            read(form),
            "--raft.lease-timeout=5s --paused=true",
            "{form}"
        );
    }
}

#[test]
fn empty_argument_is_a_value() {
    for form in [
        "--rollupboost.ws-url '' --paused",
        "--rollupboost.ws-url\n\"\"\n--paused",
    ] {
        assert_eq!(read(form), "--rollupboost.ws-url= --paused=true", "{form}");
    }
}

#[test]
fn expansion_makes_only_its_own_value_external() {
    for value in [
        "$ID",
        "\"a-${ID:?it's missing}\"",
        "$(hostname -i | awk '{print $1 \")\"}'):50050",
        "$(cat $(ls a || ls b); true)",
        "`hostname | cut -d- -f2`",
        "$((N + 1))",
        "'{{ id }}'",
    ] {
        let text = format!("op-conductor --raft.server.id={value} --paused");
        assert_eq!(read(&text), "--raft.server.id=$ --paused=true", "{value}");
    }
    assert_eq!(read("--a='$B' --c=\\$D"), "--a=$B --c=$D");
}

#[test]
fn value_is_external_unless_op_conductor_certainly_gets_it() {
    for (form, expected) in [
        ("NAME", "NAME=$"),
        ("export NAME", "NAME=$"),
        ("NAME=${SECONDS}s", "NAME=$"),
        ("S=5s\nNAME=$S", "NAME=$"),
        ("#!/bin/sh\nNAME=5s\nop-conductor", "NAME=$"),
        ("NAME=5s\nexec op-conductor", "NAME=$"),
        ("NAME=5s\nop-conductor\n--paused", "NAME=5s --paused=true"),
        ("NAME=1s\nif a; then\n  NAME=5s\nfi", "NAME=$ Script Start"),
        ("test -d a ||\n  export NAME=5s", "NAME=$ Script Start"),
        (
            "case $A in\na) export NAME=5s ;;\nesac",
            "NAME=$ Script Start",
        ),
        ("f() {\n  export NAME=5s\n}", "NAME=$ Script Start"),
        (
            "until a; do b; done\nexport NAME=5s",
            "NAME=5s Script Start",
        ),
        ("#!/bin/sh\nop-conductor\nexport NAME=5s", "Script"),
    ] {
        assert_eq!(read(form), expected, "{form}");
    }
}

#[test]
fn all_other_commands_are_one_omission() {
    for other in [
        ". /etc/other.env",
        "set -a; source other.env",
        "export $(xargs <other.env)",
        "op-node --rpc.port=1 &\nda-server --metrics.enabled",
        "docker run -e NAME op-conductor:v1 --raft.bootstrap",
        "op-conductor-init verify --for v0.9.4",
        "op-conductor --version",
        "GETH_FLAGS=--http --ws",
        "cat <<-'END' >a\n\top-conductor --raft.bootstrap\n\tEND",
    ] {
        let text = format!("{other}\nop-conductor --paused");
        assert_eq!(read(&text), "--paused=true Script", "{other}");
    }
}

#[test]
fn flags_in_a_variable_are_an_omission() {
    for (text, omission) in [
        (
            "ARGS=--raft.bootstrap\nARGS=\"$ARGS --rpc.enable-admin\"\nop-conductor $ARGS --paused",
            r#"Arguments(Some("ARGS"))"#,
        ),
        (
            "args=(\n --raft.bootstrap\n)\nop-conductor --paused \"${args[@]}\"",
            r#"Arguments(Some("args"))"#,
        ),
        ("op-conductor --paused \"$@\"", "Arguments(None)"),
        (
            "op-conductor --paused --$FLAG=1",
            r#"Arguments(Some("FLAG"))"#,
        ),
        (
            "--paused\nFLAGS='--raft.bootstrap'",
            r#"FlagsInVariable("FLAGS")"#,
        ),
        (
            "--paused\nCONDUCTOR_ARGS=--rpc.enable-admin\nNODE_ARGS=--l1=a",
            r#"FlagsInVariable("CONDUCTOR_ARGS")"#,
        ),
        (
            "--paused\nEXTRA=-v --supervisor.rpc=$URL",
            r#"FlagsInVariable("EXTRA")"#,
        ),
    ] {
        assert_eq!(read(text), format!("--paused=true {omission}"), "{text}");
    }
}

#[test]
fn flags_in_a_variable_of_a_yaml_list_are_an_omission() {
    for text in [
        "A: --paused $MORE",
        "- {name: A, value: --rpc.enable-proxy=false}",
    ] {
        assert_eq!(read(text), r#"FlagsInVariable("A")"#, "{text}");
    }
}

#[test]
fn start_whose_flags_are_not_read_is_an_omission_of_its_own() {
    for (commands, expected) in [
        ("exec gosu app op-conductor --paused", "Script Start"),
        (
            "op-conductor -v\nexec ./op-conductor-v1 --paused",
            "Script Start",
        ),
        (
            "if a; then exec op-conductor --a; else exec op-conductor --b; fi",
            "--a=true Start Script",
        ),
        (
            "a && exec op-conductor --a\nexec op-conductor --b",
            "--a=true Start Script",
        ),
    ] {
        assert_eq!(read(&format!("#!/bin/sh\n{commands}")), expected);
    }
}

#[test]
fn script_that_linux_cannot_execute_is_refused() {
    for text in [
        "#!/bin/sh\r\nop-conductor --a\r\n",
        "\u{feff}#!/bin/sh\nop-conductor --a\n",
    ] {
        assert_eq!(refusal(text), FileError::ScriptEncoding);
    }
}

#[test]
fn flag_that_op_conductor_would_not_get_is_refused() {
    let line = 2;
    let name = "--paused".to_owned();
    for (text, error) in [
        (
            "--a \\\n --paused \\ \n --b",
            FileError::PositionalArgument { line },
        ),
        ("\n--a=1 b --c", FileError::PositionalArgument { line }),
        ("\n--a=1 -- --c", FileError::PositionalArgument { line }),
        ("\n'--a 1'", FileError::PositionalArgument { line }),
        (
            "\n--paused false",
            FileError::SeparateSwitchValue {
                line,
                name: name.clone(),
            },
        ),
        (
            "\n--paused\ntrue\n--a",
            FileError::SeparateSwitchValue { line, name },
        ),
        (
            "op-conductor \\\n --a\n --b",
            FileError::DetachedFlag { line: 3 },
        ),
        (
            "op-conductor \\\n # --a \\\n --b",
            FileError::DetachedFlag { line: 3 },
        ),
        (
            "#!/bin/sh\nop-conductor\n--b",
            FileError::DetachedFlag { line: 3 },
        ),
        (
            "\n--node.rpc --paused",
            FileError::MissingValue {
                line,
                name: "--node.rpc".to_owned(),
            },
        ),
    ] {
        assert_eq!(refusal(text), error, "{text}");
    }
}

#[test]
fn malformed_line_is_refused() {
    let line = 2;
    for (text, error) in [
        ("NAME=5s # comment", FileError::CommentAfterValue { line }),
        (
            "NAME=\"5s\"\t# comment",
            FileError::CommentAfterValue { line },
        ),
        ("NAME=5s ", FileError::BlankAfterValue { line }),
        ("NAME 5s", FileError::Syntax { line }),
        ("NAME = 5s", FileError::Syntax { line }),
        ("NAME:5s", FileError::Syntax { line }),
        ("NAME={{ timeout }}", FileError::Syntax { line }),
        ("B=\"it's\nC=3", FileError::Unclosed { line }),
        ("--a=$(b", FileError::Unclosed { line }),
    ] {
        assert_eq!(refusal(&format!("A=1\n{text}")), error, "{text}");
    }
}

#[test]
fn list_for_several_servers_is_refused() {
    for text in [
        "op-conductor --raft.lease-timeout=2s &\nop-conductor --raft.lease-timeout=1s",
        "OP_CONDUCTOR_RAFT_SERVER_ID=a\nOP_CONDUCTOR_RAFT_SERVER_ID=b",
        "--raft.server.id=a\n--raft.server.id b",
    ] {
        assert_eq!(
            refusal(text),
            FileError::SeveralServers { line: 2 },
            "{text}"
        );
    }
}

#[test]
fn variables_of_kubernetes_services_are_not_settings() {
    let mut text = String::new();
    for service in ["OP_CONDUCTOR", "OP_CONDUCTOR_RPC_0", "OP_CONDUCTOR_RPC"] {
        for suffix in [
            "SERVICE_HOST",
            "SERVICE_PORT",
            "SERVICE_PORT_RAFT",
            "PORT",
            "PORT_8547_TCP",
            "PORT_8547_TCP_ADDR",
        ] {
            text += &format!("{service}_{suffix}=a\n");
        }
    }
    assert_eq!(read(&text), "OP_CONDUCTOR_RPC_PORT=a");
}

#[test]
fn lines_without_a_setting_are_listed() {
    let file = parse("# comment\nA=1\n\nop-conductor \\\n --a \\\n 1\nwait").unwrap();
    assert_eq!(file.other_lines, [2, 4, 7]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn words_are_those_of_the_shell(
        arguments in r#"([a=#-]|\\[ a"'$\\\n]|'[a "$\\\n;]*'|"([a '#\n;]|\\[a"$\\\n])*"|[ \t]){0,16}"#
    ) {
        // Outside of a word, `#` begins a comment, which must not end within quotes.
        prop_assume!(!arguments.contains('#') || !arguments.contains('\n'));
        let script = format!("printf '%s\\0' start {arguments}");
        let output = Command::new("sh").args(["-c", &script]).output().unwrap();
        let printed = String::from_utf8(output.stdout).unwrap();

        let commands = split_commands(&script, Syntax::Script).unwrap();
        let words = commands[0].words[2..].iter().map(|word| word.text.as_str());
        prop_assert_eq!(Vec::from_iter(words), Vec::from_iter(printed.split_terminator('\0')));
    }
}
