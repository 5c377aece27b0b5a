//! Follows docs/guides/failover-rehearsal.md on clusters that were deployed with an ordinary mistake.
//!
//! Every row runs the real op-conductor, op-node and op-geth, with watchers, on three hosts. Either
//! a step fails, and its output or the guide's table names the mistake, or the chain survives the loss
//! of each host. No step may lose a block, or leave a halt that the guide's way back does not end.
//!
//! The rows of this file run in the merge check. To try another mistake, add a row to `all_mistakes.rs`.
//! With `--nocapture`, each row prints a line that starts with `result:`.

/// Defines a test that runs `$body` in namespaces of its own.
macro_rules! row {
    ($name:ident, $body:expr) => {
        #[tokio::test(flavor = "multi_thread")]
        async fn $name() {
            let path = concat!(module_path!(), "::", stringify!($name));
            let (_crate_name, test_name) = path.split_once("::").unwrap();
            $crate::devnet::namespace::run_in_namespace(test_name, 2, || $body).await;
        }
    };
}

mod all_mistakes;
mod deployment;
pub(crate) mod operator;
mod services;
pub(crate) mod settings;

use self::deployment::Deployment;
use self::operator::Failure;
use self::settings::Settings;
use crate::devnet::SERVERS;

row!(exchanged_addresses_fail_step_1, {
    let failed_step = check_mistake("--nodes", |[_, second, third]| {
        std::mem::swap(&mut second.generated_address, &mut third.generated_address);
    });
    assert_eq!(failed_step, Some(1));
});

row!(missing_signing_key_fails_step_2, {
    let failed_step = check_mistake("--p2p.sequencer.key", |[_, second, _]| {
        second.node.remove("--p2p.sequencer.key");
    });
    assert_eq!(failed_step, Some(2));
});

/// Asserts this module's rule for one mistake, and returns the number of the step that has failed.
///
/// `apply_mistake` gets the settings of sequencer-1, which leads, and of the two followers. `cause` is
/// the text that names the mistake, usually a flag.
fn check_mistake(cause: &str, apply_mistake: fn(&mut [Settings; 3])) -> Option<u8> {
    let mut deployment = Deployment::start(apply_mistake);
    if let Err(failure) = operator::rehearse(&mut deployment) {
        assert_cause_is_named(&failure, cause);
        deployment.assert_chain_continues();
        return Some(failure.step);
    }
    assert_survives_each_loss(&mut deployment);
    None
}

fn assert_cause_is_named(failure: &Failure, cause: &str) {
    let step = failure.step;
    let source = match (
        failure.output.contains(cause),
        failure.has_likely_cause(cause),
    ) {
        (true, true) => "the output and the table",
        (true, false) => "the output",
        (false, true) => "the table",
        (false, false) => panic!("step {step} fails, but nothing names {cause:?}"),
    };
    println!("result: step {step} fails, and {cause:?} is named by {source}");
}

fn assert_survives_each_loss(deployment: &mut Deployment) {
    for server in SERVERS {
        deployment.assert_survives_loss_of(server);
    }
    println!("result: every step passes, and the chain survives the loss of each host");
}
