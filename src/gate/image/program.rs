//! Puts the user's own program into an otherwise empty image.

use std::path::Path;

use bollard::body_try_stream;
use bollard::query_parameters::BuildImageOptionsBuilder;
use futures_util::TryStreamExt;

use super::{Image, inspect};
use crate::durable::read_input;
use crate::gate::docker::archive::{ArchiveBuilder, FileOwner};
use crate::gate::docker::{connect, with_upload_timeout};
use crate::gate::{Error, sha256};

/// The maximum size of a program. op-conductor has less than 100 MiB.
const MAX_PROGRAM_LEN: u64 = 1 << 30;

/// The label lets `gate --clean` remove the image.
const DOCKERFILE: &str = "\
FROM scratch
LABEL op-conductor-init.managed=true
COPY op-conductor /op-conductor
ENTRYPOINT [\"/op-conductor\"]
";

/// Returns the image of the program at `path`, and builds it if the daemon does not have it. The tag
/// is the program's checksum.
pub(super) async fn get_for_program(path: &Path) -> Result<Image, Error> {
    let program = read_input(path, MAX_PROGRAM_LEN).map_err(|error| Error::UnreadableProgram {
        reason: crate::report::with_sources(&error),
    })?;
    let checksum = sha256(&program);
    let name = format!("op-conductor-init/program:sha256-{checksum}");

    let docker = connect().await?;
    if docker.inspect_image(&name).await.is_err() {
        let mut context = ArchiveBuilder::new(FileOwner::ROOT)?;
        context.add_files(&[
            ("Dockerfile", DOCKERFILE.as_bytes()),
            ("op-conductor", &program),
        ])?;
        let body = body_try_stream(context.into_stream()?);
        let options = BuildImageOptionsBuilder::new()
            .t(&name)
            .rm(true)
            .forcerm(true)
            .build();
        let docker = with_upload_timeout(&docker);
        let mut updates = docker.build_image(options, None, Some(body));
        while updates.try_next().await?.is_some() {}
    }
    Ok(Image {
        program_sha256: Some(checksum),
        ..inspect(&docker, &name).await?
    })
}
