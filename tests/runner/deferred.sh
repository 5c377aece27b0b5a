# shellcheck shell=bash
# shellcheck disable=SC2034 # tiers.sh reads these lists.
# Lists the tests of tier 3 that the merge check leaves to `just pre-release` and the nightly workflow, as prefixes of
# their names. Every other test is in the merge check, which must take at most an hour.

DEFERRED_IT_TESTS=(
    # The merge check has the regression seeds of both simulations, and the matrix of a migration.
    cluster_simulation::consecutive_seeds_
    handover::fault_injection::handover_between_clusters_
    handover::fault_injection::rollback_is_safe_
    state_simulation::rules_hold_for_many_seeds

    # The merge check has a sample of this matrix.
    host::permission_matrix::access_is_kept_in_every_case
)

DEFERRED_ORACLE_TESTS=(
    # Real chains, which run one at a time.
    cluster_status::conductor_starts_with_the_example_
    cluster_status::conformance::
    cluster_status::lost_site_
    cluster_status::monitoring_commands_
    cluster_status::printed_commands_end_both_halts_
    cluster_status::profiles::follower_is_not_ready_
    cluster_status::simulated_cluster_
    cluster_status::unusual_environments_
    cluster_status::upgrade_guide::
    failover_rehearsal::all_mistakes::
    gate_verdicts::verdict_
    handover::
    unsafe_head_mismatch::

    # Older releases of op-conductor. The merge check builds only v0.7.3, for the upgrade in `gate`.
    conductor_sequencing::isthmus_block_
    conductor_sequencing::sequencing_resumes_
    conductor_sequencing::v0_1_0_
    kubernetes::pod_lifecycle::
    recover::conductor::v1_9_3_
    recover::conductor::v1_13_7_
    release_changes::

    # Variants of `gate`.
    gate_coverage::
    gate_environment::
    gate_verdicts::corruption_

    # The soak test and random searches.
    active_cluster_soak::
    cluster_histories::
    late_servers::
    repair_advice::random_faults::
    shared_directory::
    state_simulation::
)
