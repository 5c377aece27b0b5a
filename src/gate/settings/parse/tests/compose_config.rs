//! Compares what the gate reads from random Compose files with the output of `docker compose config`.

use std::fs;
use std::process::Command;

use proptest::collection::vec;
use proptest::sample::select;
use proptest::test_runner::TestRunner;
use serde_json::Value as Json;

use super::*;
use crate::gate::settings::parse::compose::read_service;

/// The variables with which Compose runs. `UNSET` is not among them.
const CALLER_VARIABLES: [(&str, &str); 2] = [("SET", "7s"), ("OP_CONDUCTOR_A", "caller")];

/// The parts of a value. The last ones make it external.
const FRAGMENTS: [&str; 13] = [
    "5s",
    "a",
    "#",
    "=",
    " ",
    "$$",
    "$$SET",
    "$",
    "\u{b5}",
    "$SET.",
    "${SET}",
    "${UNSET:-1s}",
    "${UNSET-${SET:+x}}",
];

/// Values that YAML does not read as strings.
const PLAIN_SCALARS: [&str; 10] = [
    "10", "0x10", "1_000", "1.0", "1.5", "1e3", "true", "yes", "", "~",
];

fn text() -> impl Strategy<Value = String> {
    let fragment = prop_oneof![4 => select(&FRAGMENTS[..9]), 1 => select(&FRAGMENTS[9..])];
    // A dot ends each name, so that the caller's variables are the only ones.
    vec(fragment, 0..4).prop_map(|parts| parts.join("."))
}

fn variable_name() -> impl Strategy<Value = &'static str> {
    select(
        &[
            "OP_CONDUCTOR_A",
            "OP_CONDUCTOR_B",
            "OP_CONDUCTOR_C",
            "OTHER",
        ][..],
    )
}

/// Returns the entries of a map of variables, without braces.
fn map_entries() -> impl Strategy<Value = String> {
    let value = prop_oneof![
        3 => text().prop_map(|text| format!("'{text}'")),
        1 => select(&PLAIN_SCALARS[..]).prop_map(str::to_owned),
    ];
    proptest::collection::btree_map(variable_name(), value, 0..4).prop_map(|entries| {
        let entries = entries
            .iter()
            .map(|(name, value)| format!("{name}: {value} ,"));
        entries.collect()
    })
}

fn environment() -> impl Strategy<Value = String> {
    let merge = select(&["", "<<: *one, ", "<<: [*one, *two], ", "<<: [*two, *one], "][..]);
    let item = (variable_name(), proptest::option::weighted(0.9, text()));
    prop_oneof![
        (merge, map_entries()).prop_map(|(merge, entries)| format!("{{{merge}{entries}}}")),
        map_entries().prop_map(|entries| format!("{{{entries}<<: *two}}")),
        vec(item, 0..4).prop_map(|items| {
            let items = BTreeMap::from_iter(items)
                .into_iter()
                .map(|(name, value)| match value {
                    Some(value) => format!("'{name}={value}',"),
                    None => format!("{name},"),
                });
            format!("[{}]", items.collect::<String>())
        }),
    ]
}

/// Returns a command as a list, or as a text with quotes and with line breaks.
fn command() -> impl Strategy<Value = String> {
    let word = prop_oneof![
        text().prop_map(|text| format!("--a={text}")),
        text().prop_map(|text| format!("--b \"{text}\"")),
        text().prop_map(|text| format!("'--c={text}'")),
        select(
            &[
                "--paused", "#", "\\", "a\\ b", "\"\\\"\"", "2>log", ";", "|"
            ][..]
        )
        .prop_map(str::to_owned),
    ];
    let style = select(&["|", ">", ">-"][..]);
    prop_oneof![
        vec(text(), 0..4).prop_map(|items| serde_json::json!(items).to_string()),
        (style, vec(word, 1..5)).prop_map(|(style, words)| {
            format!("{style}\n      {}\n      --last", words.join("\n      "))
        }),
    ]
}

fn service() -> impl Strategy<Value = String> {
    let user = select(&["'1000'", "'1:2'", "nobody", "'${UNSET:-1}'"][..]);
    let keys = [
        Just("<<: *base".to_owned()).boxed(),
        environment()
            .prop_map(|value| format!("environment: {value}"))
            .boxed(),
        command()
            .prop_map(|value| format!("entrypoint: {value}"))
            .boxed(),
        command()
            .prop_map(|value| format!("command: {value}"))
            .boxed(),
        user.prop_map(|value| format!("user: {value}")).boxed(),
        any::<bool>()
            .prop_map(|value| format!("read_only: {value}"))
            .boxed(),
    ];
    Vec::from(keys.map(|key| proptest::option::weighted(0.6, key))).prop_map(|keys| {
        let lines = keys.iter().flatten().map(|key| format!("    {key}\n"));
        format!("    image: op-conductor\n{}", lines.collect::<String>())
    })
}

fn project() -> impl Strategy<Value = String> {
    (
        map_entries(),
        map_entries(),
        environment(),
        vec(service(), 1..4),
    )
        .prop_map(|(one, two, base, services)| {
            let mut text = format!(
                "name: test\nx-one: &one {{{one}}}\nx-two: &two {{{two}}}\n\
                 x-base: &base {{user: base, command: [--base], environment: {base}}}\nservices:\n"
            );
            for (index, service) in services.iter().enumerate() {
                text += &format!("  s{index}:\n{service}");
            }
            text
        })
}

/// Returns the output of `docker compose config`.
fn render(text: &str, format: &str) -> String {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("compose.yaml"), text).unwrap();
    let output = Command::new("docker")
        .args(["compose", "config", "--format", format])
        .envs(CALLER_VARIABLES)
        .current_dir(dir.path())
        .output()
        .unwrap();
    assert!(output.status.success(), "{text}\n{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// The numbers of the values that the gate has read exactly, and of those that it calls external.
#[derive(Debug, Default)]
struct Counts {
    literal: usize,
    external: usize,
}

impl Counts {
    /// Asserts that a value which the gate has read is Compose's, unless the gate calls it external.
    fn compare(&mut self, read: &str, expected: &Json) {
        if placeholder::is_in(read) {
            self.external += 1;
        } else {
            // Compose escapes its output, so that it can be read again.
            assert_eq!(read, expected.as_str().unwrap().replace("$$", "$"));
            self.literal += 1;
        }
    }

    /// Compares each service of the Compose file `text` with the `expected` project.
    fn compare_services(&mut self, text: &str, expected: &Json) {
        let documents = yaml::parse_documents(text).unwrap();
        let services = documents[0].entries_of("services").unwrap();
        assert_eq!(
            services.len(),
            expected["services"].as_object().unwrap().len()
        );
        for (name, service) in services {
            let container = read_service(name, service).unwrap();
            let expected = &expected["services"][&container.name];

            let environment = &container.invocation.environment;
            let variables = expected["environment"].as_object().into_iter().flatten();
            assert!(environment.keys().eq(variables.map(|(name, _)| name)));
            for (name, value) in environment {
                self.compare(&value.text, &expected["environment"][name]);
            }

            let lists = ["entrypoint", "command"].map(|key| expected[key].as_array());
            let words = Vec::from_iter(lists.into_iter().flatten().flatten());
            assert_eq!(container.command.len(), words.len());
            for (word, expected) in container.command.iter().zip(words) {
                self.compare(&word.text, expected);
            }

            let Security {
                user, read_only, ..
            } = container.security;
            if user != Some(Value::External) {
                assert_eq!(user, expected["user"].as_str().map(Value::from_text));
            }
            let is_read_only = read_only == Some(Value::from_text("true"));
            assert_eq!(is_read_only, expected["read_only"] == true);
        }
    }
}

#[test]
#[ignore = "needs Docker Compose; tests/compose/run.sh runs it"]
fn random_files_are_read_as_compose_reads_them() {
    let counts = std::cell::RefCell::new(Counts::default());
    let result = TestRunner::default().run(&project(), |text| {
        let json = render(&text, "json");
        let expected = serde_json::from_str(&json).unwrap();
        counts.borrow_mut().compare_services(&text, &expected);

        // Only a variable that the caller lacks is still open in Compose's own output.
        for rendered in [render(&text, "yaml"), json] {
            let mut rendered_counts = Counts::default();
            rendered_counts.compare_services(&rendered, &expected);
            let open_count = rendered.matches("null").count();
            assert!(rendered_counts.external <= open_count);
        }
        Ok(())
    });
    result.unwrap_or_else(|error| panic!("{error}"));
    let counts = counts.into_inner();
    assert!(
        counts.literal > counts.external && counts.external > 0,
        "{counts:?}"
    );
}
