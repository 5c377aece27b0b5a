//! Chooses a reaction to an error from its variant, using the variants and methods that 0.4.0 added.

use std::error::Error;

use op_conductor_init::bolt;
use op_conductor_init::cluster::NameError;

fn is_worth_retrying(error: &bolt::Error) -> bool {
    match error {
        bolt::Error::Moving { attempts } => *attempts < 10,
        bolt::Error::Open(source) => source.kind() == std::io::ErrorKind::Interrupted,
        _ => false,
    }
}

pub fn main() -> Result<(), Box<dyn Error>> {
    assert!(is_worth_retrying(&bolt::Error::Moving { attempts: 3 }));
    assert!(!is_worth_retrying(&bolt::Error::Open(std::io::ErrorKind::NotFound.into())));

    let placeholder = NameError::Unfilled { found: "$(POD_NAME)".to_owned() };
    assert!(placeholder.to_string().contains("$(POD_NAME)"));

    #[cfg(feature = "gate")]
    gate::check_state_without_quorum_is_refused()?;
    Ok(())
}

#[cfg(feature = "gate")]
mod gate {
    use std::time::Duration;

    use op_conductor_init::cluster::{ClusterSpec, SpecText};
    use op_conductor_init::durable::Root;
    use op_conductor_init::gate::{CallError, Cause, Error, NoImage, StateCopy, StateCopyError, TargetReport};
    use op_conductor_init::generate::{WriteOptions, write};
    use op_conductor_init::plan::Plan;

    #[expect(dead_code, reason = "a report needs Docker, so this function is only compiled")]
    fn failure_and_unused_settings(report: &TargetReport) -> (Option<&str>, &[String]) {
        (report.why(), &report.unused_settings)
    }

    #[expect(dead_code, reason = "this function only proves that the three names are one type")]
    fn causes(call: CallError, image: NoImage) -> [Cause; 2] {
        [call, image]
    }

    pub fn check_state_without_quorum_is_refused() -> Result<(), Box<dyn std::error::Error>> {
        let directory = tempfile::tempdir()?;
        let spec = ClusterSpec::parse(&SpecText::new("a.example:50050,b.example:50050,c.example:50050", "a,b,c", "a"))?;
        let root = Root::open(directory.path(), None, Duration::from_secs(1))?;
        write(&Plan::new(&spec), root, &WriteOptions::default())?;

        let state = StateCopy::copy(directory.path())?;
        assert!(state.errors.is_empty());

        let error: StateCopyError =
            StateCopy::copy(&directory.path().join("a")).err().ok_or("one voter is no quorum")?;
        assert!(matches!(error, Error::TooFew { here: 1, voters: 3, quorum: 2, .. }));
        assert!(error.is_refusal());
        assert!(error.hint().is_some());
        Ok(())
    }
}
