//! Tests of parsing and validating the description of a cluster.

use super::*;
use crate::cluster::{NameError, check_address, check_id, have_common_member};
use crate::raft::{MAX_INDEX_OR_TERM, Suffrage};

const VALID: SpecText<'_> = SpecText {
    nodes: "a.example:50050,b.example:50050,[2001:db8::3]:50050",
    server_ids: "a,b,c",
    nonvoters: "",
    initial_leader: "a",
    initial_term: 1,
    network: None,
    election: Election::Named,
};

/// Returns the errors of a description that must be invalid.
fn errors(text: &SpecText<'_>) -> Vec<SpecError> {
    ClusterSpec::parse(text)
        .expect_err("an invalid cluster was accepted")
        .0
}

fn id_error(id: &str) -> NameError {
    check_id(id).expect_err("an invalid id was accepted")
}

fn address_error(address: &str) -> NameError {
    check_address(address).expect_err("an invalid address was accepted")
}

#[test]
fn whitespace_around_items_is_ignored() {
    let text = SpecText {
        nodes: " a:1 ,\tb:2",
        server_ids: "a , b",
        nonvoters: " b ",
        network: Some(" x "),
        ..VALID
    };
    let spec = ClusterSpec::parse(&text).unwrap();
    assert_eq!(spec.network(), Some("x"));
    assert_eq!(spec.leader().address, "a:1");
    let [a, b] = spec.configuration().servers.as_slice() else {
        panic!("two servers")
    };
    assert_eq!((a.id.as_str(), a.suffrage), ("a", Suffrage::Voter));
    assert_eq!(
        (b.id.as_str(), b.address.as_str(), b.suffrage),
        ("b", "b:2", Suffrage::Nonvoter)
    );
}

#[test]
fn parsed_configuration_passes_the_checks_of_raft() {
    assert_eq!(
        ClusterSpec::parse(&VALID).unwrap().configuration().check(),
        Ok(())
    );
}

#[test]
fn an_id_must_be_a_safe_name_of_a_directory() {
    assert_eq!(id_error("a b"), NameError::Blank);
    assert_eq!(id_error("a\0"), NameError::Control { found: '\0' });
    assert_eq!(id_error("a\nb"), NameError::Control { found: '\n' });
    assert_eq!(id_error("a/b"), NameError::Separator { found: '/' });
    assert_eq!(id_error("a\\b"), NameError::Separator { found: '\\' });
    assert_eq!(id_error(".."), NameError::LeadingDot);
    assert_eq!(id_error(".replaced"), NameError::LeadingDot);
    assert_eq!(id_error(&"x".repeat(256)), NameError::TooLong { len: 256 });
    assert_eq!(id_error("cluster.json"), NameError::Reserved);
    assert_eq!(id_error("Lost+Found"), NameError::Reserved);
    assert_eq!(id_error(""), NameError::Empty);
}

#[test]
fn id_of_maximum_length_is_accepted() {
    let id = "x".repeat(255);
    assert!(
        ClusterSpec::parse(&SpecText {
            nodes: "a:1",
            server_ids: &id,
            initial_leader: &id,
            ..VALID
        })
        .is_ok()
    );
}

#[test]
fn an_address_must_be_host_and_port() {
    assert_eq!(address_error(""), NameError::Empty);
    assert_eq!(address_error("a b:1"), NameError::Blank);
    assert_eq!(address_error("http://a:1"), NameError::Scheme);
    assert_eq!(address_error("a"), NameError::NoPort);
    assert_eq!(address_error("[::1]"), NameError::NoPort);
    for bad in ["", "0", "65536", "+1", "01", "http", "-1"] {
        assert_eq!(
            address_error(&format!("a:{bad}")),
            NameError::Port {
                found: bad.to_owned()
            }
        );
    }
    assert_eq!(address_error(":50050"), NameError::NoHost);
    assert_eq!(address_error("2001:db8::1:50050"), NameError::Unbracketed);
    assert_eq!(address_error("[a.example]:50050"), NameError::Ipv6);
    assert_eq!(address_error("[::1:50050"), NameError::Ipv6);
    assert_eq!(
        address_error("a/b:1"),
        NameError::HostCharacter { found: '/' }
    );
}

#[test]
fn an_ipv6_zone_and_the_highest_port_are_accepted() {
    assert!(
        ClusterSpec::parse(&SpecText {
            nodes: "[fe80::1%eth0]:65535",
            server_ids: "a",
            ..VALID
        })
        .is_ok()
    );
}

#[test]
fn lists_of_different_lengths_are_refused() {
    let found = errors(&SpecText {
        nodes: "a:1",
        server_ids: "a,b",
        ..VALID
    });
    assert_eq!(
        found,
        [SpecError::Lengths {
            ids: 2,
            addresses: 1
        }]
    );
}

#[test]
fn one_address_in_two_spellings_is_refused() {
    for (first, second) in [
        ("seq-1.example.:50050", "seq-1.example:50050"),
        ("[2001:db8::1]:50050", "[2001:db8:0:0::1]:50050"),
        ("[2001:DB8::1]:50050", "[2001:db8::1]:50050"),
    ] {
        let nodes = format!("{first},{second}");
        let text = SpecText {
            nodes: &nodes,
            server_ids: "a,b",
            initial_leader: "a",
            ..VALID
        };
        let errors = ClusterSpec::parse(&text).unwrap_err();
        assert!(
            matches!(
                &errors.0[..],
                [SpecError::Duplicate {
                    position: 2,
                    first: 1,
                    ..
                }]
            ),
            "{errors}"
        );
    }
}

#[test]
fn duplicates_that_differ_in_case_alone_are_refused() {
    let found = errors(&SpecText {
        nodes: "H:1,h:1,x:1",
        server_ids: "a,b,A",
        ..VALID
    });
    let lines: Vec<String> = found.iter().map(ToString::to_string).collect();
    insta::assert_snapshot!(lines.join("\n"));
}

#[test]
fn a_nonvoter_named_twice_is_refused() {
    let found = errors(&SpecText {
        nonvoters: "b,b",
        ..VALID
    });
    assert!(matches!(
        found.as_slice(),
        [SpecError::Duplicate {
            field: SpecField::Nonvoters,
            position: 2,
            first: 1,
            ..
        }]
    ));
}

#[test]
fn the_leader_must_be_a_voter_of_the_cluster() {
    let leader = "z".to_owned();
    assert_eq!(
        errors(&SpecText {
            initial_leader: "z",
            ..VALID
        }),
        [SpecError::UnknownLeader { leader }]
    );
    let leader = "a".to_owned();
    assert_eq!(
        errors(&SpecText {
            nonvoters: "a",
            ..VALID
        }),
        [SpecError::NonvotingLeader { leader }]
    );
}

#[test]
fn a_nonvoter_must_be_a_server() {
    let item = "z".to_owned();
    assert_eq!(
        errors(&SpecText {
            nonvoters: "b,z",
            ..VALID
        }),
        [SpecError::UnknownNonvoter { position: 2, item }]
    );
}

#[test]
fn a_cluster_needs_a_voter() {
    assert!(
        errors(&SpecText {
            nonvoters: "a,b,c",
            ..VALID
        })
        .contains(&SpecError::NoVoter)
    );
}

#[test]
fn initial_term_must_leave_space_for_the_first_election() {
    assert_eq!(
        errors(&SpecText {
            initial_term: 0,
            ..VALID
        }),
        [SpecError::ZeroTerm]
    );

    // The plan uses one term for each of the three voters, and the election uses one more.
    let max = MAX_INDEX_OR_TERM - 4;
    assert!(
        ClusterSpec::parse(&SpecText {
            initial_term: max,
            ..VALID
        })
        .is_ok()
    );
    let found = errors(&SpecText {
        initial_term: max + 1,
        ..VALID
    });
    assert_eq!(found, [SpecError::TermTooHigh { term: max + 1, max }]);

    // An open election needs only its own term.
    let open = SpecText {
        initial_term: MAX_INDEX_OR_TERM - 1,
        election: Election::Open,
        ..VALID
    };
    assert!(ClusterSpec::parse(&open).is_ok());
    assert!(
        ClusterSpec::parse(&SpecText {
            initial_term: MAX_INDEX_OR_TERM,
            ..open
        })
        .is_err()
    );
}

#[test]
fn all_errors_are_reported_at_once() {
    let text = SpecText {
        nodes: "a,b:1",
        server_ids: "a,,c",
        initial_leader: "z",
        initial_term: 0,
        ..VALID
    };
    let lines = ClusterSpec::parse(&text).unwrap_err().to_string();
    insta::assert_snapshot!(lines);
}

#[test]
fn an_even_number_of_voters_is_a_warning() {
    assert_eq!(ClusterSpec::parse(&VALID).unwrap().warnings(), []);
    let even = ClusterSpec::parse(&SpecText {
        nonvoters: "b",
        ..VALID
    })
    .unwrap();
    assert_eq!(even.warnings(), [SpecWarning::EvenVoters { voters: 2 }]);
    insta::assert_snapshot!(even.warnings()[0]);
}

/// Returns the position and address of each unreachable server, and asserts that each also has a
/// warning.
fn unreachable_addresses(nodes: &str) -> Vec<(usize, String)> {
    let spec = ClusterSpec::parse(&SpecText { nodes, ..VALID }).unwrap();
    let mut addresses = Vec::new();
    for error in spec.reachability_errors() {
        let SpecError::UnreachableAddress { position, item, .. } = error else {
            panic!("{nodes}: {error}")
        };
        addresses.push((position, item));
    }
    assert_eq!(spec.warnings().len(), addresses.len(), "{nodes}");
    addresses
}

#[test]
fn unreachable_addresses_are_reported() {
    assert_eq!(unreachable_addresses("127.0.0.1:1,[::1]:2,localhost:3"), []);
    assert_eq!(
        unreachable_addresses("127.0.0.1:1,b:2,c:3"),
        [(1, "127.0.0.1:1".to_owned())]
    );
    assert_eq!(
        unreachable_addresses("a:1,[::]:2,c:3"),
        [(2, "[::]:2".to_owned())]
    );
    assert_eq!(
        unreachable_addresses("localhost:1,127.0.0.1:1,[::1]:2"),
        [(2, "127.0.0.1:1".to_owned())]
    );
    let single_server = SpecText::new("0.0.0.0:1", "a", "a");
    let id = "a".to_owned();
    let address = "0.0.0.0:1".to_owned();
    assert_eq!(
        ClusterSpec::parse(&single_server).unwrap().warnings(),
        [SpecWarning::Unspecified { id, address }]
    );
}

/// Builds a configuration of voters from pairs of id and address.
fn voters(servers: &[(&str, &str)]) -> Configuration {
    servers
        .iter()
        .map(|&(id, address)| Server {
            suffrage: Suffrage::Voter,
            id: id.into(),
            address: address.into(),
        })
        .collect()
}

#[test]
fn common_member_is_found_in_any_spelling_of_its_address() {
    let cluster = voters(&[("a", "a.test:1"), ("b", "[2001:db8::1]:1")]);
    for same in [("a", "A.test.:1"), ("b", "[2001:db8:0::1]:1")] {
        assert!(
            have_common_member(&cluster, &voters(&[("c", "c.test:1"), same])),
            "{same:?}"
        );
        assert!(have_common_member(&voters(&[same]), &cluster), "{same:?}");
    }
    for other in [("a", "a.test:2"), ("b", "a.test:1")] {
        assert!(
            !have_common_member(&cluster, &voters(&[other])),
            "{other:?}"
        );
    }
}
