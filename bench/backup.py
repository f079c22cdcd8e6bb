#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""kedge-backup beside restic on the same image and directory, a long listing, and its memory with a 1 TiB disk.

Half of the image's blocks are random and half compress to about a third. Kedge reads it through nbdkit, and restic
reads the file. For the memory, the index of a full 1 TiB disk is generated, with packs that are holes."""
import base64
import hashlib
import importlib
import json
import os
import pathlib
import random
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
import uuid
from typing import Any, Callable

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE / "lib"), str(HERE.parent / "tests" / "repository")]
measure = importlib.import_module("measure")
supervisor = importlib.import_module("supervisor")
ciphers = importlib.import_module("cryptography.hazmat.primitives.ciphers")
poly1305 = importlib.import_module("cryptography.hazmat.primitives.poly1305")

CHUNK = 64 << 10
TIB = 1 << 40
HOUR_S = 3600


def block(rng: random.Random, number: int) -> bytes:
    return rng.randbytes(CHUNK) if number % 2 else rng.randbytes(CHUNK).translate(b"kedge\0\0\0" * 32)


def timed(work: Callable[[], Any]) -> float:
    os.sync()
    began = time.monotonic()
    work()
    return time.monotonic() - began


def repository(scratch: str) -> Any:
    target = tempfile.mkdtemp(dir=scratch)
    return supervisor.Repository(tempfile.mkdtemp(dir=scratch), target + "/cluster/vm", target=supervisor.DIRECTORY,
                                 url=target)


def run(r: Any, operation: str, disk: Any = None, **request: Any) -> Any:
    started = supervisor.Operation(r, operation, lambda _: {"vda": disk}, **request)
    return started.wait("ok", seconds=HOUR_S)


def change(image: str, rng: random.Random, percent: int = 1) -> Any:
    """Rewrites some of the blocks, and returns a view of them."""
    size = os.path.getsize(image)
    numbers = rng.sample(range(size // CHUNK), size // CHUNK * percent // 100)
    with open(image, "r+b") as f, open(image + ".extents", "w", encoding="utf-8") as extents:
        end = 0
        for i, number in enumerate(sorted(numbers)):
            os.pwrite(f.fileno(), block(rng, i), number * CHUNK)
            print(end, number * CHUNK - end, "hole\n", number * CHUNK, CHUNK, file=extents)
            end = (number + 1) * CHUNK
        print(end, size - end, "hole", file=extents)
    # The overlay takes the TRIM requests that release a view.
    return supervisor.Nbd("--filter=extentlist", "--filter=cow", "file", image, "extentlist=%s.extents" % image,
                          is_view=True)


def one_round(image: str, rng: random.Random) -> dict[str, float]:
    with tempfile.TemporaryDirectory(dir=os.path.dirname(image)) as scratch:
        ours, seen, out = repository(scratch), {}, scratch + "/restored"

        def restic(*args: str) -> None:
            subprocess.run(["restic", "--cache-dir", scratch + "/cache", "--repo", scratch + "/restic", *args],
                           env={**os.environ, "RESTIC_PASSWORD": "x"}, check=True, stdout=subprocess.DEVNULL)

        def restic_restore() -> None:
            restic("restore", "latest", "--target", scratch + "/out")
            subprocess.run(["sync", scratch + "/out" + image], check=True)

        restic("init", "--repository-version", "2")
        opening = timed(lambda: restic("--no-lock", "cat", "config"))  # restic's key derivation is not counted
        seen["first"] = timed(lambda: run(ours, "backup", supervisor.Nbd("file", image)))
        seen["first, restic"] = timed(lambda: restic("backup", image)) - opening
        full, view = ours.record.stored_bytes, change(image, rng)
        results = []
        seen["incremental"] = timed(lambda: results.append(run(ours, "backup", view, point=ours.record.base)))
        seen["incremental, restic"] = timed(lambda: restic("backup", image)) - opening
        seen["percent sent"] = 100 * results[0].sent / full
        with open(out, "wb") as f:
            f.truncate(os.path.getsize(image))
        seen["restore"] = timed(lambda: run(ours, "restore", supervisor.Nbd("file", out), cache="empty"))
        subprocess.run(["cmp", image, out], check=True)
        os.unlink(out)
        seen["restore, restic"] = timed(restic_restore) - opening
        return seen


def seal(key: dict[str, Any], plain: bytes) -> bytes:
    def encrypt(secret: str, mode: Any, data: bytes) -> bytes:
        return bytes(ciphers.Cipher(ciphers.algorithms.AES(base64.b64decode(secret)), mode).encryptor().update(data))
    nonce = os.urandom(16)
    text = encrypt(key["encrypt"], ciphers.modes.CTR(nonce), plain)
    one_time = base64.b64decode(key["mac"]["r"]) + encrypt(key["mac"]["k"], ciphers.modes.ECB(), nonce)
    return nonce + text + bytes(poly1305.Poly1305.generate_tag(one_time, text))


def add_index(r: Any, blobs: int, chunk: int) -> None:
    key, per_pack = json.loads(r.restic("--no-lock", "cat", "masterkey")), 62
    entries = ",".join('{"id":"%%s","type":"data","offset":%d,"length":%d}' % (i * (chunk + 32), chunk + 32)
                       for i in range(per_pack))
    for _ in range(0, blobs, 320 * per_pack):
        packs = []
        for name in (os.urandom(32).hex() for _ in range(320)):
            os.makedirs("%s/data/%s" % (r.directory, name[:2]), exist_ok=True)
            with open("%s/data/%s/%s" % (r.directory, name[:2], name), "wb") as f:
                f.truncate(per_pack * (chunk + 32 + 37) + 36)
            ids = tuple(os.urandom(32 * per_pack).hex(" ", 32).split())
            packs.append('{"id":"%s","blobs":[%s]}' % (name, entries % ids))
        sealed = seal(key, ('{"packs":[%s]}' % ",".join(packs)).encode())
        pathlib.Path(r.directory, "index", hashlib.sha256(sealed).hexdigest()).write_bytes(sealed)
    subprocess.run(["chown", "-R", "65534", r.directory], check=True)


def memory(image: str) -> dict[str, float]:
    """The image is the start of the disk; the rest is unwritten."""
    scratch = os.path.dirname(image)
    r, seen = repository(scratch), {}
    run(r, "backup", supervisor.Nbd("null", "1M"))
    add_index(r, TIB // (256 << 10), 256 << 10)
    with open(scratch + "/large", "wb") as out:
        out.truncate(TIB)
        os.truncate(image, TIB)
        for name, operation, disk in (("backup with an empty cache", "backup", supervisor.Nbd("file", image)),
                                      ("next backup", "backup", supervisor.Nbd("null", "1T")),
                                      ("restore", "restore", supervisor.Nbd("file", out.name))):
            point = r.points()[1].id if operation == "restore" else ""
            began = time.monotonic()
            seen[name] = run(r, operation, disk, point=point).peak_bytes / 1e6
            print("1 TiB, %s: %.0f MB at most, %.1f s" % (name, seen[name], time.monotonic() - began), flush=True)
    seen["collection"] = run(r, "collect").peak_bytes / 1e6
    print("1 TiB, collection: %.0f MB at most" % seen["collection"])
    return seen


def listing(points: int) -> list[float]:
    """`kedge backup ls` of another cluster's repository, first with an empty cache."""
    with supervisor.harness.NoGuests(1, name="listing") as c:
        r, seen = repository(c.root), list[float]()
        r.location["path"] = f"{uuid.uuid4()}/web.{uuid.uuid4()}"  # CLUSTER/VM.UUID
        r.directory = "%(url)s/%(path)s" % r.location
        first = run(r, "backup", supervisor.Nbd("null", "1M")).point
        key, snapshot = (json.loads(r.restic("--no-lock", "cat", *w)) for w in (["masterkey"], ["snapshot", first]))
        for number in range(2, points + 1):
            sealed = seal(key, json.dumps({**snapshot, "tags": ["kedge", "point=%d" % number]}).encode())
            pathlib.Path(r.directory, "snapshots", hashlib.sha256(sealed).hexdigest()).write_bytes(sealed)
        target = "{kind: backup-target, name: nas, type: directory, path: %(url)s, key: %(password)s}" % r.location
        c.wait_for(lambda: c.apply(1, target), 60, "the target is defined")
        for _ in range(2):
            began = time.monotonic()
            result = c.kedge(1, "backup", "ls", "web")
            seen.append(time.monotonic() - began)
            assert len(result["points"]) + result["omitted"] == points
    print("listing %d points: %.2f s, then %.2f s" % (points, seen[0], seen[1]))
    return seen


def report(rounds: list[dict[str, float]]) -> None:
    for name in ("first", "incremental", "restore"):
        ours, theirs = [r[name] for r in rounds], [r[name + ", restic"] for r in rounds]
        print("%-12s %s s, restic %s s (min/median/max): %.1fx" % (
            name, measure.spread(ours, "%.2f"), measure.spread(theirs, "%.2f"), measure.ratio(theirs, ours)))
    sent = statistics.median(r["percent sent"] for r in rounds)
    print("an incremental sends %.2f %% of the first backup" % sent)


def main() -> int:
    parser = measure.parser(__doc__)
    parser.add_argument("--size", type=int, default=1024, metavar="MIB", help="of the image (default 1024)")
    args = parser.parse_args()
    supervisor.harness.BUILD = os.path.abspath(args.build or measure.engines.BUILD)
    if not shutil.which("restic") or not os.access(supervisor.harness.BUILD + "/kedge-backup", os.X_OK):
        parser.error("it needs restic, and kedge-backup in %s" % supervisor.harness.BUILD)
    rng, results = random.Random(1), dict[str, Any]()
    with measure.Folder() as folder:
        image = folder.path + "/image"
        with open(image, "wb") as f:
            f.writelines(block(rng, number) for number in range((args.size << 20) // CHUNK))
        if args.only in "speed":
            results["speed"] = [one_round(image, rng) for _ in range(args.rounds)]
            report(results["speed"])
        if args.only in "listing":
            results["listing"] = listing(5000)
        if args.only in "memory":
            results["memory"] = memory(image)
    return int(measure.keep(args, results))


if __name__ == "__main__":
    measure.run(main)
