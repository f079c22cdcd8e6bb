#!/usr/bin/python3 -B
# SPDX-License-Identifier: Apache-2.0
"""The host image's update back end on a directory, a publisher of updates, and their server.

Kedge, gpg and curl are real. There are stand-ins for systemd-sysupdate, systemd-boot and systemd-bless-boot.
As a program, this file is kedge-update for the directory $STATE_DIRECTORY/root.
"""
import contextlib
import hashlib
import http.server
import os
import pathlib
import re
import select
import socket
import socketserver
import subprocess
import sys
import threading
import time
import urllib.parse
import uuid

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "deploy/os"))
from kedge_os import cli, host, update, update_list, update_site  # noqa: E402

__all__ = ["host", "update", "update_list", "update_site"]  # for the tests
DAY_S = 86400
real_attempt = host.attempt


class Machine:
    def __init__(self, root):
        self.root = pathlib.Path(root)

    def put(self, name, content):
        file = self.root / name.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content.encode() if isinstance(content, str) else content)

    def install(self, version, url, keyring):
        for directory in (update.ENTRIES, update.STAGED):
            self.put(f"{directory}/kedge_{version}.efi", "UKI")
        self.put("/slots/" + version, "")
        self.put(update.URL, url)
        self.put(update_list.KEYRINGS[-1], keyring)
        self.put(update.DPKG_STATUS, "Package: libc6\nStatus: install ok installed\nVersion: 1\n\n"
                                     "Package: bash\nStatus: install ok installed\nVersion: 1\n")
        self.boot()

    def entries(self):
        return sorted(file.stem.removeprefix("kedge_") for file in (self.root / update.ENTRIES[1:]).iterdir())

    def rename(self, old, new):
        directory = self.root / update.ENTRIES[1:]
        (directory / f"kedge_{old}.efi").rename(directory / f"kedge_{new}.efi")

    def boot(self, choice=None, age_days=0):
        """systemd-boot: entries without tries go last, and otherwise the newest goes first."""
        found = [re.fullmatch(r"([^+]+)(?:\+(\d+)(?:-(\d+))?)?", name) for name in self.entries()]
        best = max(found, key=lambda f: (f[1] == choice, f[2] != "0", [int(n) for n in re.findall(r"\d+", f[1])]))
        assert (self.root / "slots" / best[1]).exists(), "the kernel has outlived its root"
        if best[2]:
            self.rename(best[0], f"{best[1]}+{max(int(best[2]) - 1, 0)}-{int(best[3] or 0) + 1}")
        self.put("/usr/lib/os-release", f"IMAGE_VERSION={best[1]}\nIMAGE_BUILT={int(time.time()) - age_days * DAY_S}\n")
        return best[1]

    def bless(self):
        self.rename(next(name for name in self.entries() if name.partition("+")[0] == host.version()), host.version())

    def sysupdate(self, verb):
        if verb == "vacuum":
            for slot in (self.root / "slots").iterdir():
                if slot.name != host.version():
                    slot.unlink()
            return
        for transfer in sorted(self.root.glob("run/sysupdate.d/*.transfer")):
            directory, pattern = re.search(r"Type=regular-file\nPath=(.*)\nMatchPattern=(.*)\n\[Target",
                                           transfer.read_text()).groups()
            (file,) = host.path(directory).glob(pattern.replace("@v", verb).replace("@u", "?" * 36))
            self.put({".root": "/slots/" + verb, ".verity": "/verity"}.get(file.suffix, f"{update.STAGED}/{file.name}"),
                     file.read_bytes())

    def attempt(self, *argv, stdin=""):
        if argv[0].endswith("systemd-sysupdate"):
            self.sysupdate(argv[-1])
        elif argv == ("systemctl", "start", "systemd-bless-boot.service"):
            self.bless()
        else:
            return real_attempt(*argv, stdin=stdin)
        return subprocess.CompletedProcess(argv, 0, "", "")


class Publisher:
    """Writes an update directory as deploy/os/build.sh does."""

    def __init__(self, directory):
        self.home, self.dir = pathlib.Path(directory, "gnupg"), pathlib.Path(directory, "updates")
        self.home.mkdir(0o700)
        self.dir.mkdir()

    def gpg(self, *words):
        return subprocess.run(["gpg", "--homedir", self.home, "--batch", "--yes", "--passphrase", "", *words],
                              check=True, capture_output=True).stdout

    def create_key(self, name, *options, expiry="never"):
        self.gpg(*options, "--quick-gen-key", name + "@example.org", "ed25519", "sign", expiry)
        return self.gpg("--export", name + "@example.org")

    def sign(self, *keys, options=()):
        self.gpg(*options, *(f"--local-user={key}@example.org" for key in keys), "--output",
                 self.dir / "SHA256SUMS.gpg", "--detach-sign", self.dir / "SHA256SUMS")

    def publish(self, version, root_bytes=4096):
        """Returns the root file system."""
        root = bytes(1024) + os.urandom(root_bytes - 1024)
        files = {f"kedge_{version}_{uuid.uuid4()}.root": root,
                 f"kedge_{version}_{uuid.uuid4()}.verity": b"verity\0\0" + bytes(504) + os.urandom(3584),
                 f"kedge_{version}.efi": b"MZ" + bytes(510) + os.urandom(3001),
                 f"kedge_{version}.packages": b"libc6\t2\tglibc\t2\nbash\t1\tbash\t1\nkedge\t9\tkedge\t9\n"}
        with open(self.dir / "SHA256SUMS", "a") as sums:
            for name, content in files.items():
                (self.dir / name).write_bytes(content)
                print(f"{hashlib.sha256(content).hexdigest()}  {name}", file=sums)
        self.sign("owner")
        return root

    def close(self):
        subprocess.run(["gpgconf", "--homedir", self.home, "--kill", "gpg-agent"], check=True)


class Request(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        server = self.server
        file = server.dir / urllib.parse.urlsplit(self.path).path.lstrip("/")
        if server.is_down or not file.exists():
            self.send_error(503 if server.is_down else 404)
            return
        content, start = file.read_bytes(), int(re.sub(r"\D", "", self.headers.get("Range", "0")))
        self.send_response(206 if start else 200)
        if start:
            self.send_header("Content-Range", f"bytes {start}-{len(content) - 1}/{len(content)}")
        self.send_header("Content-Length", str(len(content) - start))
        self.end_headers()
        end = server.cuts.pop(0) if server.cuts and file.suffix == ".root" else len(content)
        server.sent += end - start
        self.wfile.write(content[start:end])

    def log_message(self, *_):
        pass


class Server(http.server.ThreadingHTTPServer):
    """Also a proxy for any name. It breaks the transfer of a root file system at each offset in @cuts."""

    def __init__(self, directory, context=None):
        super().__init__(("127.0.0.1", 0), Request)
        if context:
            self.socket = context.wrap_socket(self.socket, server_side=True)
        self.dir, self.cuts, self.sent, self.is_down = directory, [], 0, False
        self.url = "%s://127.0.0.1:%d" % ("https" if context else "http", self.server_port)
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class Line(socketserver.ThreadingTCPServer):
    """Forwards to @address, counts what that sends, and breaks the connection at each count in @cuts."""
    daemon_threads = True

    def __init__(self, address):
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.address, self.cuts, self.sent = address.split(":"), [], 0
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def finish_request(self, request, _):
        with contextlib.suppress(OSError), socket.create_connection(self.address) as far:
            while data := (source := select.select([request, far], [], [])[0][0]).recv(1 << 16):
                (request if source is far else far).sendall(data)
                self.sent += len(data) * (source is far)
                if self.cuts and self.sent > self.cuts[0]:
                    del self.cuts[0]
                    return

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


if __name__ == "__main__":
    host.ROOT = pathlib.Path(os.environ["STATE_DIRECTORY"], "root")
    host.attempt = Machine(host.ROOT).attempt
    sys.exit(cli.main(sys.argv[1:] if sys.argv[1] == "offer" else ["update", *sys.argv[1:]]))
