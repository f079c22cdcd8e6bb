# SPDX-License-Identifier: Apache-2.0
"""The signed list of an update directory: fetching it, verifying it, and the versions that it offers."""
import hashlib
import re
import tempfile
import time
from pathlib import Path
from typing import Callable

from . import host
from .host import Failure

SUMS, SIGNATURE = "SHA256SUMS", "SHA256SUMS.gpg"
KEYRINGS = ("/etc/systemd/import-pubring.gpg", "/usr/lib/systemd/import-pubring.gpg")  # the first replaces the second
PARTS = ("verity", "root", "efi")
LINE = re.compile(r"([0-9a-f]{64}) [ *](kedge_([0-9][0-9A-Za-z.~-]*)(?:_[0-9a-f-]{36})?\.(verity|root|efi|packages))")
SMALL_BYTES_MAX = 16 << 20
CURL_NO_RANGES, CURL_UNTRUSTED = 33, 60
Files = dict[str, tuple[str, str]]  # by suffix: the name and the SHA-256
Reader = Callable[[str], bytes]


def without_login(url: str) -> str:
    return re.sub(r"(?<=://).*@", "", url)


def job_setting(key: str) -> str:
    """From the section jobs of kedge.conf."""
    section = re.search(r"(?ms)^\s*\[jobs\](.*?)(?=^\s*\[|\Z)", host.read(host.NODE_CONF))
    found = re.search(rf"(?m)^\s*{key}\s*[=:](.*?)(\s;.*)?$", section[1] if section else "")
    return found[1].strip() if found else ""


def curl_settings(url: str) -> str:
    """They may contain passwords, and so are not arguments."""
    ca_file = job_setting("ca-file")
    settings = {"url": url, "proxy": job_setting("proxy"), "noproxy": job_setting("no-proxy"), "cacert": ca_file,
                "capath": ca_file and "/etc/ssl/certs"}
    return "".join('%s = "%s"\n' % (key, re.sub(r'["\\]', r"\\\g<0>", value))
                   for key, value in settings.items() if value)


def fetch(url: str, name: str, file: Path, *options: str) -> None:
    done = host.attempt("curl", "--disable", "--config", "-", "--silent", "--show-error", "--fail", "--location",
                        "--globoff", "--proto", "=http,https", "--proxy-anyauth", "--connect-timeout", "30",
                        "--speed-time", "60", "--speed-limit", "1", "--output", str(file), *options,
                        stdin=curl_settings(f"{url.rstrip('/')}/{name}"))
    if done.returncode == CURL_NO_RANGES:
        file.unlink()
        fetch(url, name, file)
        return
    if done.returncode == CURL_UNTRUSTED:
        raise Failure(f"the update server's certificate is not trusted: check [jobs] ca-file and {describe_clock()}")
    if done.returncode != 0:
        cause = re.sub(r"^curl: \(\d+\) ", "", done.stderr.partition("\n")[0])
        raise Failure(f"cannot download {name} from {without_login(url)}: {cause}")


def has_digest(file: Path, digest: str) -> bool:
    with file.open("rb") as content:
        return hashlib.file_digest(content, "sha256").hexdigest() == digest


def complete(url: str, name: str, file: Path) -> None:
    """Resumes for as long as the file grows."""
    while True:
        before = file.stat().st_size
        try:
            fetch(url, name, file, "--continue-at", "-")
            return
        except Failure:
            if not file.exists() or file.stat().st_size <= before:
                raise


def reader_of(url: str) -> Reader:
    def read(name: str) -> bytes:
        with tempfile.NamedTemporaryFile() as file:
            fetch(url, name, Path(file.name), "--max-filesize", str(SMALL_BYTES_MAX))
            return Path(file.name).read_bytes()
    return read


def describe_clock() -> str:
    return time.strftime("the node's clock, which shows %Y-%m-%d", time.gmtime())


def verify(sums: bytes, signature: bytes) -> None:
    """One signature by a trusted key suffices, although gpg fails for the others. Dates in the future are accepted."""
    keyring = next((file for file in map(host.path, KEYRINGS) if file.exists()), host.path(KEYRINGS[-1]))
    with tempfile.TemporaryDirectory() as home:
        Path(home, SUMS).write_bytes(sums)
        Path(home, SIGNATURE).write_bytes(signature)
        done = host.attempt("gpg", "--no-options", "--homedir", home, "--no-default-keyring", "--keyring", str(keyring),
                            "--batch", "--no-autostart", "--no-auto-key-locate", "--trust-model=always",
                            "--ignore-time-conflict", "--ignore-valid-from", "--status-fd=1",
                            "--verify", f"{home}/{SIGNATURE}", f"{home}/{SUMS}")
    results = dict(re.findall(r"(?m)^\[GNUPG:\] (\w+) (\S+)", done.stdout))
    if "GOODSIG" in results and "VALIDSIG" in results and "BADSIG" not in results:
        return
    if results.keys() & {"EXPKEYSIG", "EXPSIG"}:
        raise Failure(f"the update's key or signature has expired: check {describe_clock()}, or use another key")
    if "NO_PUBKEY" in results:
        raise Failure(f"the update has no valid signature: this image does not trust the key {results['NO_PUBKEY']}; "
                      "also sign with one that it trusts")
    raise Failure("the update has no valid signature: publish it again, signed with a key of the image")


def load(read: Reader) -> dict[str, Files]:
    """The complete versions in the verified list."""
    sums = read(SUMS)
    verify(sums, read(SIGNATURE))
    versions: dict[str, Files] = {}
    for line in sums.decode(errors="replace").splitlines():
        if found := LINE.fullmatch(line):
            versions.setdefault(found[3], {})[found[4]] = (found[2], found[1])
    return {version: files for version, files in versions.items() if files.keys() >= set(PARTS)}


def read_packages(read: Reader, files: Files) -> str:
    """Empty if the version has no package list."""
    if "packages" not in files:
        return ""
    name, digest = files["packages"]
    content = read(name)
    if hashlib.sha256(content).hexdigest() != digest:
        raise Failure(f"{name} has the wrong checksum: publish it again")
    return content.decode(errors="replace")
