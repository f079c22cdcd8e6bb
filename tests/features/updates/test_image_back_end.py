#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The host image's update back end without a cluster: signatures, the server, and what boots next."""
import json
import os
import pathlib
import ssl
import subprocess
import tempfile
import time
import unittest
from unittest import mock

import harness
import image_hosts
from image_hosts import DAY_S, host, update, update_list, update_site

OLD, RUNNING, NEW = "0.12.0-1", "0.12.0-2", "0.12.0-3"
CAN_DOWNLOAD = update_site.can_download


class BackEnd(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.publisher = image_hosts.Publisher(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="kt-gpg-")))
        cls.addClassCleanup(cls.publisher.close)
        cls.owner, cls.successor = map(cls.publisher.create_key, ("owner", "successor"))
        cls.root = cls.publisher.publish(NEW)
        cls.sums = (cls.publisher.dir / "SHA256SUMS").read_bytes()

    def setUp(self):
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kt-os-")))
        self.m, self.now = image_hosts.Machine(root), 0
        self.server = self.enterContext(image_hosts.Server(self.publisher.dir))
        self.node = {"name": "n1", "state": "up", "engine": True, "accel": "kvm"}
        self.view = {"quorum": True, "stale": False, "level": 22, "nodes": [self.node]}
        self.answers, self.commands = {}, []
        clock = mock.Mock(monotonic=lambda: self.now, sleep=lambda s: setattr(self, "now", self.now + s))
        self.enterContext(mock.patch.multiple(host, ROOT=root, attempt=self.attempt, time=clock, sync=lambda _: None))
        self.enterContext(mock.patch.dict(os.environ, {"PATH": os.environ["PATH"]}, clear=True))
        self.can_download = self.enterContext(mock.patch.object(update_site, "can_download", return_value=False))
        for version in (OLD, RUNNING):
            self.m.install(version, self.server.url, self.owner)
        self.m.put(host.NODE_CONF, "[node]\nname = n1\n")
        self.set_list(self.sums)

    def set_list(self, content):
        (self.publisher.dir / "SHA256SUMS").write_bytes(content)
        self.publisher.sign("owner")

    def attempt(self, *argv, stdin=""):
        if argv[0] == "kedge":
            self.commands.append(" ".join(argv[1:3]))
            answer = self.view if argv[1] == "status" else self.answers.get(self.commands[-1], {})
            return subprocess.CompletedProcess(argv, 0, json.dumps(answer), "")
        if argv[:2] == ("systemctl", "is-active"):
            return subprocess.CompletedProcess(argv, 0, "active", "")
        return self.m.attempt(*argv, stdin=stdin)

    def refused(self, reason):
        return self.assertRaisesRegex(host.Failure, reason)

    def state(self, *keys):
        return tuple(update.status()[key] for key in keys)

    def go_to(self, version):
        update.download(version)
        update.install(version)
        self.assertEqual(self.state("reboot"), ("yes",))
        self.assertEqual(self.m.boot(), version)
        update.confirm(version)
        self.assertEqual(self.state("version", "reboot"), (version, "no"))

    def test_only_install_changes_the_next_boot(self):
        update.download(NEW)
        self.assertEqual((self.m.entries(), host.path("/slots/" + NEW).read_bytes()), ([RUNNING], self.root))
        self.server.is_down = True
        for _ in range(2):
            update.install(NEW)
            self.assertEqual((self.m.entries(), self.state("reboot")), ([RUNNING, NEW + "+3"], ("yes",)))
        self.assertEqual([self.m.boot() for _ in range(4)], [NEW, NEW, NEW, RUNNING])
        self.assertEqual(self.state("available", "pending", "reboot"), (NEW, "1", "no"))
        with self.refused("cannot download"):  # a version that has failed is fetched again
            update.install(NEW)
        self.server.is_down = False
        self.go_to(NEW)

    def test_return_and_update_again_without_the_server(self):
        self.go_to(NEW)
        self.server.is_down = True
        self.assertEqual(self.state("previous"), (RUNNING,))
        self.go_to(RUNNING)
        self.assertEqual((self.m.boot(), self.state("previous", "available", "left")), (RUNNING, ("", NEW, NEW)))
        self.go_to(NEW)
        self.assertEqual((self.m.entries(), self.state("left")), ([RUNNING, NEW], ("",)))

    def test_the_newest_build_of_each_release(self):
        self.m.rename(OLD, "0.11.0-5")
        self.set_list(b"".join(b"".join(self.sums.splitlines(True)[:3]).replace(NEW.encode(), version)
                               for version in (b"0.11.0-9", b"0.12.0-10", b"0.12.0-9", b"0.13.0-1")))
        update.refresh()
        self.assertCountEqual(update.status()["builds"].split(), ["0.11.0-5", "0.12.0-10", "0.13.0-1"])

    def test_a_url_with_a_password_resumes(self):
        self.m.put(update.URL, self.server.url.replace("//", "//shop:hunter2@"))
        self.can_download.side_effect = CAN_DOWNLOAD
        update.refresh()
        self.server.cuts = [1000, 2000, 2000, 3000]
        with self.refused("cannot download"):
            update.download(NEW)
        self.server.sent = 0
        update.download(NEW)
        (kernel,) = self.publisher.dir.glob("*.efi")
        self.assertEqual(self.server.sent, len(self.root) - 2000 + kernel.stat().st_size)
        self.assertEqual(host.path("/slots/" + NEW).read_bytes(), self.root)
        self.assertFalse(host.path(update.INCOMING).exists())

    def test_a_damaged_copy_of_the_site_is_replaced(self):
        update.refresh()
        for _, digest in update.offered()["versions"][NEW].values():
            self.m.put(f"{update_site.STORE}/{digest}", "damaged")
        update.download(NEW)
        self.assertEqual(host.path("/slots/" + NEW).read_bytes(), self.root)

    def test_an_interrupted_write_leaves_no_kernel_and_is_repeated(self):
        with mock.patch.object(self.m, "put", side_effect=host.Failure("power cut")), self.refused("power cut"):
            update.install(NEW)
        self.assertEqual((self.m.entries(), update.is_staged(NEW)), ([RUNNING], False))
        self.go_to(NEW)

    def test_a_node_that_was_away_keeps_the_offer(self):
        self.answers = {"node versions": {"nodes": [{"name": "n1"}]},
                        "image ls": {"images": [{"name": update_site.OFFER, "digest": "1" * 64}]}}
        update.refresh()
        self.assertNotIn("image rm", self.commands)
        self.m.put(f"{update_site.STORE}/{'1' * 64}", "")
        update.refresh()
        self.assertIn("image rm", self.commands)

    def test_a_node_that_has_joined_later_does_not_wait_for_a_copy(self):
        image = {"name": update_site.name_of("1" * 64), "digest": "1" * 64, "nodes": ["n2"], "copies_wanted": 2}
        self.answers = {"image ls": {"images": [image]}, "image show": image,
                        "image-source ls": {"resources": [{"name": image["name"], "status": {"state": "ready"}}]}}
        for wanted in (2, 1):
            image["copies_wanted"] = wanted
            update_site.request(self.server.url, [("file", "1" * 64)])
            self.assertEqual("image-source rm" in self.commands, wanted == 1)

    def test_a_return_that_fails_its_trial_falls_back(self):
        update.install(OLD)
        self.assertEqual([self.m.boot() for _ in range(4)], [OLD, OLD, OLD, RUNNING])
        update.confirm(RUNNING)
        self.assertEqual((self.m.boot(), self.state("previous", "reboot")), (RUNNING, ("", "no")))

    def test_an_installation_can_be_undone_before_the_reboot(self):
        for version in (OLD, NEW):
            update.install(version)
            update.install(RUNNING)
            self.assertEqual((self.state("reboot"), self.m.boot()), (("no",), RUNNING))

    def test_a_download_after_an_unfinished_return_keeps_the_running_kernel(self):
        update.install(OLD)
        update.download(NEW)
        self.assertEqual(self.m.entries(), [RUNNING])

    def test_a_choice_in_the_boot_menu_needs_no_reboot(self):
        self.m.boot(choice=OLD)
        self.assertEqual(self.state("reboot"), ("no",))
        update.confirm(OLD)
        self.assertEqual(self.m.boot(), OLD)

    def test_return_only_to_a_release_that_supports_the_level(self):
        earlier = "0.11.1-5"
        self.m.rename(OLD, earlier)
        for record in ("", earlier + "=21"):
            self.m.put(update.LEFT_AT, record)
            with self.refused("rollback window has ended"):
                update.install(earlier)
        self.m.put(update.LEFT_AT, earlier + "=22")
        update.download(earlier)
        self.assertEqual(self.state("previous_level", "reboot"), ("22", "no"))

    def test_withdrawn_version(self):
        update.download(NEW)
        self.set_list(self.sums.partition(b"\n")[2])
        update.refresh()
        with self.refused("not offered"):
            update.download(NEW)
        self.assertEqual(self.state("available"), (RUNNING,))

    def test_changes_are_unknown_without_a_package_list(self):
        self.set_list(b"".join(self.sums.splitlines(True)[:3]))
        update.refresh()
        self.assertEqual(self.state("available", "pending"), (NEW, "unknown"))

    def test_install_needs_a_lease(self):
        self.view["quorum"] = False
        with self.refused("no lease"):
            update.install(NEW)
        self.assertEqual(self.m.entries(), [RUNNING])

    def test_refused_updates_keep_the_other_slot(self):
        self.set_list(b"0" * 64 + self.sums[64:])
        for version, reason in (("0.11.0-1", "is older"), ("0.12.0-9", "not offered"), (NEW, "wrong checksum")):
            with self.refused(reason):
                update.install(version)
        self.m.rename(RUNNING, RUNNING + "+0-3")
        with self.refused("still on trial"):
            update.install(NEW)
        self.assertEqual(self.m.entries(), [OLD, RUNNING + "+0-3"])

    def test_boot_check(self):
        update.install(NEW)
        update.check_boot()
        for change, reason in (({"accel": "tcg"}, "kvm"), ({"engine": False}, "engine"), ({"state": "down"}, "lease")):
            self.node.update(change)
            with self.refused(reason):
                update.check_boot()

    def test_one_trusted_signature_suffices(self):
        for keyring in (self.owner, self.successor, self.owner + self.successor):
            self.m.put(update_list.KEYRINGS[-1], keyring)
            for keys in (("owner", "successor"), ("successor", "owner")):
                self.publisher.sign(*keys)
                update.refresh()
        (self.publisher.dir / "SHA256SUMS").write_bytes(self.sums + b"\n")
        with self.refused("no valid signature: publish"):
            update.refresh()

    def test_a_keyring_in_etc_replaces_that_of_the_image(self):
        self.publisher.sign("successor")
        with self.refused("does not trust the key [0-9A-F]{16}"):
            update.refresh()
        self.m.put(update_list.KEYRINGS[0], self.successor)
        update.refresh()
        self.publisher.sign("owner")
        with self.refused("does not trust"):
            update.refresh()

    def test_what_is_no_signature(self):
        for content in (b"", b"<html>", self.owner, self.publisher.gpg("-u", "owner@example.org", "-o", "-", "--sign",
                                                                       self.publisher.dir / "SHA256SUMS")):
            (self.publisher.dir / "SHA256SUMS.gpg").write_bytes(content)
            with self.refused("no valid signature"):
                update.refresh()

    def test_a_wrong_clock_is_no_bad_signature(self):
        def sign(name, days, expiry):
            then = ("--faked-system-time", "%d!" % (time.time() + days * DAY_S))
            self.m.put(update_list.KEYRINGS[-1], self.publisher.create_key(name, *then, expiry=expiry))
            self.publisher.sign(name, options=then)

        sign("future", 265, "never")
        update.refresh()
        sign("past", -265, "1d")
        with self.refused("expired: check the node's clock"):
            update.refresh()

    def test_private_ca(self):
        key, certificate = host.path("/key"), host.path("/ca file")
        host.run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=updates", "-addext",
                 "subjectAltName=IP:127.0.0.1", "-keyout", str(key), "-out", str(certificate))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        self.m.put(update.URL, self.enterContext(image_hosts.Server(self.publisher.dir, context)).url)
        with self.refused("ca-file and the node's clock"):
            update.refresh()
        self.m.put(host.NODE_CONF, f"[jobs]\n; proxy = x\nca-file = {certificate} ; ours\n[other]\nproxy = x\n")
        update.refresh()

    def test_an_error_shows_no_password(self):
        self.m.put(update.URL, self.server.url.replace("//", "//shop:hunter2@") + "/missing/")
        with self.refused(f"SHA256SUMS from {self.server.url}/missing/: .*404"):
            update.refresh()
        self.assertEqual(update_list.without_login("http://shop:hun/ter@127.0.0.1/a"), "http://127.0.0.1/a")


if __name__ == "__main__":
    harness.main()
