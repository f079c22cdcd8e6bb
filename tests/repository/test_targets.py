#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""kedge-backup with real object stores, with targets that fail, and beside a deposed owner."""
import itertools
import os
import signal
import subprocess
import tempfile
import threading
import time
import unittest

import stores
from stores import Response
from supervisor import ANYTHING, CHUNK, DEADLINE_S, MIB, Case, Nbd, Operation, Repository, harness, noise, wait_for
import stand_in  # supervisor has added its directory


class FaultyDirectory(Case):
    def make_repository(self):
        repository = super().make_repository()
        self.point, self.storage = repository.location["url"], self.scratch + "/storage"
        os.mkdir(self.storage)
        self.mount("-t", "tmpfs", "-o", "size=10M", "none", self.storage)
        self.mount("--bind", self.storage, self.point)
        return repository

    def mount(self, *args):
        subprocess.run(["mount", *args], check=True)
        self.addCleanup(subprocess.run, ["umount", "--quiet", "--lazy", args[-1]], check=False)

    def test_full(self):
        r, disk = self.repository, self.disk(2 * MIB, data_bytes=2 * MIB)
        for seed in (1, 2):
            r.backup({"vda": disk})
            disk.write(0, noise(seed, 2 * MIB))
        self.assertIn("No space left", r.backup({"vda": disk}, "full").error)
        self.assertEqual(len(r.check()), 2)
        r.run("collect", last=1)
        self.assertIn("quota", r.backup({"vda": disk}, "full", quota_bytes=3 * MIB).error)
        r.backup({"vda": disk}, quota_bytes=5 * MIB)

    def test_filled_by_another_program(self):
        r, disk = self.repository, self.disk()
        r.backup({"vda": disk})
        subprocess.run(["dd", "if=/dev/zero", "of=" + self.point + "/filler", "bs=1M"], capture_output=True)
        r.backup({"vda": disk}, "full")
        r.check()
        os.unlink(self.point + "/filler")
        r.backup({"vda": disk})

    def test_first_backup_needs_the_mount_that_fstab_names(self):
        r = self.repository
        with open(self.scratch + "/fstab", "w", encoding="utf-8") as f:
            f.write("server:/backups %s/ nfs defaults 0 0\n" % self.point)
        # Only kedge-backup sees this file.
        script = 'mount -t tmpfs none /etc; cp "$0" /etc/fstab; exec "$@"'
        r.prefix = ["unshare", "--mount", "sh", "-ec", script, f.name]
        subprocess.run(["umount", self.point], check=True)
        self.assertIn("not mounted", r.backup({"vda": self.disk()}, "not-found").error)
        self.assertEqual(os.listdir(self.point), [])
        self.mount("--bind", self.storage, self.point)
        r.backup({"vda": self.disk()})

    def test_interrupted_creation_does_not_overwrite_a_repository(self):
        r, disk = self.repository, self.disk()
        r.backup({"vda": disk})
        self.repository = other = r.stranger()
        subprocess.run(["umount", self.point], check=True)
        other.backup({"vda": disk}, "deposed",
                     on_commit=lambda commit: vars(other.record).update(generation=1 + commit.revision))
        self.mount("--bind", self.storage, self.point)
        other.backup({"vda": disk})
        self.assertEqual(other.record.points, 2)

    def test_unmounted_replaced_or_read_only(self):
        r, disk = self.repository, self.disk()
        r.backup({"vda": disk})
        subprocess.run(["umount", self.point], check=True)
        self.assertIn("mounted", r.backup({"vda": disk}, "not-found").error)
        r.run("collect", "not-found", last=1)
        self.assertEqual(os.listdir(self.point), [])
        r.stranger().backup({"vda": disk})
        self.assertIn("another repository", r.backup({"vda": disk}, "not-found").error)
        self.mount("--bind", "-o", "ro", self.storage, self.point)
        r.backup({"vda": disk}, "denied")
        self.assertEqual(len(r.check()), 1)
        self.mount("--bind", self.storage, self.point)
        self.assertEqual(r.backup({"vda": disk}).done, 0)


class ScriptedCase(Case):
    def make_repository(self, certificate=None):
        root = tempfile.mkdtemp(dir=self.scratch)
        self.server = stores.Scripted(root, certificate)
        self.addCleanup(self.server.close)
        return Repository(tempfile.mkdtemp(dir=self.scratch), root + "/cluster/vm", **self.server.location)

    def tearDown(self):
        self.server.reset()
        super().tearDown()

    def refuse(self, method, part, response):
        def hook(seen, name):
            if seen == method and part in name:
                raise response
        self.server.hook = hook


class FaultyServer(ScriptedCase):
    def test_a_probe_reads_a_second_page(self):
        pages = itertools.count(1)

        def hook(method, _name):
            if method == "LIST" and next(pages) == 2:
                raise Response(403, code="AccessDenied")
        self.server.hook = hook
        self.assertIn("cannot list", self.repository.run("probe", "denied").error)
        self.repository.run("probe")
        self.assertEqual(self.repository.files(), [])
        self.repository.backup({"vda": self.disk()})
        self.assertIn("SignatureDoesNotMatch", self.repository.stranger(secret="other").run("probe", "denied").error)

    def test_transient_failures_are_repeated(self):
        r, disk = self.repository, self.disk()
        failures = itertools.cycle([Response(503, code="SlowDown"), None, None, None, Response(429), None, None, None,
                                    Response(0), None, None, None, Response(500, b"<html>"), None, None, None])

        def hook(_method, _name):
            if response := next(failures):
                raise response
        self.server.hook = hook
        for seed in (1, 2):
            r.backup({"vda": disk})
            disk.write(0, noise(seed, MIB // 2))
        r.run("collect", last=1)
        self.assertEqual(len(r.check()), 1)

    def test_retry_after_is_honoured(self):
        times = []

        def hook(_method, _name):
            times.append(time.monotonic())
            if len(times) == 1:
                raise Response(429, headers={"Retry-After": "1"})
        self.server.hook = hook
        self.repository.backup({"vda": self.disk()})
        self.assertGreater(times[1] - times[0], 0.9)

    def test_lasting_failures_lose_nothing(self):
        r, disk = self.repository, self.disk()
        r.backup({"vda": disk})
        for i, (method, part, response, outcome, words) in enumerate((
                ("PUT", "data/", Response(403, code="AccessDenied"), "denied", "403 AccessDenied; check"),
                ("GET", "config", Response(403), "denied", "credentials"),
                ("GET", "config", Response(404, b"<html>"), "retry", "404; check the target's URL"),
                ("GET", "config", Response(301, headers={"Location": "/elsewhere"}), "retry", "region"),
                ("PUT", "data/", Response(507, code="XMinioStorageFull"), "full", "507"),
                ("PUT", "index/", Response(429), "retry", "429"),
                ("LIST", "data/", Response(503), "retry", "503"),
                ("LIST", "index/", Response(200, b"<html>Log in</html>"), "retry", "invalid listing"),
                ("LIST", "snapshots/", Response(200, b"<ListBucketResult><IsTrunc"), "retry", "invalid listing"))):
            disk.write(i * CHUNK, noise(i + 1, CHUNK))
            self.refuse(method, part, response)
            # Only a timeout, on a machine that is busy, can come before the refusal.
            patience = 1 if response.status in (200, 429, 503) else 0
            error = r.backup({"vda": disk}, outcome, patience_sec=patience).error
            self.assertRegex(error, words + "|too slow|timed out|Timeout" * patience)
            self.assertEqual(r.record.points, 1)
        self.server.reset()
        self.assertEqual(len(r.check()), 1)
        self.assertTrue(r.backup({"vda": disk}).seen["ready"][0].has_base)

    def test_hung_server(self):
        r, disk, released = self.repository, self.disk(), threading.Event()
        self.addCleanup(released.set)
        r.backup({"vda": disk})
        disk.write(0, b"changed")
        self.server.hook = lambda method, name: "data/" in name and method == "PUT" and released.wait(DEADLINE_S)
        r.backup({"vda": disk}, "retry", patience_sec=1)
        self.server.reset()
        r.backup({"vda": disk})

    def test_pack_is_never_sent_twice_under_one_name(self):
        names = []

        def lose_response(name):
            if "data/" in name:
                names.append(name)
                if len(names) <= 2:
                    raise Response(0)
        self.server.after_put = lose_response
        self.repository.backup({"vda": self.disk()})
        self.assertEqual((len(names), len(set(names))), (4, 4))
        self.repository.run("collect")
        self.assertEqual(len(self.repository.files("data")), 2)

    def test_empty_listing_deletes_nothing(self):
        r, disk = self.repository, self.disk()
        r.backup({"vda": disk})
        files = r.files()
        for part in ("snapshots/", "index/", "data/"):
            self.refuse("LIST", part, Response(200, stores.EMPTY_LISTING))
            r.run("collect", "damaged", last=1)
            self.assertEqual(r.files(), files)

    def test_a_full_bucket_can_be_emptied(self):
        r, disk, full = self.repository, self.disk(), Response(403, code="QuotaExceeded")
        for seed in (1, 2):
            r.backup({"vda": disk})
            disk.write(0, noise(seed, MIB))
        self.refuse("PUT", "snapshots/", full)
        r.backup({"vda": disk}, "full")  # whose point is committed, but cannot be published
        self.refuse("PUT", "", full)
        r.run("collect", "full", last=1)  # the previous release could not read the state
        r.location["lists_in_state"] = True
        result = r.run("collect", last=1)
        self.assertEqual((result.forgotten, result.more, r.record.points), (1, True, 1))
        self.assertGreater(result.freed_bytes, MIB)
        self.assertFalse(r.run("collect", last=1).more)
        self.server.reset()
        r.run("collect", last=1)
        self.assertEqual(len(r.check()), 1)
        self.refuse("PUT", "", full)
        r.run("destroy")
        self.assertEqual(r.files(), [])
        self.repository = None

    def test_restore_needs_no_write_access(self):
        self.repository.backup({"vda": self.disk()})
        self.refuse("PUT", "", Response(403, code="AccessDenied"))
        self.assertEqual(len(self.repository.stranger().check()), 1)

    def test_https_needs_a_trusted_certificate(self):
        pem = self.scratch + "/server.pem"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-subj", "/CN=store", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", pem, "-out", pem],
                       check=True, capture_output=True)
        self.repository = r = self.make_repository(pem)
        self.assertIn("private CA", r.run("probe", "denied").error)
        r.location["ca"] = subprocess.check_output(["openssl", "x509", "-in", pem])
        r.backup({"vda": self.disk()})


class Owners(ScriptedCase):
    """Stops an operation at each of its writes, deletions and commits in turn, and lets a successor work."""

    slow = True
    is_full = False  # for the first owner

    def prepare(self, points):
        self.repository = r = self.make_repository()
        self.vda = self.disk(8 * CHUNK, data_bytes=8 * CHUNK)
        for i in range(points):
            r.backup({"vda": self.vda})
            self.vda.write(0, noise(i + 1, 4 * CHUNK))
        return r

    def interrupt(self, begin, step, kills):
        """Returns false if the operation has fewer steps."""
        r, steps, stopped, released = self.repository, itertools.count(), threading.Event(), threading.Event()

        def gate(is_request):
            if not released.is_set() and next(steps) >= step:
                stopped.set()
                released.wait(DEADLINE_S)
                if kills and is_request:
                    raise Response(0)
        first = stores.Scripted(self.server.root)
        self.addCleanup(first.close)

        def hook(method, _name):
            if method == "PUT" and self.is_full:
                raise Response(400, code="XMinioAdminBucketQuotaExceeded")
            if method in ("PUT", "DELETE"):
                gate(True)
        first.hook = hook
        r.location.update(first.location)
        old = begin(on_commit=lambda _: gate(False), cache="old-owner")
        r.location.update(self.server.location)
        wait_for(lambda: stopped.is_set() or old.is_done(), "step %d" % step)
        if kills:
            old.process.kill()
        r.record.generation += 1
        # The successor needs the chunks that a collection is deleting, and forgets the point that a backup is writing.
        self.vda.write(0, noise(0, 4 * CHUNK))
        r.backup({"vda": self.vda})
        r.run("collect", last=1)
        released.set()
        old.wait("ok", "deposed", "retry", "killed", "locked", "damaged")
        points = r.points()
        self.assertEqual([p.id for p in points], [r.record.newest])
        r.assert_restores(points[0], cache="third-node")
        self.vda.write(0, noise(1, 4 * CHUNK))  # what a late index file may name
        r.backup({"vda": self.vda})
        r.run("collect")
        self.assertEqual(len(r.check()), 2)
        self.assertEqual(r.files("locks") + r.files("kedge"), [])
        return stopped.is_set()

    def each_step(self, points, begin, at_least, kills):
        for step in itertools.count():
            self.prepare(points)
            if not self.interrupt(begin, step, kills):
                break
        self.assertGreaterEqual(step, at_least)

    def backup(self, **options):
        return self.repository.begin_backup({"vda": self.vda}, **options)

    def collect(self, **options):
        return Operation(self.repository, "collect", last=1, **options)

    def test_deposed_first_backup(self):
        self.each_step(0, self.backup, 12, kills=False)

    def test_deposed_backup(self):
        self.each_step(1, self.backup, 8, kills=False)

    def test_killed_backup(self):
        self.each_step(1, self.backup, 8, kills=True)

    def test_deposed_collection(self):
        self.each_step(2, self.collect, 16, kills=False)

    def test_killed_collection(self):
        self.each_step(2, self.collect, 16, kills=True)

    def collect_in_full_bucket(self, **options):
        self.repository.location["lists_in_state"] = True
        return self.collect(**options)

    def test_deposed_collection_in_a_full_bucket(self):
        self.is_full = True
        self.each_step(3, self.collect_in_full_bucket, 8, kills=False)

    def test_successor_completes_a_committed_point(self):
        r = self.prepare(1)
        self.refuse("PUT", "snapshots/", Response(403))
        r.backup({"vda": self.vda}, "denied")
        self.server.reset()
        self.assertEqual((r.record.points, len(r.points())), (1, 1))
        r.record.generation += 1
        r.run("collect", cache="another-node")
        self.assertEqual((r.record.points, r.record.newest), (2, r.record.base))

    def interrupt_deletions(self):
        """Returns the packs that are due, whose chunks the disk then has again."""
        r = self.prepare(1)
        due, old = r.files("data"), bytes(self.vda.content[4 * CHUNK:])
        self.vda.write(0, noise(9, 8 * CHUNK))
        r.backup({"vda": self.vda})
        self.refuse("DELETE", "data/", Response(403))
        r.run("collect", "denied", last=1)
        self.server.reset()
        self.vda.write(4 * CHUNK, old)
        return due

    def test_listed_packs_are_not_used_although_restic_has_indexed_them(self):
        due = self.interrupt_deletions()
        self.repository.restic("rebuild-index")
        self.repository.backup({"vda": self.vda})
        self.assertEqual([path for path in due if os.path.exists(path)], [])

    def test_lost_deletion_list_needs_consent(self):
        self.interrupt_deletions()
        r = self.repository
        os.unlink(*r.files("kedge"))
        self.assertIn("accept the loss", r.backup({"vda": self.vda}, "damaged").error)
        r.run("collect", accept_loss=True)
        r.backup({"vda": self.vda})

    def test_duplicate_stays_until_the_other_copy_was_read(self):
        r = self.prepare(2)
        packs = r.files("data")

        def refuse_second_list(method, name):
            if method == "PUT" and "kedge/" in name and set(r.files("data")) - set(packs):
                raise Response(403)
        self.server.hook = refuse_second_list
        r.run("collect", "denied", last=1)
        self.server.reset()
        copy = max(set(r.files("data")) - set(packs), key=os.path.getsize)
        with open(copy, "r+b") as f:
            f.write(b"rotten")
        r.run("collect", "damaged")
        r.backup({"vda": self.vda})
        r.run("collect")

    def test_restore_follows_blobs_that_a_collection_moves(self):
        r, reached, released = self.prepare(2), threading.Event(), threading.Event()
        point, packs = r.points()[-1], r.files("data")

        def pause(method, name):
            if method == "PUT" and "index/" in name and set(r.files("data")) - set(packs):
                reached.set()
                released.wait(DEADLINE_S)

        def destination(_has_base):
            released.set()
            collection.wait("ok")
            return {"vda": Nbd("file", path, holds=ANYTHING)}
        self.server.hook = pause
        collection, path = Operation(r, "collect", last=1), self.scratch + "/restored"
        wait_for(lambda: reached.is_set() or collection.is_done(), "the collection has repacked")
        with open(path, "w+b") as f:
            f.truncate(8 * CHUNK)
            r.run("restore", inputs=destination, cache="reader")
            self.assertTrue(f.read() == r.expected[point.time]["vda"])


class AzureVersions(Case):
    """Azurite has no versions, so this uses a model of Microsoft's documentation."""

    def make_repository(self):
        self.server = stores.VersionedContainer()
        self.addCleanup(self.server.close)
        return Repository(self.scratch, **self.server.location)

    def test_a_compromised_cluster_cannot_destroy_the_backups(self):
        r, self.repository, disk = self.repository, None, self.disk()
        found = r.run("probe", point="test")
        self.assertEqual((found.has_versions, found.can_erase_versions), (True, False))
        self.assertTrue(r.stranger(secret="sp=rcwdlx&sig=s").run("probe", point="test").can_erase_versions)
        for seed in (1, 2):
            r.backup({"vda": disk})
            disk.write(0, noise(seed, MIB))
        r.run("collect", last=1)
        self.server.expire_versions(is_soft=False)
        (point,), before = r.points(), time.time_ns() // 1000
        r.backup({"vda": disk})
        self.server.write("cluster/vm/config", b"ransom")
        for name in self.server.current.copy():
            del self.server.current[name]
        self.server.expire_versions(is_soft=True)
        r.run("list", "not-found")
        past = r.stranger(as_of=before)
        self.assertEqual([p.id for p in past.points()], [point.id])
        past.assert_restores(point)
        self.assertEqual([e.name for e in past.stranger(path="cluster").run("browse").seen["entry"]], ["vm"])
        self.assertEqual(self.server.current, {})


class StoreCase(Case):
    step_needs = ("servers",)

    def exercise(self, r):
        disk = self.disk(20 * MIB, data_bytes=17 * MIB)
        r.run("probe")
        for seed in range(1, 4):
            r.backup({"vda": disk})
            disk.write(0, noise(seed, 6 * MIB))
        self.assertGreater(r.run("collect", last=2).freed_bytes, 5 * MIB)
        r.run("verify", read_percent=100)
        entries = r.stranger(path=os.path.dirname(r.location["path"])).run("browse").seen["entry"]
        self.assertEqual([e.name for e in entries], ["vm"])
        self.assertEqual(len(r.points()), 2)

    def location(self):
        return {**self.store.location, "path": "a.prefix/%s/vm" % self.id().rpartition(".")[2]}


class Minio(StoreCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        if not stores.is_installed("minio"):
            raise unittest.SkipTest("MinIO is not installed: see tests/install-servers.sh")
        cls.store = stores.Minio()
        cls.addClassCleanup(cls.store.close)

    def make_repository(self):
        r = Repository(self.scratch, **self.location())
        r.restic_argv = lambda *args: self.store.restic_argv(r.location["path"], r.location["password"], *args)
        return r

    def test_whole_life(self):
        r = self.repository
        self.exercise(r)
        self.assertIn("SignatureDoesNotMatch", r.stranger(secret="wrong").run("list", "denied").error)
        self.assertIn("create the bucket", r.stranger(url=self.store.url + "-missing").run("list", "invalid").error)
        self.assertIn("prefix", r.stranger(url=self.store.url + "/directory").run("list", "invalid").error)

    def test_through_an_ntlm_proxy(self):
        with stand_in.Server(stand_in.ntlm_proxy) as proxy:
            self.repository.location["proxy"] = proxy.url.replace("//", "//shop:password@")
            self.repository.backup({"vda": self.disk()})
            self.assertEqual(len(self.repository.check()), 1)
            self.repository.location["proxy"] = ""

    def test_default_object_lock_retention(self):
        rule = ("<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
                "<Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>")
        self.store.curl("PUT", "-locked", "--header", "x-amz-bucket-object-lock-enabled: true")
        self.store.curl("PUT", "-locked?object-lock=", body=rule)
        self.repository = r = Repository(self.scratch, **{**self.location(), "url": self.store.url + "-locked"})
        r.restic_argv = lambda *args: [word.replace(self.store.url, self.store.url + "-locked") for word in
                                       self.store.restic_argv(r.location["path"], r.location["password"], *args)]
        self.exercise(r)
        found = r.run("probe", point="test")
        self.assertEqual((found.lock_days, found.lock_mode, found.extends_lock, found.can_erase_versions),
                         (1, "GOVERNANCE", True, False))

    def test_a_probe_reports_the_rules(self):
        self.repository, url = None, self.store.url + "-rules"
        r = Repository(self.scratch, **{**self.location(), "url": url, "path": "shops", "cluster": "0123"})

        def rules(*bodies):
            self.store.set_lifecycle("-rules", *("<ID>r%d</ID><Status>%s</Status>%s" % (i, *rule)
                                                 for i, rule in enumerate(bodies)))
            return r.run("probe", point="test")

        def expire(days, prefix, status="Enabled"):
            return status, f"<Filter><Prefix>{prefix}</Prefix></Filter><Expiration><Days>{days}</Days></Expiration>"
        self.store.curl("PUT", "-rules")
        found = r.run("probe", point="test")
        self.assertEqual((found.has_read_lifecycle, found.expiry_rule, found.has_versions), (True, "", False))
        self.assertEqual(rules(expire(1, "logs/"), expire(2, "", "Disabled"), expire(3, "shops/4567/")).expiry_rule, "")
        found = rules(expire(90, "sh"), expire(30, "shops/0123/web."))
        self.assertEqual((found.expiry_rule, found.expiry_days), ("r1", 30))
        self.store.curl("PUT", "-rules?versioning=",
                        body="<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
        found = rules(("Enabled", "<Filter/><NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays>"
                                  "</NoncurrentVersionExpiration>"))
        self.assertEqual((found.expiry_rule, found.has_versions, found.versions_days, found.can_erase_versions,
                          found.is_lock_enabled), ("", True, 7, True, False))

    def test_listing_of_several_pages(self):
        r = self.repository
        r.backup({"vda": self.disk()})
        self.store.curl("PUT", "/%s/snapshots/-[1-1001]" % r.location["path"])
        r.run("collect", last=1)
        self.assertEqual(len(r.points()), 1)

    def test_killed_and_stopped_server(self):
        r, disk = self.repository, self.disk(8 * MIB)
        r.backup({"vda": disk})
        for seed, fail, recover in ((1, self.store.kill, self.store.start),
                                    (2, lambda: self.store.process.send_signal(signal.SIGSTOP),
                                     lambda: self.store.process.send_signal(signal.SIGCONT))):
            disk.write(0, noise(seed, 8 * MIB))
            run = r.begin_backup({"vda": disk}, bytes_per_sec=256 << 10, patience_sec=1)
            wait_for(lambda: any(p.sent > CHUNK for p in run.seen["progress"]) or run.is_done(), "the upload begins")
            fail()
            try:
                run.wait("retry")
            finally:
                recover()
            self.assertTrue(r.backup({"vda": disk}).seen["ready"][0].has_base)
        self.assertEqual(len(r.points()), 3)


class Azurite(StoreCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        if not stores.is_installed("azurite"):
            raise unittest.SkipTest("Azurite is not installed: see tests/install-servers.sh")
        cls.store = stores.Azurite()
        cls.addClassCleanup(cls.store.close)

    def make_repository(self):
        return Repository(self.scratch, self.scratch + "/copy", **self.location())

    def tearDown(self):
        self.store.download(self.repository.location["path"], self.repository.directory)
        super().tearDown()

    def test_shared_key(self):
        r = self.repository
        self.exercise(r)
        r.stranger(secret="d3Jvbmc=").run("list", "denied")
        r.stranger(secret="not base64").run("list", "invalid")
        self.assertIn("create the container", r.stranger(url=r.location["url"] + "-x").run("list", "invalid").error)

    def test_mistakes_are_named(self):
        r, store = self.repository, self.store
        r.backup({"vda": self.disk()})
        for account, secret, outcome, words in (
                ("", r.location["url"] + "?" + store.sas(), "invalid", "is a URL"),
                ("", f"AccountName=kedge;AccountKey={store.KEY};", "invalid", "connection string"),
                ("", store.KEY, "invalid", "field account"), (store.ACCOUNT, store.sas(), "invalid", "remove"),
                ("", store.sas(expiry="2020-02-03T00:00:00Z"), "denied", "expired on 2020-02-03"),
                ("", store.sas("rl"), "denied", "needs the permissions"),
                ("", store.sas().replace("sig=", "sig=A"), "denied", '("Server failed to authenticate')):
            error = r.stranger(account=account, secret=secret).run("probe", outcome).error
            self.assertIn(words, error)
            self.assertNotIn(secret[-12:], error)
        found = r.stranger(account="", secret=store.sas(expiry="2099-01-01T00:00:00Z")).run("probe", point="test")
        self.assertEqual((found.credentials_expire, found.has_versions), (4070908800 * 10**6, False))

    def test_blobs_without_versions_can_be_read_as_of_a_time(self):
        r = self.repository
        r.backup({"vda": self.disk()})
        past = r.stranger(as_of=int(time.time() + 5) * 10**6)
        past.assert_restores(*past.points())

    def test_sas_token_and_listings_of_several_pages(self):
        r = self.repository
        r.location.update(account="", secret="?" + self.store.sas() + "&maxresults=2")
        self.exercise(r)
        reader = r.stranger(secret=self.store.sas("rl"))
        reader.assert_restores(r.points()[-1])
        self.assertNotIn("sig=", reader.run("probe", "denied").error)


if __name__ == "__main__":
    harness.main()
