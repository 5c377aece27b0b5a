//! What earlier releases stored opens, and commands that were written for them do what they did: tests/released/README.md.

use std::io::Cursor;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime};
use std::{env, fs, mem, thread};

use serde_json::{Deserializer, Value};

use crate::client::client_with;
use crate::common::state::{Tree, tree};
use crate::common::temp_dir;
use crate::handover::World;

#[path = "../released/conductor.rs"]
mod conductor;
#[rustfmt::skip]
#[path = "../released/library/mod.rs"]
#[allow(deprecated, unreachable_pub, reason = "they are as their users wrote them")]
mod library;

#[test]
fn programs_for_the_library_of_each_release_compile_and_run() {
    for (path, main) in library::PROGRAMS {
        main().unwrap_or_else(|error| panic!("{path}: {error}"));
    }
    let library = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/library");
    let files = tree(&library)
        .into_keys()
        .filter(|path| path.contains('/') && path.ends_with(".rs"));
    let known = library::PROGRAMS.map(|(path, _)| path);
    assert_eq!(
        files
            .filter(|path| !known.contains(&path.as_str()))
            .collect::<Vec<_>>(),
        [""; 0],
        "not in mod.rs"
    );
}

#[test]
fn what_was_made_for_each_release_works() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    let files = tree(&directory).into_keys();
    let versions: Vec<String> = files
        .filter_map(|name| Some(name.strip_suffix(".commands")?.to_owned()))
        .collect();
    assert!(versions.len() >= 2, "{versions:?}");
    let broken: Vec<String> = thread::scope(|scope| {
        let played: Vec<_> = versions
            .iter()
            .map(|version| scope.spawn(|| play(version)))
            .collect();
        played
            .into_iter()
            .flat_map(|played| played.join().unwrap())
            .collect()
    });
    assert!(
        broken.is_empty(),
        "{} promises are broken:\n{}",
        broken.len(),
        broken.join("\n")
    );
}

/// The fixtures cannot run `gate`, because it needs Docker. This test checks at least that its arguments are still parsed.
#[cfg(feature = "gate")]
#[test]
fn gate_accepts_the_flags_added_in_0_4_0() {
    let dir = temp_dir();
    let released = "gate --sample --rollup-config rollup.json --conductor-settings settings.env --target latest --help";
    let output = parse_command(TODAY, dir.path(), released).output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{output:?}");

    let output = parse_command(TODAY, dir.path(), "gate --no-such-flag --help")
        .output()
        .unwrap();
    assert_eq!(
        output.status.code(),
        Some(2),
        "`--help` must not hide an unknown flag"
    );
}

const TODAY: &str = env!("CARGO_BIN_EXE_op-conductor-init");
/// Keys whose values programs compare with words.
const WORDS: [&str; 9] = [
    "change", "election", "kind", "outcome", "role", "severity", "suffrage", "type", "verdict",
];

/// What a line of commands did.
#[derive(PartialEq)]
struct Done {
    status: i32,
    stdout: String,
    /// What is new or has changed, and with a `-` before its name what is gone.
    files: Tree,
}

/// Plays a release's commands; returns what they don't do any more.
fn play(version: &str) -> Vec<String> {
    let path = format!("{}/tests/released/{version}", env!("CARGO_MANIFEST_DIR"));
    let stored = zstd::decode_all(fs::File::open(format!("{path}.tar.zst")).unwrap()).unwrap();
    let commands = format!("{path}.commands");
    // As make.py sets it.
    let new = env::var("RELEASED").unwrap_or_default();
    if let Some(program) = new.strip_prefix(&format!("{version}=")) {
        record(&commands, &stored, program);
    }
    let text = fs::read_to_string(commands).unwrap();
    let lines: Vec<&str> = text
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .collect();
    let groups = lines.chunk_by(|_, next| next.starts_with('='));
    groups
        .flat_map(|lines| judge(&stored, lines))
        .map(|broken| format!("{version}: {broken}"))
        .collect()
}

/// The first line says what must hold; the others must do the same as that.
fn judge(stored: &[u8], lines: &[&str]) -> Vec<String> {
    let (status, line) = lines[0].split_once(' ').unwrap();
    let (line, promised) = line.split_once(" -> ").unwrap_or((line, ""));
    let (files, answer) = promised.split_at(promised.find(['{', '[']).unwrap_or(promised.len()));
    let (done, said) = run(TODAY, stored, line);
    let mut broken = Vec::new();
    if done.status.to_string() != status {
        broken.push(format!(
            "{line}: exit status {}, was {status}: {said}",
            done.status
        ));
    } else if files.trim().is_empty() && !done.files.is_empty() {
        broken.push(format!(
            "{line}: changes files, and did not: {:?}",
            done.files.keys()
        ));
    } else {
        let lost: Vec<&str> = files
            .split_whitespace()
            .filter(|file| !done.files.contains_key(*file))
            .collect();
        broken.extend(
            (!lost.is_empty()).then(|| format!("{line}: doesn't change {}", lost.join(" "))),
        );
        let mut keys = missing(&answers(answer), &answers(&done.stdout));
        keys.dedup();
        broken.extend(
            keys.iter()
                .map(|key| format!("{line}: {}", key.trim_start_matches("[]"))),
        );
    }
    for other in lines[1..].iter().filter_map(|line| line.strip_prefix("= ")) {
        let (also, said) = run(TODAY, stored, other);
        if also != done {
            broken.push(format!(
                "{other}: doesn't do what the line above does: {said}"
            ));
        }
    }
    broken
}

/// Runs a line as a shell would, among the stored things that it names; also what was said on standard error.
fn run(program: &str, stored: &[u8], line: &str) -> (Done, String) {
    let dir = temp_dir();
    unpack(stored, dir.path(), line);
    let before = tree(dir.path());
    let servers = Servers::named_in(line);
    let line = servers
        .urls
        .iter()
        .fold(line.to_owned(), |line, (name, url)| line.replace(name, url));
    let (mut status, mut stdout, mut said) = (0, String::new(), String::new());
    for command in line.split(" && ") {
        if status != 0 {
            break;
        }
        let output = parse_command(program, dir.path(), command)
            .output()
            .unwrap();
        let text = |bytes: &[u8]| {
            let text = String::from_utf8_lossy(bytes).replace(dir.path().to_str().unwrap(), "");
            servers
                .urls
                .iter()
                .fold(text, |text, (name, url)| text.replace(url, name))
        };
        (status, stdout, said) = (
            output.status.code().unwrap(),
            timeless(&text(&output.stdout)),
            text(&output.stderr),
        );
    }
    let after = tree(dir.path());
    let is_there = |path: &str| path.is_empty() || after.contains_key(path);
    let above =
        |path: &str| path[..path[..path.len() - 1].rfind('/').map_or(0, |end| end + 1)].to_owned();
    let gone = before
        .keys()
        .filter(|path| !is_there(path) && is_there(&above(path)));
    let gone = gone.map(|path| (format!("-{path}"), Vec::new()));
    let changed = after
        .iter()
        .filter(|(path, bytes)| before.get(*path) != Some(bytes))
        .map(|(path, bytes)| {
            let name = timeless(path);
            // What has the time in its name has it inside, too.
            let bytes = if name == *path {
                bytes.clone()
            } else {
                Vec::new()
            };
            (name, bytes)
        });
    (
        Done {
            status,
            stdout,
            files: changed.chain(gone).collect(),
        },
        said.lines().next().unwrap_or_default().to_owned(),
    )
}

/// Builds the process for one command of a line: `[NAME=VALUE]... ARGUMENT... [< FILE]`.
fn parse_command(program: &str, dir: &Path, text: &str) -> Command {
    let (text, stdin) = match text.split_once(" < ") {
        Some((text, file)) => (text, Stdio::from(fs::File::open(dir.join(file)).unwrap())),
        None => (text, Stdio::null()),
    };
    let words: Vec<&str> = text.split_whitespace().collect();
    let variables: Vec<(&str, &str)> = words
        .iter()
        .map_while(|word| word.split_once('='))
        .collect();
    let arguments = words[variables.len()..]
        .iter()
        .map(|word| expand_wildcard(dir, word));
    let mut command = Command::new(program);
    command
        .current_dir(dir)
        .env_clear()
        .args(arguments)
        .envs(variables)
        .stdin(stdin);
    command
}

/// Expands a trailing `*` to the last matching name, which for `.replaced-*` is the newest directory.
fn expand_wildcard(dir: &Path, word: &str) -> String {
    let Some((parent, prefix)) = word
        .strip_suffix('*')
        .and_then(|pattern| pattern.rsplit_once('/'))
    else {
        return word.to_owned();
    };
    let names = fs::read_dir(dir.join(parent))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let name = names
        .filter(|name| name.starts_with(prefix))
        .max()
        .unwrap_or_else(|| panic!("nothing matches {word}"));
    format!("{parent}/{name}")
}

/// What answers on loopback for the names that a line has in braces.
struct Servers {
    urls: Vec<(&'static str, String)>,
    /// They answer as long as it lives.
    _world: Option<World>,
}

impl Servers {
    fn named_in(line: &str) -> Servers {
        let mut urls = Vec::new();
        if line.contains("{client}") {
            let block = include_str!("../vectors/payload/v3.block.json");
            urls.push((
                "{client}",
                client_with(vec![serde_json::from_str(block).unwrap()]),
            ));
        }
        for (name, chain) in [
            ("{producing}", conductor::Chain::Producing),
            ("{halted}", conductor::Chain::Halted),
        ] {
            if line.contains(name) {
                urls.push((name, conductor::start(chain)));
            }
        }
        let names = ["{sequencer}", "{op-node}", "{op-conductor}", "{follower}"];
        let world = names
            .iter()
            .any(|name| line.contains(name))
            .then(World::new);
        urls.extend(
            world
                .iter()
                .flat_map(|world| names.into_iter().zip(world.urls.clone())),
        );
        Servers {
            urls,
            _world: world,
        }
    }
}

/// Puts a zero for each number in words that have a time.
fn timeless(text: &str) -> String {
    let replace = |word: &str| {
        if word.bytes().filter(u8::is_ascii_digit).count() < 14 {
            return word.to_owned();
        }
        let mut short = word.replace(|c: char| c.is_ascii_digit(), "0");
        while short.contains("00") {
            short = short.replace("00", "0");
        }
        short
    };
    text.split_inclusive([' ', '/', '"', '\n'])
        .map(replace)
        .collect()
}

/// Unpacks the directories that `line` names. Journals know files by their inodes, and these have others now.
fn unpack(stored: &[u8], place: &Path, line: &str) {
    let mut replaced_dirs = Vec::new();
    for entry in tar::Archive::new(Cursor::new(stored))
        .entries_with_seek()
        .unwrap()
    {
        let mut entry = entry.unwrap();
        let path = entry.path().unwrap().into_owned();
        if line.contains(path.iter().next().unwrap().to_str().unwrap()) {
            entry.unpack_in(place).unwrap();
            if path
                .file_name()
                .unwrap()
                .to_str()
                .unwrap()
                .starts_with(".replaced-")
            {
                replaced_dirs.push((place.join(&path), entry.header().mtime().unwrap()));
            }
        }
    }
    // Unpacking a file updates the modification time of its directory, and undo compares that time with those of the databases.
    for (path, seconds) in replaced_dirs {
        fs::File::open(path)
            .unwrap()
            .set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds))
            .unwrap();
    }
    for line in fs::read_to_string(place.join("interrupted/inodes"))
        .unwrap_or_default()
        .lines()
    {
        let [journal, number, path] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let inode = place
            .join(path)
            .symlink_metadata()
            .unwrap()
            .ino()
            .to_string();
        let text = fs::read_to_string(place.join(journal)).unwrap();
        fs::write(place.join(journal), text.replace(number, &inode)).unwrap();
    }
}

/// The objects of an answer: one, or one a line.
fn answers(text: &str) -> Value {
    let is_json = text.starts_with(['{', '[']);
    Deserializer::from_str(text)
        .into_iter::<Value>()
        .take_while(|_| is_json)
        .map(Result::unwrap)
        .collect()
}

/// What a program that reads `was` does not find in `is`.
fn missing(was: &Value, is: &Value) -> Vec<String> {
    match (was, is) {
        (Value::Object(was), Value::Object(is)) => {
            let in_key = |(key, was): (&String, &Value)| match is.get(key) {
                Some(is) => missing(was, is)
                    .into_iter()
                    .map(|inner| format!(".{key}{inner}"))
                    .collect(),
                None => vec![format!(".{key} is gone")],
            };
            was.iter().flat_map(in_key).collect()
        }
        // One that is like it is enough.
        (Value::Array(was), Value::Array(is)) => {
            let nearest = |was| is.iter().map(|is| missing(was, is)).min_by_key(Vec::len);
            let each = was
                .iter()
                .flat_map(|was| nearest(was).unwrap_or_else(|| vec![" is empty".to_owned()]));
            each.map(|inner| format!("[]{inner}")).collect()
        }
        (Value::String(was), Value::String(is)) if !was.is_empty() && was != is => {
            vec![format!(" was {was}, is {is}")]
        }
        _ if was.is_null() || mem::discriminant(was) == mem::discriminant(is) => Vec::new(),
        _ => vec![format!(
            " was {:.40}, is {:.40}",
            was.to_string(),
            form(is).to_string()
        )],
    }
}

/// Keys and types, and the words that programs compare.
fn form(value: &Value) -> Value {
    match value {
        Value::Null => Value::Null,
        Value::Bool(_) => false.into(),
        Value::Number(_) => 0.into(),
        Value::String(_) => "".into(),
        Value::Object(fields) => {
            let field = |(key, value): (&String, &Value)| {
                let is_word = value.is_string() && WORDS.contains(&key.as_str());
                (
                    key.clone(),
                    if is_word { value.clone() } else { form(value) },
                )
            };
            fields.iter().map(field).collect()
        }
        Value::Array(values) => {
            let mut forms: Vec<Value> = values.iter().map(form).collect();
            forms.sort_by_key(ToString::to_string);
            forms.dedup();
            forms.into()
        }
    }
}

/// What is gone is, and each new file; of what begins with a dot only the directory.
fn is_promised(path: &str) -> bool {
    let hidden = path.split_once("/.").map(|(_, hidden)| hidden);
    path.starts_with('-')
        || hidden.map_or(!path.ends_with('/'), |hidden| {
            hidden.find('/') == Some(hidden.len() - 1)
        })
}

/// Has `program` say what must hold for each line.
fn record(commands: &str, stored: &[u8], program: &str) {
    let line = |line: &str| match line.split_once(' ') {
        Some((status, line)) if !["#", "="].contains(&status) => {
            let line = line.split(" -> ").next().unwrap();
            let (done, _) = run(program, stored, line);
            let files = done.files.keys().filter(|path| is_promised(path)).cloned();
            let answers = form(&answers(&done.stdout))
                .as_array()
                .unwrap()
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>();
            let promised = files.chain(answers).collect::<Vec<_>>().join(" ");
            format!(
                "{} {line}{}{promised}\n",
                done.status,
                if promised.is_empty() { "" } else { " -> " }
            )
        }
        _ => format!("{line}\n"),
    };
    let text: String = fs::read_to_string(commands)
        .unwrap()
        .lines()
        .map(line)
        .collect();
    fs::write(commands, text).unwrap();
}
