//! The documentation agrees with the program: its commands parse and work in bash and zsh, and its links resolve.
//!
//! `src/cli/reference.rs` checks the generated part of docs/reference/cli.md.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::common::command::run;
use crate::common::temp_dir;

/// Directories that contain build output or test data instead of documents.
const SKIPPED_DIRECTORIES: [&str; 6] = [
    ".git",
    "target",
    "dist",
    "corpus",
    "mutants.out",
    "mutants.out.old",
];

/// Returns all Markdown files in a directory and its subdirectories.
fn markdown_files(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let entry = entry.unwrap();
        let path = entry.path();
        if entry.file_type().unwrap().is_dir() {
            if !SKIPPED_DIRECTORIES
                .iter()
                .any(|name| entry.file_name() == *name)
            {
                files.extend(markdown_files(&path));
            }
        } else if path.extension().is_some_and(|extension| extension == "md") {
            files.push(path);
        }
    }
    files.sort();
    files
}

/// Returns the documents whose commands users paste. The commands in docs/development build and test the project instead.
fn user_documents() -> Vec<PathBuf> {
    let mut documents = vec![PathBuf::from("README.md")];
    for directory in ["docs", "deploy", "docker"] {
        documents.extend(markdown_files(Path::new(directory)));
    }
    documents.retain(|path| !path.starts_with("docs/development"));
    documents
}

/// Returns the arguments of each invocation of the program in the code blocks of a document.
fn invocations(document: &str) -> Vec<Vec<String>> {
    // The generated reference repeats the help, whose usage lines are not commands.
    let handwritten = document
        .split("<!-- The rest of this file is generated.")
        .next()
        .unwrap();
    let text = handwritten.replace("\\\n", " ");
    let code_lines = text.split("```").skip(1).step_by(2).flat_map(str::lines);

    let mut invocations = Vec::new();
    for line in code_lines {
        let line = line
            .trim_start()
            .trim_start_matches("$ ")
            .trim_start_matches("sudo ");
        let Some(arguments) = line
            .strip_prefix("op-conductor-init ")
            .or(line.strip_prefix("cargo run -- "))
        else {
            continue;
        };
        let arguments = arguments
            .split_whitespace()
            .take_while(|word| !["#", ">", "|", "&&", "||"].contains(word));
        invocations.push(
            arguments
                .filter(|word| *word != "...")
                .map(str::to_owned)
                .collect(),
        );
    }
    invocations
}

#[test]
fn every_command_in_the_docs_is_understood() {
    let mut count = 0;
    let mut failures = Vec::new();
    for path in user_documents() {
        for invocation in invocations(&fs::read_to_string(&path).unwrap()) {
            // A build without the feature does not know the flags of `gate`.
            if !cfg!(feature = "gate")
                && invocation.first().is_some_and(|command| command == "gate")
            {
                continue;
            }
            // The program reports an invalid argument instead of printing the help.
            let arguments: Vec<&str> = invocation
                .iter()
                .map(String::as_str)
                .chain(["--help"])
                .collect();
            let output = run(Path::new("."), &arguments);
            if !output.status.success() {
                let error = String::from_utf8_lossy(&output.stderr);
                failures.push(format!(
                    "{}: {}\n{error}",
                    path.display(),
                    invocation.join(" ")
                ));
            }
            count += 1;
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(count > 20, "only {count} commands were found");
}

/// The blocks of commands of a page, without the indentation that they have in a list.
fn blocks(page: &str) -> String {
    let blocks = page
        .split("```")
        .skip(1)
        .step_by(2)
        .filter_map(|block| block.strip_prefix("sh\n"));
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
    let files = [
        ("stand-ins", STAND_INS),
        ("lines", &format!("{lines}wait\n:\n")),
        ("op-conductor-init_1.deb", ""),
    ];
    files
        .iter()
        .for_each(|(name, text)| fs::write(dir.path().join(name), text).unwrap());
    for script in lines
        .split_whitespace()
        .filter(|word| word.ends_with(".sh"))
    {
        let path = dir.path().join(script);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, "#!/bin/sh\necho \"[$0]\" $# >>calls\n").unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }
    let mut typist = Command::new("zsh");
    typist
        .args(["-f", "-c", TYPIST, "zsh"])
        .args(shell)
        .current_dir(dir.path());
    let output = typist
        .env("TERM", "dumb")
        .env("HOME", dir.path())
        .output()
        .expect("zsh is installed");
    assert!(output.status.success(), "{output:?}");
    let said = String::from_utf8_lossy(&output.stdout);
    let complaints = said
        .lines()
        .filter(|line| line.contains(&format!("{}: ", shell[0])))
        .map(str::to_owned)
        .collect();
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
    wrong.extend(
        bash.iter()
            .filter(|call| !zsh.contains(call))
            .map(|call| format!("only in bash: {call}")),
    );
    wrong.extend(
        zsh.iter()
            .filter(|call| !bash.contains(call))
            .map(|call| format!("only in zsh: {call}")),
    );
    if wrong.is_empty() {
        Ok(bash.len())
    } else {
        Err(wrong.join("\n"))
    }
}

#[test]
#[ignore = "extended: needs zsh"]
fn every_block_of_the_docs_does_the_same_at_the_prompts_of_bash_and_zsh() {
    for page in user_documents() {
        let (lines, page) = (blocks(&fs::read_to_string(&page).unwrap()), page.display());
        assert!(
            !lines.contains(">/") && !lines.contains("> /"),
            "{page}: this would write outside of the test"
        );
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
    for line in [
        "show ~3",
        "show # a comment",
        "FLAGS='-a -b'; show $FLAGS",
        "show *.json",
    ] {
        assert!(pasted(&format!("{line}\n")).is_err(), "{line}");
    }
}

/// Returns the lines of a document that are outside of fenced code blocks.
fn prose_lines(document: &str) -> Vec<&str> {
    let mut lines = Vec::new();
    let mut is_code = false;
    for line in document.lines() {
        if line.trim_start().starts_with("```") {
            is_code = !is_code;
        } else if !is_code {
            lines.push(line);
        }
    }
    lines
}

/// Returns the anchor that GitHub gives to a heading.
fn anchor(heading: &str) -> String {
    let title = heading.trim_start_matches(['#', ' ']).to_lowercase();
    let kept = title
        .chars()
        .filter(|character| character.is_alphanumeric() || " -_".contains(*character));
    kept.collect::<String>().replace(' ', "-")
}

/// Returns the relative links of a document whose file or heading does not exist.
fn broken_links(path: &Path) -> Vec<String> {
    let prose = prose_lines(&fs::read_to_string(path).unwrap()).join("\n");
    let links = prose
        .split("](")
        .skip(1)
        .filter_map(|rest| rest.split(')').next());
    links
        .filter(|link| !link.contains(':') && !link_resolves(path, link))
        .map(str::to_owned)
        .collect()
}

fn link_resolves(source: &Path, link: &str) -> bool {
    let (file, fragment) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() {
        source.to_owned()
    } else {
        source.with_file_name(file)
    };
    if fragment.is_empty() {
        return target.exists();
    }
    let Ok(document) = fs::read_to_string(target) else {
        return false;
    };
    prose_lines(&document)
        .iter()
        .any(|line| line.starts_with('#') && anchor(line) == fragment)
}

#[test]
fn every_link_between_the_pages_leads_to_a_heading() {
    let documents = markdown_files(Path::new("."));
    assert!(
        documents.contains(&PathBuf::from("./docs/reference/cli.md")),
        "{documents:?}"
    );

    let mut failures = Vec::new();
    for path in documents {
        for link in broken_links(&path) {
            failures.push(format!("{}: {link}", path.display()));
        }
    }
    assert!(
        failures.is_empty(),
        "broken links:\n{}",
        failures.join("\n")
    );
}

#[test]
fn links_to_missing_files_and_headings_are_found() {
    let directory = temp_dir();
    let path = directory.path().join("a.md");
    let links = "[1](a.md#the-title) [2](b.md) [3](#comment) [4](https://example.org)";
    fs::write(
        &path,
        format!("# The title\n```sh\n# comment\n```\n{links}\n"),
    )
    .unwrap();
    assert_eq!(broken_links(&path), ["b.md", "#comment"]);
}
