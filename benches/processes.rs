//! Whole commands beside what the machine allows for the same bytes, and beside another build of the program: in turns, round
//! by round, so that what else happens on the machine meets both.
#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a bench fails by panicking and answers on stdout"
)]

mod common;
#[path = "../examples/make-log.rs"]
#[allow(dead_code, reason = "its main is another example's")]
mod make_log;

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Instant;

use clap::Parser;
use common::{Run, machine, median};

/// Time whole commands.
#[derive(Debug, Parser)]
struct Options {
    /// The program [default: the one that was built with this]
    #[arg(long)]
    program: Option<PathBuf>,
    /// Another build of the program, to compare with
    #[arg(long)]
    beside: Option<PathBuf>,
    #[command(flatten)]
    run: Run,
    /// Entries of the long log
    #[arg(long, default_value_t = 1_000_000)]
    entries: u64,
    /// Only rows whose name has this in it
    #[arg(default_value = "")]
    filter: String,
}

/// A row: commands for `sh`, in a directory that has `log` (one server with a long log), `many` (1,001 servers), `backup` (of the
/// long log), `lines` (its export), and logs of blocks in `small`, `blocks` and `large`. `out` is removed before each.
struct Job {
    name: &'static str,
    /// What follows the program's name.
    command: &'static str,
    /// What the machine can do with the same bytes.
    limit: &'static str,
}

/// What is copied is hashed, too, which takes longer on processors without instructions for it.
const COPY: &str = "cp -a log out && sync -f out & openssl dgst -sha256 log/raft-log.db && wait $!";
const COPY_MANY: &str = "cp -a many out && sync -f out & openssl dgst -sha256 many/*/* && wait $!";
const WRITE: &str = "exec dd if=log/raft-log.db of=out bs=1M conv=fsync status=none";
const FEW: &str = "--nodes a:50050,b:50050,c:50050 --server-ids a,b,c --initial-leader a";

/// Upstream's own check of each block: raft-boltdb, op-conductor's decoding, op-node's CheckBlockHash.
const CHECK_SMALL: &str = "exec $blocks check small/a";
const CHECK: &str = "exec $blocks check blocks/a";
const CHECK_LARGE: &str = "exec $blocks check large/a";

const JOBS: [Job; 18] = [
    Job {
        name: "`verify`, long log",
        command: "verify --state-dir log",
        limit: "exec cat log/raft-log.db",
    },
    Job {
        name: "`backup`, long log",
        command: "backup --state-dir log --backup-dir out",
        limit: COPY,
    },
    Job {
        name: "`backups verify`, long log",
        command: "backups verify \"$backup\"",
        limit: "exec openssl dgst -sha256 log/raft-log.db",
    },
    Job {
        name: "`restore`, long log",
        command: "restore --backup-dir \"$backup\" --state-dir out/log --force",
        limit: COPY,
    },
    Job {
        name: "`compact`, long log",
        command: "compact --state-dir log --output-dir out",
        limit: WRITE,
    },
    Job {
        name: "`log import`, long log",
        command: "log import --state-dir out/log lines",
        limit: WRITE,
    },
    Job {
        name: "`verify`, 50,000 blocks of 900 B",
        command: "verify --state-dir small/a",
        limit: CHECK_SMALL,
    },
    Job {
        name: "`verify`, 3,000 blocks of 30 KiB",
        command: "verify --state-dir blocks/a",
        limit: CHECK,
    },
    Job {
        name: "`verify`, 300 blocks of 300 KiB",
        command: "verify --state-dir large/a",
        limit: CHECK_LARGE,
    },
    Job {
        name: "`backups verify`, 3,000 blocks",
        command: "backups verify \"$backup_of_blocks\"",
        limit: CHECK,
    },
    Job {
        name: "`salvage`, 3,000 blocks",
        command: "salvage --state-dir blocks/a --output-dir out",
        limit: CHECK,
    },
    Job {
        name: "`info`, 1 server",
        command: "info --state-dir few/a",
        limit: "exec true",
    },
    Job {
        name: "`generate`, 3 servers",
        command: "generate $few --output-dir out",
        limit: "cp -r few out && sync -f out",
    },
    Job {
        name: "`generate`, 101 servers",
        command: "generate $some_flags --output-dir out",
        limit: "cp -r some out && sync -f out",
    },
    Job {
        name: "`generate`, 1,001 servers",
        command: "generate $many_flags --output-dir out",
        limit: "cp -r many out && sync -f out",
    },
    Job {
        name: "`verify`, 1,001 servers",
        command: "verify --state-dir many",
        limit: "cat many/*/*",
    },
    Job {
        name: "`info`, 1,001 servers",
        command: "info --state-dir many",
        limit: "cat many/*/*",
    },
    Job {
        name: "`backup`, 1,001 servers",
        command: "backup --state-dir many --backup-dir out",
        limit: COPY_MANY,
    },
];

/// Seconds of one round.
struct Round {
    program: f64,
    beside: Option<f64>,
    limit: f64,
}

/// Runs commands in the directory that has the state.
struct Shell {
    dir: tempfile::TempDir,
    variables: Vec<(&'static str, String)>,
}

impl Shell {
    /// Seconds that a command takes.
    fn time(&self, command: &str) -> f64 {
        let out = self.dir.path().join("out");
        let _ = fs::remove_dir_all(&out).or_else(|_| fs::remove_file(&out));
        let mut shell = Command::new("sh");
        shell
            .args(["-c", command])
            .current_dir(&self.dir)
            .envs(self.variables.iter().cloned());
        shell
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        let start = Instant::now();
        let ended = shell.output().unwrap();
        let took = start.elapsed().as_secs_f64();
        assert!(
            ended.status.success(),
            "{command}: {}",
            String::from_utf8_lossy(&ended.stderr)
        );
        took
    }
}

/// Flags of `generate` for so many servers.
fn flags(servers: u32) -> String {
    let list = |name: &dyn Fn(u32) -> String| (0..servers).map(name).collect::<Vec<_>>().join(",");
    let (nodes, ids) = (
        list(&|server| format!("s{server}.test:50050")),
        list(&|server| format!("s{server}")),
    );
    format!("--nodes {nodes} --server-ids {ids} --initial-leader s0")
}

/// Makes the state that the commands work on.
fn prepare(options: &Options, program: &str) -> Shell {
    let dir = tempfile::tempdir_in(&options.run.dir).unwrap();
    let (entries, size, log) = (
        options.entries.to_string(),
        options.run.size.to_string(),
        dir.path().join("log"),
    );
    make_log::make(&make_log::Options::parse_from([
        "make-log",
        &entries,
        &size,
        log.to_str().unwrap(),
    ]))
    .unwrap();
    let blocks = concat!(env!("CARGO_MANIFEST_DIR"), "/oracle/bin/blocks");
    assert!(
        fs::exists(blocks).unwrap(),
        "{blocks} is missing: run oracle/build.sh blocks (needs Go)"
    );
    let lists = [
        ("few", FEW.to_owned()),
        ("some_flags", flags(101)),
        ("many_flags", flags(1001)),
    ];
    let variables = lists
        .into_iter()
        .chain([("blocks", blocks.to_owned())])
        .collect();
    let mut shell = Shell { dir, variables };
    for command in [
        "generate $few --output-dir few",
        "generate $some_flags --output-dir some",
        "generate $many_flags --output-dir many",
        "backup --state-dir log --backup-dir backups",
        "log export --state-dir log >lines",
    ] {
        shell.time(&format!("{program} {command}"));
    }
    for command in [
        "-n 50000 -txs 1 small/a",
        "-n 3000 blocks/a",
        "-n 300 -txs 1500 large/a",
    ] {
        shell.time(&format!("$blocks write {command}"));
    }
    shell.time(&format!(
        "{program} backup --state-dir blocks --backup-dir backups-of-blocks"
    ));
    for (variable, directory) in [
        ("backup", "backups"),
        ("backup_of_blocks", "backups-of-blocks"),
    ] {
        let made = fs::read_dir(shell.dir.path().join(directory))
            .unwrap()
            .next()
            .unwrap()
            .unwrap()
            .path();
        shell
            .variables
            .push((variable, made.to_str().unwrap().to_owned()));
    }
    shell
}

fn main() {
    let options = Options::parse();
    let built = || {
        std::env::current_exe()
            .unwrap()
            .parent()
            .unwrap()
            .parent()
            .unwrap()
            .join("op-conductor-init")
    };
    let path = |path: PathBuf| format!("'{}'", path.canonicalize().unwrap().display());
    let program = path(options.program.clone().unwrap_or_else(built));
    let beside = options.beside.clone().map(path);
    let shell = prepare(&options, &program);
    options.run.begin();
    let jobs: Vec<&Job> = JOBS
        .iter()
        .filter(|job| job.name.contains(&options.filter))
        .collect();
    let mut rounds: Vec<Vec<Round>> = jobs.iter().map(|_| Vec::new()).collect();
    for number in 0..options.run.rounds {
        for (job, rounds) in jobs.iter().zip(&mut rounds) {
            let time = |program: &String| shell.time(&format!("exec {program} {}", job.command));
            let limit_first = (number % 2 == 0).then(|| shell.time(job.limit));
            let others = beside.as_ref().filter(|_| number % 2 == 0).map(time);
            let own = time(&program);
            let beside = others.or_else(|| beside.as_ref().map(time));
            rounds.push(Round {
                program: own,
                beside,
                limit: limit_first.unwrap_or_else(|| shell.time(job.limit)),
            });
        }
    }
    let table = table(&options, &jobs, &rounds);
    println!("{table}");
    if let Some(path) = &options.run.results {
        fs::write(path, results(&options, &table)).unwrap();
    }
}

fn table(options: &Options, jobs: &[&Job], rounds: &[Vec<Round>]) -> String {
    let (mut head, mut line) = (
        "| | ms | of the limit | the limit |".to_owned(),
        "|---|---|---|---|".to_owned(),
    );
    if options.beside.is_some() {
        (head, line) = (
            head + " of the other build | lowest to highest |",
            line + "---|---|",
        );
    }
    let mut text = format!("{head}\n{line}\n");
    for (job, rounds) in jobs.iter().zip(rounds) {
        let of = |value: &dyn Fn(&Round) -> Option<f64>| {
            let mut values: Vec<f64> = rounds.iter().filter_map(value).collect();
            values.sort_by(f64::total_cmp);
            values
        };
        let (own, limits) = (
            of(&|round| Some(1e3 * round.program)),
            of(&|round| Some(round.program / round.limit)),
        );
        let limit = job.limit.trim_start_matches("exec ");
        text += &format!(
            "| {} | {:.1} | {:.2} | `{limit}` |",
            job.name,
            median(&own),
            median(&limits)
        );
        let ratios = of(&|round| Some(round.program / round.beside?));
        if let [lowest, .., highest] | [lowest @ highest] = ratios.as_slice() {
            text += &format!(" {:.3} | {lowest:.3} to {highest:.3} |", median(&ratios));
        }
        text += "\n";
    }
    let Options {
        run: Run { rounds, size, .. },
        entries,
        ..
    } = options;
    text + &format!(
        "\nThe long log has {entries} entries of {size} bytes; medians of {rounds} rounds.\n"
    )
}

/// The table with its words, as it stands in the repository.
fn results(options: &Options, table: &str) -> String {
    format!(
        "# Whole commands beside the machine's limits\n\n\
        `just bench-compare` wrote this: {}. `of the limit` is the command's time divided by that of the limit in the\n\
        same round, which does the least that has to be done with the same bytes.\n\n{table}",
        machine(&options.run.dir)
    )
}
