#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Writes the driver's container image as an archive, and prints the Debian packages that it has files of.

usage: image.py TREE VERSION ARCHIVE

TREE has the driver's own files. The file system tools and their libraries are this machine's. With the same packages,
the archive is the same. It is in both the OCI and Docker's format.
"""
import gzip
import hashlib
import io
import json
import os
import pathlib
import re
import subprocess
import sys
import tarfile

TOOLS = ("blkid", "e2fsck", "mkfs.ext4", "mkfs.xfs", "mount", "resize2fs", "umount", "xfs_growfs")
PATH = ("/usr/sbin", "/usr/bin")
OCI = "application/vnd.oci.image."
Files = dict[str, bytes]


def output(*argv: str) -> str:
    return subprocess.run(argv, stdout=subprocess.PIPE, text=True, check=True).stdout


def tar(files: Files) -> bytes:
    """Only programs and libraries are executable, and nothing is setuid."""
    result = io.BytesIO()
    directories = {str(parent) for name in files for parent in pathlib.PurePath(name).parents} - {"."}
    with tarfile.open(fileobj=result, mode="w", format=tarfile.PAX_FORMAT) as out:
        for name in sorted({*files, *directories}):
            entry, content = tarfile.TarInfo(name), files.get(name, b"")
            entry.type = tarfile.DIRTYPE if name in directories else tarfile.REGTYPE
            entry.mode = 0o755 if name in directories or content.startswith(b"\x7fELF") else 0o644
            entry.size = len(content)
            out.addfile(entry, io.BytesIO(content))
    return result.getvalue()


def archive(name: str, files: Files, entrypoint: list[str]) -> bytes:
    blobs: Files = {}

    def encode(value: object) -> bytes:
        return json.dumps(value, sort_keys=True).encode()

    def add(media_type: str, content: bytes) -> dict[str, object]:
        digest = hashlib.sha256(content).hexdigest()
        blobs["blobs/sha256/" + digest] = content
        return {"mediaType": OCI + media_type, "digest": "sha256:" + digest, "size": len(content)}

    root, platform = tar(files), {"architecture": "amd64", "os": "linux"}
    layer = add("layer.v1.tar+gzip", gzip.compress(root, 6, mtime=0))
    config = add("config.v1+json", encode({
        **platform, "config": {"Entrypoint": entrypoint, "Env": ["PATH=" + ":".join(PATH)]},
        "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(root).hexdigest()]}}))
    layer_path, config_path = blobs
    manifest = add("manifest.v1+json", encode({"schemaVersion": 2, "mediaType": OCI + "manifest.v1+json",
                                               "config": config, "layers": [layer]}))
    names = {"io.containerd.image.name": name, "org.opencontainers.image.ref.name": name.rpartition(":")[2]}
    manifest.update(platform=platform, annotations=names)
    index = {"schemaVersion": 2, "manifests": [manifest]}
    return tar({**blobs, "oci-layout": encode({"imageLayoutVersion": "1.0.0"}), "index.json": encode(index),
                "manifest.json": encode([{"Config": config_path, "RepoTags": [name], "Layers": [layer_path]}])})


def tool_paths() -> list[str]:
    programs = []
    for tool in TOOLS:
        found = [f"{directory}/{tool}" for directory in PATH if os.path.exists(f"{directory}/{tool}")]
        if not found:
            sys.exit(f"image.py: {tool} is missing; run deploy/install-deps.sh kubernetes")
        programs.append(found[0])
    return sorted({*programs, *re.findall(r"(/\S+) \(0x", output("ldd", *programs))})


def package_of(path: str) -> str:
    """dpkg knows a file either with or without /usr."""
    real = os.path.realpath(path)
    found = subprocess.run(["dpkg-query", "-S", real, real.removeprefix("/usr")], capture_output=True, text=True,
                           check=False).stdout
    owner = re.search(r"^(\S+): /", found, re.MULTILINE)
    if not owner:
        sys.exit(f"image.py: {path} belongs to no Debian package")
    return owner[1]


def main() -> None:
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    tree, version, destination = pathlib.Path(sys.argv[1]), sys.argv[2], pathlib.Path(sys.argv[3])
    paths = tool_paths()
    packages = sorted(set(map(package_of, paths)))
    paths += ["/etc/os-release", *(f"/usr/share/doc/{package.split(':')[0]}/copyright" for package in packages),
              *map(str, pathlib.Path("/usr/share/common-licenses").iterdir())]
    files = {path[1:]: pathlib.Path(path).read_bytes() for path in paths}
    files.update({str(path.relative_to(tree)): path.read_bytes() for path in tree.rglob("*") if path.is_file()})
    files["var/lib/dpkg/status"] = output("dpkg-query", "-s", *packages).encode()  # for vulnerability scanners
    destination.write_bytes(archive("localhost/kedge-kubernetes:" + version, files, ["/usr/bin/kedge-kubernetes"]))
    print(output("dpkg-query", "-W", "-f", "deb ${Package} ${Version} ${source:Package} ${source:Version}\n",
                 *packages), end="")


if __name__ == "__main__":
    main()
