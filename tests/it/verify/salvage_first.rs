//! `verify` offers `salvage --in-place` for the corruption that `salvage` repairs without loss.

use std::fs;

use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};

use crate::common::command::run_in;
use crate::fixtures::cluster::{block_chain, identical_servers};
use crate::fixtures::verify_report::{all_steps, run_accepting_risks, verify_json};

const PAGE_SIZE: usize = 4096;

#[test]
fn salvage_is_the_first_step_exactly_if_it_loses_nothing() {
    let entries = block_chain(2);
    let mut lossless_count = 0;
    let mut lossy_count = 0;
    for file in [LOG_FILE, STABLE_FILE] {
        let intact = fs::read(identical_servers(&entries).path().join("a").join(file)).unwrap();
        for offset in (0..intact.len()).step_by(PAGE_SIZE) {
            let mut zeroed = intact.clone();
            zeroed[offset..offset + PAGE_SIZE].fill(0);
            for corrupt in [&zeroed[..], &intact[..offset]] {
                let cluster = identical_servers(&entries);
                let dir = cluster.path();
                fs::write(dir.join("a").join(file), corrupt).unwrap();
                let output = verify_json(dir, ".", &[]);
                let report = output.json();
                if output.exit_code() == 0 {
                    continue;
                }

                let steps = all_steps(&report);
                if steps[0]["action"] == "salvage_in_place" {
                    lossless_count += 1;
                    run_accepting_risks(dir, steps[0]["command"].as_str().unwrap());
                    verify_json(dir, ".", &[]).expect_exit(0);
                    let removal = steps.iter().find(|step| step["action"] == "remove_server");
                    assert_eq!(
                        removal.unwrap()["only_if"]["condition_id"],
                        "salvage_reports_loss"
                    );
                } else {
                    lossy_count += 1;
                    let output = run_in(dir, &["salvage", "a", "--in-place"]);
                    assert_eq!(
                        output.exit_code(),
                        1,
                        "{file} at {offset}: {}: {output}",
                        report["findings"]
                    );
                }
            }
        }
    }
    assert!(lossless_count > 0 && lossy_count > 0);
}
