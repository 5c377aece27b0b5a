//! Creates a container, and gives its files to the user that it runs as.

use std::io::Read;
use std::path::PathBuf;

use bollard::query_parameters::{
    DownloadFromContainerOptionsBuilder, UploadToContainerOptionsBuilder,
};
use bollard::{Docker, body_try_stream};
use futures_util::TryStreamExt;

use super::spec::{ContainerSpec, DataDir, Storage};
use crate::gate::docker::archive::{ArchiveBuilder, FileOwner};
use crate::gate::docker::network::Network;
use crate::gate::docker::{is_not_found, remove_container, with_upload_timeout};
use crate::gate::image::Image;
use crate::gate::{Cause, Error};

/// The maximum length of the archive that contains an image's `/etc/passwd`.
const MAX_PASSWD_ARCHIVE_LEN: usize = 16 << 20;
/// The maximum number of symbolic links that lead to an image's `/etc/passwd`.
const MAX_LINK_COUNT: usize = 8;

/// Creates the container `name` with its files, and returns their owner.
pub(super) async fn create(
    network: &Network,
    name: &str,
    spec: &ContainerSpec<'_>,
) -> Result<FileOwner, Error> {
    let mut request = spec.to_create_request(network.name())?;
    if !spec.image.is_read_only {
        network.create_container(name, request).await?;
        return upload_files(&network.docker, name, spec).await;
    }

    // Docker cannot change the owner of a volume in a read-only container. So another container
    // fills the volumes, like an init container in Kubernetes.
    let loader = format!("{name}-loader");
    network
        .create_container(&loader, spec.to_loader_request(network.name()))
        .await?;
    let owner = upload_files(&network.docker, &loader, spec).await?;
    request.host_config.get_or_insert_default().volumes_from = Some(vec![loader.clone()]);
    network.create_container(name, request).await?;
    // The volumes stay until their last container is removed.
    remove_container(&network.docker, &loader).await?;
    Ok(owner)
}

/// Uploads the files of `spec` to a container, and returns their owner.
async fn upload_files(
    docker: &Docker,
    container: &str,
    spec: &ContainerSpec<'_>,
) -> Result<FileOwner, Error> {
    let owner = find_file_owner(docker, container, spec.image).await?;
    if spec.data_dir.is_none() && spec.files.is_empty() {
        return Ok(owner);
    }
    let mut archive = ArchiveBuilder::new(owner)?;
    if let Some(DataDir {
        path,
        storage: Storage::Copy(source),
    }) = spec.data_dir
    {
        // In a deployment, the user can write to the whole storage volume.
        if let Some((volume, _)) = path.split_once('/') {
            archive.add_empty_directory(volume)?;
        }
        archive.add_directory(path, source)?;
    }
    archive.add_files(spec.files)?;
    upload_archive(docker, container, archive).await?;
    Ok(owner)
}

/// Unpacks `archive` in the root directory of a container.
async fn upload_archive(
    docker: &Docker,
    container: &str,
    archive: ArchiveBuilder,
) -> Result<(), Error> {
    let body = body_try_stream(archive.into_stream()?);
    let options = UploadToContainerOptionsBuilder::new().path("/").build();
    with_upload_timeout(docker)
        .upload_to_container(container, Some(options), body)
        .await?;
    Ok(())
}

/// Returns the ids of the user that `image` runs as. A name is looked up in `container`.
async fn find_file_owner(
    docker: &Docker,
    container: &str,
    image: &Image,
) -> Result<FileOwner, Error> {
    if let Some(numeric_owner) = image.user.file_owner("") {
        return Ok(numeric_owner);
    }
    let passwd = read_passwd(docker, container).await?;
    image
        .user
        .file_owner(&passwd)
        .ok_or_else(|| Error::NoImage {
            image: image.name.clone(),
            reason: Cause::UnknownUser {
                name: image.user.name().to_owned(),
            },
        })
}

/// Returns a container's `/etc/passwd`. The text is empty if there is no such regular file.
async fn read_passwd(docker: &Docker, container: &str) -> Result<String, Error> {
    let mut path = PathBuf::from("/etc/passwd");
    for _ in 0..=MAX_LINK_COUNT {
        let options = DownloadFromContainerOptionsBuilder::new()
            .path(&path.to_string_lossy())
            .build();
        let mut chunks = docker.download_from_container(container, Some(options));
        let mut archive = Vec::new();
        while archive.len() < MAX_PASSWD_ARCHIVE_LEN {
            match chunks.try_next().await {
                Ok(Some(chunk)) => archive.extend_from_slice(&chunk),
                Ok(None) => break,
                Err(error) if is_not_found(&error) => break,
                Err(error) => return Err(error.into()),
            }
        }
        match parse_first_entry(&archive) {
            Some(Entry::File(text)) => return Ok(text),
            Some(Entry::Link(target)) => path = path.with_file_name("").join(target),
            None => break,
        }
    }
    Ok(String::new())
}

/// The content of a path in a container.
enum Entry {
    File(String),
    Link(PathBuf),
}

/// Returns the first entry of a tar archive, if it can be read.
fn parse_first_entry(archive: &[u8]) -> Option<Entry> {
    let mut archive = tar::Archive::new(archive);
    let mut entry = archive.entries().ok()?.next()?.ok()?;
    if let Some(target) = entry.link_name().ok()? {
        return Some(Entry::Link(target.into_owned()));
    }
    let mut content = Vec::new();
    entry.read_to_end(&mut content).ok()?;
    Some(Entry::File(String::from_utf8_lossy(&content).into_owned()))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bollard::API_DEFAULT_VERSION;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    /// Returns a client with a timeout of one second, whose daemon takes longer for its one response.
    async fn connect_to_slow_daemon() -> Docker {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("tcp://{}", listener.local_addr().unwrap());
        tokio::spawn(async move {
            let (mut connection, _) = listener.accept().await.unwrap();
            tokio::time::sleep(Duration::from_secs(2)).await;
            let response = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
            connection.write_all(response).await.unwrap();
            connection.read_to_end(&mut Vec::new()).await.unwrap();
        });
        Docker::connect_with_http(&url, 1, API_DEFAULT_VERSION).unwrap()
    }

    #[tokio::test]
    async fn upload_may_take_longer_than_other_requests() {
        let docker = connect_to_slow_daemon().await;
        let archive = ArchiveBuilder::new(FileOwner::ROOT).unwrap();
        upload_archive(&docker, "server", archive).await.unwrap();
    }

    #[tokio::test]
    async fn request_that_times_out_is_not_a_missing_daemon() {
        // The connection is established, but never accepted.
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("tcp://{}", listener.local_addr().unwrap());
        let docker = Docker::connect_with_http(&url, 1, API_DEFAULT_VERSION).unwrap();
        let error = remove_container(&docker, "server").await.unwrap_err();
        assert!(matches!(error, Error::DockerRequestTimeout), "{error}");
    }
}
