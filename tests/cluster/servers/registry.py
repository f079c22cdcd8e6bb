# SPDX-License-Identifier: Apache-2.0
"""A real container registry with TLS and a password on loopback, and images for it."""
import hashlib
import io
import json
import os
import pathlib
import shutil
import socket
import subprocess
import tarfile

import harness
import previous_release

USER, PASSWORD = "otto", "correct horse"
CACHE = os.path.join(harness.ROOT, "build", "cache")  # has the guest's kernel


class Registry:
    """`environment` is that of a user who trusts its certificate, and has not logged in."""

    def __init__(self, directory):
        self.directory = directory
        with socket.create_server(("127.0.0.1", 0)) as probe:
            self.host = "127.0.0.1:%d" % probe.getsockname()[1]
        trusted = "%s/home/.config/containers/certs.d/%s" % (directory, self.host)
        os.makedirs(trusted)
        os.makedirs(directory + "/cache/kedge/container")
        for kernel in os.scandir(CACHE + "/kedge/container"):
            shutil.copytree(kernel.path, "%s/cache/kedge/container/%s" % (directory, kernel.name))
        self.environment = {"HOME": directory + "/home", "XDG_CACHE_HOME": directory + "/cache", "TMPDIR": directory}
        self.run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
                 "/CN=registry", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "key.pem", "-out",
                 trusted + "/ca.crt")
        self.run("htpasswd", "-Bbc", "passwords", USER, PASSWORD)
        with open(directory + "/registry.yml", "w", encoding="utf-8") as f:
            json.dump({"version": "0.1", "storage": {"filesystem": {"rootdirectory": directory + "/storage"}},
                       "auth": {"htpasswd": {"realm": "test", "path": directory + "/passwords"}},
                       "http": {"addr": self.host,
                                "tls": {"certificate": trusted + "/ca.crt", "key": directory + "/key.pem"}}}, f)
        with open(directory + "/registry.log", "wb") as log:
            self.server = subprocess.Popen(["docker-registry", "serve", directory + "/registry.yml"], stdout=log,
                                           stderr=log)

    def run(self, *argv):
        subprocess.run(argv, cwd=self.directory, env={**os.environ, **self.environment}, capture_output=True,
                       check=True)

    def listens(self):
        with socket.socket() as s:
            return s.connect_ex(("127.0.0.1", int(self.host.split(":")[1]))) == 0

    def close(self):
        self.server.kill()
        self.server.wait()

    def push(self, name, layers, architecture="amd64", compression="gzip", **config):
        """@layers are results of layer(). Returns the image's reference."""
        layout = self.directory + "/layout"
        shutil.rmtree(layout, ignore_errors=True)
        os.makedirs(layout + "/blobs/sha256")

        def blob(kind, data):
            digest = hashlib.sha256(data).hexdigest()
            with open("%s/blobs/sha256/%s" % (layout, digest), "wb") as f:
                f.write(data)
            return {"mediaType": "application/vnd.oci.image." + kind, "digest": "sha256:" + digest, "size": len(data)}

        blobs = [blob("layer.v1.tar", data) for data in layers]
        settings = {"os": "linux", "architecture": architecture, "config": config,
                    "rootfs": {"type": "layers", "diff_ids": [b["digest"] for b in blobs]}}
        manifest = {"schemaVersion": 2, "config": blob("config.v1+json", json.dumps(settings).encode()),
                    "layers": blobs}
        for file, content in (("oci-layout", {"imageLayoutVersion": "1.0.0"}),
                              ("index.json", {"schemaVersion": 2,
                                              "manifests": [blob("manifest.v1+json", json.dumps(manifest).encode())]})):
            with open("%s/%s" % (layout, file), "w", encoding="utf-8") as f:
                json.dump(content, f)
        reference = "docker://%s/%s" % (self.host, name)
        self.run("skopeo", "copy", "--dest-creds", USER + ":" + PASSWORD, "--dest-compress-format", compression,
                 "oci:" + layout, reference)
        return reference


class Builder:
    """The worker has no privileges, so it gets programs that it can reach, and the kernel that it would download."""

    def configure(self, i):
        super().configure(i)
        node = self.node(i)
        node.bin = self.root + "/bin"
        if not os.path.exists(node.bin):
            os.chmod(self.root, 0o711)
            os.mkdir(node.bin)
            previous_release.install(node, harness.BUILD)
            for name in ("kedge-container", "kedge-init", "kedge-layers", "kedge-convert", "kedge-git"):
                shutil.copy2(os.path.join(harness.BUILD, name), node.bin)
            self.registry = Registry(self.root + "/registry")
            self.ca, = map(str, pathlib.Path(self.root, "registry").rglob("ca.crt"))
        harness.set_option(node.dir + "/kedge.conf", "jobs", "ca-file", self.ca)
        provide_kernel(node.dir)


def provide_kernel(data_directory):
    """As if the node's worker had downloaded it. It is for kedged to let the worker into `images`."""
    os.makedirs(data_directory + "/images", 0o700, exist_ok=True)
    shutil.copytree(CACHE + "/kedge", data_directory + "/images/build-cache/kedge", dirs_exist_ok=True)
    subprocess.run("chown -R kedge-worker . 2>/dev/null || chown -R nobody .", shell=True, check=True,
                   cwd=data_directory + "/images/build-cache")


def layer(files, links=None, owner=0):
    """@files maps a path to its content, or to None for a directory. @links maps a path to its target."""
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w") as archive:
        for path, target in (links or {}).items():
            info = tarfile.TarInfo(path)
            info.type, info.linkname = tarfile.SYMTYPE, target
            archive.addfile(info)
        for path, content in files.items():
            info = tarfile.TarInfo(path)
            info.type = tarfile.DIRTYPE if content is None else tarfile.REGTYPE
            info.size, info.mode, info.uid, info.gid = len(content or b""), 0o755, owner, owner
            archive.addfile(info, io.BytesIO(content or b""))
    return data.getvalue()


def busybox(files=None):
    with open(shutil.which("busybox"), "rb") as f:
        return layer({"bin/busybox": f.read(), **(files or {})}, {"bin/sh": "busybox"})
