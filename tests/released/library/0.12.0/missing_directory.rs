//! Creates and matches `gate::Error::DirectoryMissing`, which 0.12.0 added.

use std::error::Error;

pub fn main() -> Result<(), Box<dyn Error>> {
    #[cfg(feature = "gate")]
    gate::check_error_names_the_directory();
    Ok(())
}

#[cfg(feature = "gate")]
mod gate {
    use op_conductor_init::gate::Error;

    fn missing_directory(error: &Error) -> Option<(&str, &str)> {
        match error {
            Error::DirectoryMissing { node, path } => Some((node, path)),
            _ => None,
        }
    }

    pub fn check_error_names_the_directory() {
        let error = Error::DirectoryMissing { node: "a".to_owned(), path: "/data/a".to_owned() };
        assert_eq!(missing_directory(&error), Some(("a", "/data/a")));
        assert!(error.to_string().contains("/data/a"));
    }
}
