use super::*;

#[test]
fn isthmus_payloads_need_a_newer_release() {
    assert_eq!(Release::that_read(Version::V4), "v0.5.1-rc.3 and later");
    assert_eq!(Release::that_read(Version::V2), "none");
}

#[test]
fn what_a_release_reads_later_ones_read_too() {
    for pair in RELEASES.windows(2) {
        assert!(
            pair[0]
                .reads
                .iter()
                .all(|version| pair[1].can_read(*version)),
            "{}",
            pair[1].name
        );
    }
}

#[test]
fn each_name_is_that_of_one_release() {
    let mut all: Vec<&str> = RELEASES
        .iter()
        .flat_map(|it| it.also.iter().copied().chain([it.name]))
        .collect();
    let count = all.len();
    all.sort_unstable();
    all.dedup();
    assert_eq!(all.len(), count, "{all:?}");
}

#[test]
fn the_newest_is_the_last_that_has_a_name_of_its_own_and_can_be_built() {
    let is_own = |release: &&Release| matches!(release.tried, Tried::Built { module, .. } if module != release.name);
    const NEWEST: Release = Release::newest();
    assert_eq!(RELEASES.iter().rfind(is_own), Some(&NEWEST));
}

#[test]
fn a_release_is_found_by_any_of_its_names() {
    for name in [
        "v0.9.4",
        "op-conductor:v0.9.4",
        "op-conductor/v0.9.4",
        "v1.19.0",
        "op-conductor:v1.19.2",
        "0.9.4",
        "V0.9.4",
        "registry.example/images/op-conductor:v0.9.4@sha256:00",
    ] {
        assert_eq!(name.parse(), Ok(Release::newest()), "{name}");
    }
    assert!("v0.1.0".parse::<Release>().unwrap().can_read(Version::V3));
    assert!(Release::find("op-node:v0.9.4").is_none() && Release::find("latest").is_none());
    let error = "v0".parse::<Release>().unwrap_err().to_string();
    assert!(
        error.contains("\"v0\"") && error.contains("v0.1.0-rc.1"),
        "{error}"
    );
}

#[test]
fn a_release_reads_what_it_reads_and_one_in_a_gap_may_read_all() {
    for name in ["v0.5.1-rc.3", "v0.7.0", "v1.11.0"] {
        let release = Release::find(name).unwrap();
        assert!(
            release.can_read(Version::V4) && !matches!(release.tried, Tried::Between { .. }),
            "{name}"
        );
    }
    assert!(!Release::find("v1.10.0").unwrap().can_read(Version::V4));
    for name in ["v0.2.0", "v0.5.0", "v1.10.3"] {
        let release = Release::find(name).unwrap();
        let tried = Tried::Between {
            release: "v0.1.0-rc.1",
        };
        assert_eq!(
            (release.can_read(Version::V4), release.tried),
            (true, tried),
            "{name}"
        );
    }
    let image = Release::find("v0.7.0").unwrap().image();
    assert!(image.ends_with(":v0.7.0"), "{image}");
}

#[test]
fn what_was_not_tried_names_a_release_that_was() {
    for nearest in RELEASES
        .iter()
        .filter_map(|release| release.tried.stand_in())
    {
        assert!(
            matches!(Release::find(nearest).unwrap().tried, Tried::Built { .. }),
            "{nearest}"
        );
    }
}

#[test]
fn a_release_between_two_known_ones_has_the_code_of_the_older() {
    let stand_in = |name: &str| {
        let release = Release::find(name)?;
        Some((
            release.name,
            release.tried,
            release.built().map(|it| it.name),
        ))
    };
    let before = |name, release| Some((name, Tried::Before { release }, Some(release)));
    let like = |name, release| Some((name, Tried::Like { release }, None));
    assert_eq!(stand_in("0.9.5"), before("v0.9.5", "v0.9.4"));
    assert_eq!(
        stand_in("op-conductor:v0.9.6-rc.2"),
        before("v0.9.6-rc.2", "v0.9.4")
    );
    assert_eq!(stand_in("v1.19.3"), before("v1.19.3", "v0.9.4"));
    assert_eq!(stand_in("v0.9.1"), like("v0.9.1", "v0.9.3"));
    assert_eq!(stand_in("v0.10.0"), like("v0.10.0", "v1.19.6"));
    assert_eq!(stand_in("v1.20.2"), like("v1.20.2", "v1.19.6"));
    for unknown in [
        "v0.0.0",
        "v0.9",
        "0.9.4.1",
        "v2.9.0",
        "v0.9.4-rc.x",
        "latest",
        "",
    ] {
        assert_eq!(stand_in(unknown), None, "{unknown}");
    }
}

fn cells(release: Release) -> String {
    let also = release
        .also
        .iter()
        .copied()
        .filter(|name| *name != release.name)
        .collect::<Vec<_>>()
        .join(", ");
    let reads = release
        .reads
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(", ");
    let (from, with) = match release.tried {
        Tried::Built { module, with } => (module.to_owned(), with.unwrap_or_default()),
        Tried::Before { release } | Tried::Between { release } => {
            (format!("assumed to be {release}"), "")
        }
        Tried::Like { release } => (format!("unavailable, closest is {release}"), ""),
    };
    let Release {
        name,
        date,
        raft,
        store,
        ..
    } = release;
    format!("| {name} | {also} | {date} | {raft} | {store} | {reads} | {from} | {with} |")
        .replace("|  |", "| |")
}

#[test]
fn the_table_in_the_docs_is_that_of_the_code() {
    let docs = include_str!("../../../docs/reference/compatibility.md");
    let rows: Vec<&str> = docs
        .lines()
        .filter(|line| line.starts_with("| v"))
        .collect();
    assert_eq!(rows, RELEASES.map(cells));
}
