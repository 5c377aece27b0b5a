//! The names that the user has accepted, and the advice that adds more.
//!
//! `--accept` on the command line replaces the list in the configuration file, so the flag in the
//! advice also includes the names that are already accepted.

use super::name::ChangeName;

/// The values of `--accept`, from the command line, the environment or the configuration file.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct AcceptedNames(Vec<ChangeName>);

impl AcceptedNames {
    /// Creates the list, without duplicates. The advice of several changes repeats names.
    pub(crate) fn new(names: &[ChangeName]) -> AcceptedNames {
        let mut accepted = AcceptedNames::default();
        for name in names {
            if !accepted.contains(name) {
                accepted.0.push(name.clone());
            }
        }
        accepted
    }

    /// Parses a value of `--accept`.
    #[cfg(test)]
    pub(in crate::gate) fn parse(list: &str) -> AcceptedNames {
        let names = list.split(',').map(|name| name.parse().unwrap());
        AcceptedNames::new(&Vec::from_iter(names))
    }

    pub(in crate::gate) fn contains(&self, name: &ChangeName) -> bool {
        self.0.iter().any(|own| own.matches(name))
    }

    /// Returns the flag that also accepts `names`. It repeats the accepted names, because a flag
    /// replaces the list of the configuration file.
    pub(in crate::gate) fn flag_with(&self, names: &[ChangeName]) -> String {
        let names = self.0.iter().chain(names).map(ToString::to_string);
        format!("--accept={}", Vec::from_iter(names).join(","))
    }

    pub(in crate::gate) fn names(&self) -> &[ChangeName] {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gate::interface::ChangeKind;

    #[test]
    fn advice_repeats_each_accepted_name_once() {
        let accepted = AcceptedNames::parse("shutdown,flag:a,Flag:--A");
        assert_eq!(
            accepted.flag_with(&[ChangeName::new(ChangeKind::Default, "--b")]),
            "--accept=shutdown,flag:a,default:b"
        );
    }
}
