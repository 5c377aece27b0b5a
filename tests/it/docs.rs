//! README.md and docs/ agree with the command line: the commands that they show, in both shells, and the flags in docs/reference/cli.md.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::common::command::run;
use crate::common::temp_dir;

/// README.md and the pages of docs/.
fn pages() -> Vec<PathBuf> {
    let docs = fs::read_dir("docs").unwrap().map(|entry| entry.unwrap().path());
    docs.chain([PathBuf::from("README.md")]).filter(|path| path.extension().is_some_and(|it| it == "md")).collect()
}

/// What `--help` of a command prints, such as `log search`.
fn help(command: &str) -> String {
    let words: Vec<&str> = command.split_whitespace().chain(["--help"]).collect();
    let output = run(Path::new("."), &words);
    assert_eq!(output.status.code(), Some(0), "{command}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn every_command_in_the_docs_is_understood() {
    let mut found = 0;
    for page in pages() {
        let text = fs::read_to_string(&page).unwrap().replace("\\\n", " ");
        // Every second part is a block of code.
        let lines = text.split("```").skip(1).step_by(2).flat_map(str::lines).map(str::trim_start);
        let commands = lines.filter_map(|line| line.trim_start_matches("$ ").strip_prefix("op-conductor-init "));
        // A build without the gate has none of its flags.
        for command in commands.filter(|command| !command.starts_with("gate ")) {
            let words = command.split_whitespace().take_while(|word| !["#", ">", "|"].contains(word));
            // What is wrong before it is reported instead of the help.
            help(&words.filter(|word| *word != "...").collect::<Vec<_>>().join(" "));
            found += 1;
        }
    }
    assert!(found > 20, "the commands are found: {found}");
}

/// The commands below a command, by the lists in its help.
fn below(help: &str) -> Vec<&str> {
    let lists = help.split("\nOptions:\n").next().unwrap().lines();
    let names = lists.filter_map(|line| line.strip_prefix("  ")?.split_once("  ")).map(|(name, _)| name);
    names.filter(|name| !["", "help"].contains(name) && name.bytes().all(|byte| byte.is_ascii_lowercase())).collect()
}

/// The flags in the help of a command, each with its default.
fn flags(help: &str) -> Vec<(String, Option<String>)> {
    let options = help.split("\nExamples:\n").next().unwrap().split("\n      --").skip(1);
    let flag = |option: &str| {
        let name = format!("--{}", option.split(['[', ' ', '\n']).next().unwrap());
        let text = option.split_whitespace().collect::<Vec<_>>().join(" ");
        let default = text.split_once("[default: ").map(|(_, rest)| rest.split(']').next().unwrap().to_owned());
        (name, default)
    };
    options.map(flag).collect()
}

/// A row of the table in docs/reference/cli.md.
struct Row<'a> {
    commands: Vec<&'a str>,
    flags: Vec<&'a str>,
    default: &'a str,
}

fn row(line: &str) -> Option<Row<'_>> {
    let [commands, flags, default, ..] = line.strip_prefix("| ")?.split(" |").collect::<Vec<_>>()[..] else {
        return None;
    };
    let flags: Vec<&str> = flags.split('`').filter(|word| word.starts_with("--")).collect();
    (!flags.is_empty()).then(|| Row { commands: commands.split(", ").collect(), flags, default })
}

#[test]
fn the_page_of_the_command_line_has_each_flag_with_its_default() {
    let page = fs::read_to_string("docs/reference/cli.md").unwrap();
    let rows: Vec<Row<'_>> = page.split_once("\n## Flags\n").unwrap().1.lines().filter_map(row).collect();
    let (mut commands, mut known) = (vec![String::new()], BTreeSet::new());
    while let Some(command) = commands.pop() {
        let help = help(&command);
        commands.extend(below(&help).iter().map(|name| format!("{command} {name}").trim().to_owned()));
        // Flags of `log search` may be with `log`, or with those of several commands.
        let verb = command.split(' ').next().unwrap();
        for (flag, default) in flags(&help).into_iter().filter(|(flag, _)| flag != "--help") {
            let of = |name| rows.iter().find(|row| row.commands.contains(&name) && row.flags.contains(&flag.as_str()));
            let row = [command.as_str(), verb, "several"].into_iter().find_map(of);
            let cell = row.unwrap_or_else(|| panic!("docs/reference/cli.md has no {flag} of {command}")).default;
            let default = default.unwrap_or_default();
            assert!(
                cell.contains(&default),
                "{command} {flag}: the default is {default:?}, docs/reference/cli.md has {cell:?}"
            );
            known.insert((verb.to_owned(), flag));
        }
    }
    for row in &rows {
        // Not each build has the flags of the gate.
        let is_built = |command: &&&str| **command != "several" && (**command != "gate" || cfg!(feature = "gate"));
        for command in row.commands.iter().filter(is_built) {
            let verb = command.split(' ').next().unwrap();
            for flag in &row.flags {
                assert!(known.contains(&(verb.to_owned(), (*flag).to_owned())), "{command} has no {flag}");
            }
        }
    }
}

/// The blocks of commands of a page, without the indentation that they have in a list.
fn blocks(page: &str) -> String {
    let blocks = page.split("```").skip(1).step_by(2).filter_map(|block| block.strip_prefix("sh\n"));
    blocks
        .flat_map(str::lines)
        .filter(|line| !line.trim().is_empty())
        .map(|line| format!("{}\n", line.trim_start()))
        .collect()
}

/// Types lines at the prompt of a shell in which each program but grep is a stand-in. Returns the calls of these, in any order because
/// of pipes, and the shell's complaints.
fn typed(shell: &[&str], lines: &str) -> (Vec<String>, Vec<String>) {
    // A terminal of its own, no real program, and a line whenever the prompt asks for one.
    const TYPIST: &str = r#"
        zmodload zsh/zpty
        mkdir bin && ln -s $commands[grep] $commands[$1] bin || exit
        PATH=$PWD/bin
        zpty shell "$@"
        zpty -w shell ". ./stand-ins; PS1=RE''ADY PS2=RE''ADY"
        while IFS= read -r line; do
            zpty -r shell out '*READY'
            print -r -- $out
            zpty -w shell "$line"
        done <lines
        zpty -r shell out '*READY'
    "#;
    // A server leads, its newest block is another one each time, and a file has two flags.
    const STAND_INS: &str = r#"
        command_not_found_handle() {
            echo "$(printf '[%s]' "$@")" >>calls
            case "$*" in
            curl*syncStatus*) echo '"unsafe_l2":{"hash":"0xab","number":'"$(grep -c . calls)" ;;
            curl*seq-1*) echo true ;;
            cat*) echo --one --two ;;
            esac
        }
        command_not_found_handler() { command_not_found_handle "$@"; }
    "#;
    let dir = temp_dir();
    let files = [("stand-ins", STAND_INS), ("lines", &format!("{lines}wait\n:\n")), ("op-conductor-init_1.deb", "")];
    files.iter().for_each(|(name, text)| fs::write(dir.path().join(name), text).unwrap());
    for script in lines.split_whitespace().filter(|word| word.ends_with(".sh")) {
        let path = dir.path().join(script);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, "#!/bin/sh\necho \"[$0]\" $# >>calls\n").unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }
    let mut typist = Command::new("zsh");
    typist.args(["-f", "-c", TYPIST, "zsh"]).args(shell).current_dir(dir.path());
    let output = typist.env("TERM", "dumb").env("HOME", dir.path()).output().expect("zsh is installed");
    assert!(output.status.success(), "{output:?}");
    let said = String::from_utf8_lossy(&output.stdout);
    let complaints = said.lines().filter(|line| line.contains(&format!("{}: ", shell[0]))).map(str::to_owned).collect();
    let calls = fs::read_to_string(dir.path().join("calls")).unwrap_or_default();
    let mut calls: Vec<String> = calls.lines().map(str::to_owned).collect();
    calls.sort();
    (calls, complaints)
}

/// How many programs these lines call, or why they aren't the same in both shells.
fn pasted(lines: &str) -> Result<usize, String> {
    let (bash, mut wrong) = typed(&["bash", "--norc", "--noediting", "-i"], lines);
    let (zsh, complaints) = typed(&["zsh", "-f", "-i", "+Z"], lines);
    wrong.extend(complaints);
    wrong.extend(bash.iter().filter(|call| !zsh.contains(call)).map(|call| format!("only in bash: {call}")));
    wrong.extend(zsh.iter().filter(|call| !bash.contains(call)).map(|call| format!("only in zsh: {call}")));
    if wrong.is_empty() { Ok(bash.len()) } else { Err(wrong.join("\n")) }
}

#[test]
#[ignore = "extended: needs zsh"]
fn every_block_of_the_docs_does_the_same_at_the_prompts_of_bash_and_zsh() {
    let others = ["docs/ci", "deploy/kubernetes", "deploy/systemd", "docker"].map(|it| Path::new(it).join("README.md"));
    for page in pages().into_iter().chain(others) {
        let (lines, page) = (blocks(&fs::read_to_string(&page).unwrap()), page.display());
        assert!(!lines.contains(">/") && !lines.contains("> /"), "{page}: this would write outside of the test");
        if !lines.is_empty() {
            let calls = pasted(&lines).unwrap_or_else(|wrong| panic!("{page}:\n{wrong}"));
            assert!(calls > 0, "{page}: its commands were typed");
        }
    }
}

#[test]
#[ignore = "extended: needs zsh"]
fn what_zsh_reads_in_another_way_is_found() {
    assert_eq!(pasted("show '~3' |\nless\n"), Ok(2));
    for line in ["show ~3", "show # a comment", "FLAGS='-a -b'; show $FLAGS", "show *.json"] {
        assert!(pasted(&format!("{line}\n")).is_err(), "{line}");
    }
}

#[test]
fn every_link_between_the_pages_leads_to_a_heading() {
    let anchor = |title: &str| {
        let kept = title.trim_start_matches(['#', ' ']).chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
        kept.collect::<String>().to_lowercase().replace(' ', "-")
    };
    for page in pages() {
        let text = fs::read_to_string(&page).unwrap();
        for link in text.split("](").skip(1).filter_map(|rest| rest.split(')').next()).filter(|it| !it.contains(':')) {
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let path = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            let has_heading = || {
                let text = fs::read_to_string(&path).unwrap();
                text.lines().any(|line| line.starts_with('#') && anchor(line) == heading)
            };
            assert!(path.exists() && (heading.is_empty() || has_heading()), "{}: {link}", page.display());
        }
    }
}
