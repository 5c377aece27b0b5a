//! Runs the procedures of the guides in the configurations that operators use.

mod deployment;
mod known_limit;
mod ledger;
mod on_request;
mod printed_steps;
mod repeated_status;
mod reth_settings;
mod scenarios;
mod syncing_follower;
mod upgrades;

use std::panic::{AssertUnwindSafe, catch_unwind};

use self::deployment::Deployment;
use self::printed_steps::ENDLESS_STEPS;
use super::{is_selected, run_alone};
use crate::devnet::profile::Profile;

/// A description, and a function that takes a deployment from one healthy state to the next.
type Scenario = (&'static str, fn(&mut Deployment));

#[tokio::test(flavor = "multi_thread")]
async fn follower_is_not_ready_until_its_client_has_synced() {
    run_alone(
        "profiles::follower_is_not_ready_until_its_client_has_synced",
        syncing_follower::check_readiness,
    )
    .await;
}

/// The results of the scenarios of one test.
#[derive(Default)]
struct Results {
    /// The verdict and the notes of each scenario.
    summary: String,
    failed_count: usize,
}

impl Results {
    /// Runs the first start and the selected scenarios. After a failure, the next scenario gets a
    /// new deployment.
    fn run(&mut self, profile: Profile, scenarios: &[Scenario]) {
        let mut running = self.start(profile);
        for scenario @ (description, _) in scenarios {
            if !is_selected(description) {
                continue;
            }
            match running.take().or_else(|| self.start(profile)) {
                Some(deployment) => running = self.run_one(deployment, scenario),
                None => self.summary += &format!("not run  {description}\n"),
            }
        }
    }

    fn start(&mut self, profile: Profile) -> Option<Deployment> {
        self.run_one(Deployment::start(profile), &scenarios::FIRST_START)
    }

    /// Runs a scenario, and returns the deployment if it is healthy and has lost no block.
    fn run_one(
        &mut self,
        mut deployment: Deployment,
        (description, scenario): &Scenario,
    ) -> Option<Deployment> {
        println!("==== {description}");
        let outcome = catch_unwind(AssertUnwindSafe(|| {
            scenario(&mut deployment);
            deployment.assert_intact();
        }));

        let verdict = match &outcome {
            Ok(()) => "passed",
            Err(panic)
                if panic.downcast_ref() == Some(&ENDLESS_STEPS.to_owned())
                    && known_limit::has_only_this_fault(&mut deployment) =>
            {
                deployment.note(known_limit::DESCRIPTION.to_owned());
                "limit "
            }
            Err(_) => {
                self.failed_count += 1;
                "FAILED"
            }
        };
        let mut result = format!("{verdict}   {description}\n");
        for note in deployment.take_notes() {
            result += &format!("           {note}\n");
        }
        print!("{result}");
        self.summary += &result;

        if outcome.is_err() {
            println!("{}", deployment.log_tails());
            return None;
        }
        Some(deployment)
    }

    /// Prints the result of every scenario, and asserts that none has failed.
    fn finish(self) {
        println!("==== results\n{}", self.summary);
        assert_eq!(self.failed_count, 0, "scenarios have failed");
    }
}

/// Runs `scenarios` on `profile`, and reports the result of each.
fn check_profile(profile: Profile, scenarios: &[Scenario]) {
    let mut results = Results::default();
    results.run(profile, scenarios);
    results.finish();
}
