"""Builds the container images from local programs. They have the names that the manifests use, so nothing is pulled."""

import hashlib
import io
import json
import re
import subprocess
import tarfile
from pathlib import Path

import paths

PAUSE_IMAGE = "localhost/pause:test"
STACK_IMAGE = "localhost/op-stack:test"


def kustomized_image(name: str) -> str:
    """Returns the image that kustomization.yaml substitutes for `name`."""
    kustomization = (paths.REPOSITORY / "deploy/kubernetes/kustomization.yaml").read_text()
    (new_name, tag) = re.findall(rf"{{ name: {name}, (?:newName: (\S+), )?newTag: (\S+) }}", kustomization)[0]
    return f"{new_name or name}:{tag}"


def rclone_image() -> str:
    example = (paths.REPOSITORY / "deploy/kubernetes/examples/rclone.yaml").read_text()
    return re.findall(r"image: (\S+)", example)[0]


def build_all() -> None:
    programs = paths.PROGRAMS / "bin"
    shell = {"bin/busybox": programs / "busybox"}
    stack = {"bin/op-node": paths.ORACLE_BIN / "op-node", "bin/op-geth": paths.ORACLE_BIN / "op-geth"}
    conductor = {"bin/op-conductor": paths.ORACLE_BIN / "op-conductor-v0.9.4"}

    paths.IMAGES.mkdir(parents=True)
    build(PAUSE_IMAGE, shell, {"Entrypoint": ["sleep", "86400"], "User": "65535"})
    build(STACK_IMAGE, shell | stack | {"bin/op-reth": paths.TEST_DIR / "op-reth.sh"}, {})
    build(kustomized_image("busybox"), shell, {"Cmd": ["sh"]})
    # The remaining images have no shell, so that the manifests cannot come to depend on one.
    build(kustomized_image("kubectl"), {"bin/kubectl": programs / "kubectl"}, {"Entrypoint": ["kubectl"]})
    build(rclone_image(), {"bin/rclone": programs / "rclone"}, {"Entrypoint": ["rclone"]})
    build(kustomized_image("op-conductor"), conductor, {"Cmd": ["op-conductor"]})
    build(
        kustomized_image("op-conductor-init"),
        {"op-conductor-init": paths.PROGRAM},
        {"Entrypoint": ["/op-conductor-init"], "User": "65532:65532"},
    )


def build(name: str, programs: dict[str, Path], settings: dict[str, object]) -> None:
    """Writes an image with one layer, in the format of `docker save`. The keys of `programs` are paths in the image."""
    layer = build_layer(programs)
    config = {
        "os": "linux",
        "architecture": subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip(),
        "config": {"Env": ["PATH=/bin"], **settings},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
    with tarfile.open(paths.IMAGES / (re.sub(r"\W", "-", name) + ".tar"), "w") as archive:
        add_file(archive, "layer.tar", layer)
        add_file(archive, "config.json", json.dumps(config).encode())
        add_file(archive, "manifest.json", json.dumps(manifest).encode())


def build_layer(programs: dict[str, Path]) -> bytes:
    # A position-independent Go program needs the loader, although ldd reports that it is static.
    loader = {name: source for name, source in shared_libraries(Path("/bin/sh")).items() if source.name.startswith("ld-")}
    files = programs | loader
    for program in programs.values():
        files |= shared_libraries(program)

    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        add_entry(archive, "tmp", tarfile.DIRTYPE)
        for name, source in files.items():
            add_file(archive, name, source.read_bytes())
        if "bin/busybox" in files:
            applets = subprocess.check_output([files["bin/busybox"], "--list"], text=True).split()
            for applet in sorted(set(applets) - {"busybox"}):
                add_entry(archive, f"bin/{applet}", tarfile.SYMTYPE, target="busybox")
    return buffer.getvalue()


def shared_libraries(program: Path) -> dict[str, Path]:
    """Returns the libraries and the loader of a program, by their path in the image. A static program has none."""
    listing = subprocess.run(["ldd", program.resolve()], capture_output=True, text=True, check=False).stdout
    libraries = {}
    for name, resolved in re.findall(r"^\s*(\S+)(?: => (\S+))? \(0x", listing, re.MULTILINE):
        if name.startswith("/"):
            libraries[name.lstrip("/")] = Path(name)
        elif resolved:
            libraries[f"lib/{name}"] = Path(resolved)
    return libraries


def add_file(archive: tarfile.TarFile, name: str, content: bytes) -> None:
    entry = tarfile.TarInfo(name)
    entry.mode = 0o755
    entry.size = len(content)
    archive.addfile(entry, io.BytesIO(content))


def add_entry(archive: tarfile.TarFile, name: str, entry_type: bytes, target: str = "") -> None:
    """Adds a world-writable directory or a symbolic link."""
    entry = tarfile.TarInfo(name)
    entry.type = entry_type
    entry.mode = 0o1777
    entry.linkname = target
    archive.addfile(entry)
