//! Plans of recoveries, and the facts that they are made of.

use std::fs;
use std::sync::LazyLock;

use op_conductor_init::recover::{
    ApplyOptions, CollectedFile, Destination, GUARDS, HeadChoice, Members, PlanFile, PlanOptions,
    apply, collect, plan, read_inputs,
};
use op_conductor_init::report::Severity;
use op_conductor_init::verify::verify;
use serde_json::Value;

use super::backups::STATE;
use super::recipe::Recipe;
use super::{LOCK_TIMEOUT, entries, in_directory, json, servers};

/// What was collected of a new cluster, and the plan of its recovery.
static FILES: LazyLock<[Value; 2]> = LazyLock::new(|| {
    let directory = tempfile::tempdir().unwrap();
    servers::write(directory.path(), &STATE);
    let inputs = read_inputs(&[directory.path()]).unwrap();
    let (members, head) = (Members::Changed(Default::default()), HeadChoice::Base(None));
    let planned = plan(inputs.list, &PlanOptions::new(&members, &head)).unwrap();
    let collected = collect(directory.path()).unwrap();
    let mut files = [collected.encode(), planned.file.encode()]
        .map(|bytes| serde_json::from_slice::<Value>(&bytes).unwrap());
    // The same in every run.
    for input in files[1]["inputs"].as_array_mut().unwrap() {
        input["path"] = "/state".into();
    }
    files[1]["base"]["path"] = "/state".into();
    files
});

/// Reads a plan. One that is applied gives state in which nothing is wrong.
pub fn plan_file(input: &[u8]) {
    let made = Recipe::of(input).map(|mut recipe| json::bent(&FILES[1], &mut recipe));
    let file = match PlanFile::decode(made.as_deref().unwrap_or(input)) {
        Ok(file) => file,
        Err(error) => return assert!(!error.to_string().is_empty()),
    };
    assert_eq!(PlanFile::decode(&file.encode()).unwrap(), file);
    if file.cluster().is_err() || file.head.bytes().is_err() {
        return;
    }
    in_directory(|directory| write_plan(&file, &directory.join("new")));
}

fn write_plan(file: &PlanFile, to: &std::path::Path) {
    let mut options = ApplyOptions::default();
    options.lock_timeout = LOCK_TIMEOUT;
    match apply(file, Destination::New(to), &options) {
        Ok(_) => {
            let report = verify(to, None, &()).unwrap();
            let is_error = |severity| severity == Severity::Error;
            // The block is what the plan has, whatever hash it claims.
            let found = report
                .findings
                .iter()
                .find(|it| is_error(it.severity) && !it.id.starts_with("PAY-"));
            assert!(found.is_none(), "{found:?}");
        }
        Err(error) => assert!(!error.to_string().is_empty()),
    }
}

/// Plans the recovery of servers' directories, or of facts that were collected. What is planned can
/// be applied.
pub fn recover(input: &[u8]) {
    let mut made = Recipe::of(input);
    let is_collected = made.as_mut().is_some_and(|recipe| recipe.one_in(2));
    in_directory(|directory| {
        let path = directory.join("input");
        let mut allow: &[&str] = &GUARDS;
        match made {
            Some(mut recipe) if is_collected => {
                allow = recipe.one_of(&[&GUARDS[..], &[]]);
                fs::write(&path, json::bent(&FILES[0], &mut recipe)).unwrap();
            }
            Some(mut recipe) => {
                fs::create_dir(&path).unwrap();
                servers::write(&path, &servers::cluster(&mut recipe));
            }
            None => {
                if let Ok(file) = CollectedFile::decode(input) {
                    assert_eq!(CollectedFile::decode(&file.encode()).unwrap(), file);
                }
                fs::write(&path, input).unwrap();
            }
        }
        let inputs = match read_inputs(&[&path]) {
            Ok(inputs) => inputs,
            Err(error) => return assert!(!error.to_string().is_empty()),
        };
        let allow: Vec<String> = allow.iter().map(|id| (*id).to_owned()).collect();
        let members = Members::Changed(Default::default());
        let given = HeadChoice::Given {
            bytes: entries::BLOCKS[0].to_vec(),
            source: "a file".to_owned(),
        };
        for head in [HeadChoice::Base(None), given] {
            let mut options = PlanOptions::new(&members, &head);
            options.allow = &allow;
            let Ok(planned) = plan(inputs.list.clone(), &options) else {
                continue;
            };
            assert_eq!(
                PlanFile::decode(&planned.file.encode()).unwrap(),
                planned.file
            );
            if planned.refused_by.is_empty() {
                write_plan(&planned.file, &directory.join("new"));
                return;
            }
        }
    });
}
