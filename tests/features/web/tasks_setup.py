# SPDX-License-Identifier: Apache-2.0
"""The tasks of test_tasks.py that set up backups, nodes, users and alerts."""
import contextlib
import pathlib
import socket
import ssl
import subprocess
import tempfile
import unittest

from aiosmtpd.controller import Controller

import harness
import tasks_create
import test_notifications
import test_ui
import web
from test_backups import stores
from wizard_case import boot_sector
import nas_servers  # test_backups has added its directory


class SetupTasks(tasks_create.CreateTasks):
    def downloaded(self, label):
        directory = pathlib.Path(tempfile.mkdtemp(dir=self.c.root))
        self.b.download_to(str(directory))
        self.b.click(label)
        return self.b.wait(lambda: "".join(path.read_text() for path in directory.glob("[!.]*")
                                           if path.suffix != ".crdownload"), "the file is downloaded")

    def wait_points(self, vm, n):
        self.c.wait_for(lambda: any(row["vm"] == vm and row["points"] >= n
                                    for row in self.c.kedge(1, "backup", "ls")["backups"]), 90, "a backup", poll=0.3)

    def test_nightly_backups_to_s3(self):
        b, s3 = self.b, self.enterContext(contextlib.closing(stores.Minio()))
        self.stopped_vm("books", boot_sector("books"))
        self.c.apply(1, "{kind: secret, name: s3-key, value: unrelated}")
        self.remove_later("backup-policy nightly", "backup-target s3", "secret s3-key", "secret s3-key-2")
        self.begin_task("backups", "Set up backups")
        self.proceed(endpoint=s3.url.removesuffix("backups"), bucket="backups", account=s3.ACCOUNT, secret="mistyped")
        self.proceed(zone="Europe/Berlin")
        self.proceed(scope="names", vms="books")
        self.assertNotIn("mistyped", self.shown_yaml())
        b.click("Set up backups")
        self.returns_to("secret", "SignatureDoesNotMatch")
        self.assertEqual((self.stored("backup-target"), self.stored("backup-policy")), ({}, {}))

        self.answer(secret=s3.SECRET)
        b.wait(lambda: b.value("target") == "s3", "the name is free again")
        b.click("Review")
        b.click("Set up backups")
        b.shows("passed the test on n1, n2, n3", ".wizard")
        self.assertEqual(self.downloaded("Download key"), self.c.command(1, "backup", "key", "export", "s3").stdout)
        self.finish_task("Done")
        self.assertEqual(self.stored("backup-target")["s3"]["secret"], "s3-key-2")
        self.assertEqual(self.stored("backup-policy")["nightly"]["schedule"], "daily at 02:00, Europe/Berlin")
        self.wait_points("books", 1)
        self.assertIn("/books.", s3.curl("GET", ""))

    def test_backups_to_a_nas(self):
        b, nas = self.b, self.enterContext(contextlib.closing(nas_servers.Samba()))
        self.stopped_vm("orders", boot_sector("orders"))
        self.remove_later("backup-policy nightly", "backup-target smb", "secret smb-key")
        self.begin_task("backups", "Set up backups")
        self.proceed(storage="smb", server="127.0.0.1:%d" % nas.port, share="Shop backups", account=nas.USER,
                     secret="mistyped")
        self.proceed()
        self.proceed(scope="names", vms="orders")
        b.click("Set up backups")
        self.returns_to("secret", "the password")
        self.answer(secret=nas.PASSWORD)
        b.wait(lambda: b.value("target") == "smb", "the name is free again")
        b.click("Review")
        b.click("Set up backups")
        b.shows("passed the test on n1, n2, n3", ".wizard")
        self.downloaded("Download key")
        self.finish_task("Done")
        self.wait_points("orders", 1)
        self.assertTrue(list(pathlib.Path(nas.directory).glob("*/orders.*/snapshots/*")))

    def test_back_up_and_restore_a_vm(self):
        b, nas = self.b, tempfile.mkdtemp(dir=self.c.root)
        self.stopped_vm("ledger", boot_sector("ledger runs"))
        self.remove_later("vm ledger-restored", "volume ledger-restored.root", "backup-policy hourly",
                          "backup-target directory")
        self.begin_task("backups", "Set up backups")
        self.proceed(storage="directory", path=nas)
        self.proceed(days="hourly")
        self.proceed(scope="label", label="tier=none")
        b.shows("No VM with disks has the label", ".wizard")
        b.click("Set up backups")
        self.downloaded("Download key")
        self.finish_task("Done")
        self.begin_task("vms/ledger/backups", "Back up now")
        b.click("Back up")
        b.click("Restore", "td button")
        b.click("Restore")
        b.shows("Restore ledger-restored succeeded", "[data-jobs]")
        self.begin_task("vms/ledger-restored", "Start")
        self.guest_prints("ledger-restored", "ledger runs")

    @unittest.skipUnless(harness.LONG, "libguestfs boots an appliance")
    def test_restore_one_file(self):
        tree = pathlib.Path(tempfile.mkdtemp(dir=self.c.root))
        (tree / "etc").mkdir()
        (tree / "etc/prices").write_text("tea: 3\n")
        disk = self.local_file("ext4", bytes(4 << 20))
        subprocess.run(["/sbin/mkfs.ext4", "-q", "-d", tree, disk], check=True)
        self.stopped_vm("files", disk.read_bytes())
        self.api.ok("POST", "/v1/rpc/backup.run", {"name": "files", "snapshot": "monday"})
        self.begin_task("backups", "Restore a file")
        self.answer(vm="files")
        self.b.shows("monday", ".wizard select")
        self.b.click("Browse files")
        self.c.wait_for(lambda: self.b.find(".files td, .files .bad"), 900, "the appliance has booted", poll=1)
        self.b.click("sda")
        self.b.click("etc")
        self.assertEqual(self.downloaded("prices"), "tea: 3\n")

    def join_as_shown(self, i, name, *options):
        node, token = self.c.node(i), self.b.wait(lambda: self.b.text(".wizard .secret code"), "the token")
        self.c.command(i, "join", "--dir", node.dir, "--listen", node.listen, *options, "-", text=token)
        self.c.configure(i)
        self.c.start(i)
        self.b.shows(name + " has joined and is up", ".wizard")
        self.finish_task("Done")
        self.assertEqual([n["address"] for n in self.c.status()["nodes"] if n["name"] == name], [node.listen])

    def discard_spares(self):
        for node in self.c.nodes[3:]:
            if node.is_running:
                self.c.kill_node(node.number)
        self.remove_object("node", "n4")

    def test_add_a_node_and_replace_it(self):
        self.addCleanup(self.discard_spares)
        self.begin_task("nodes", "Add node")
        self.b.click("Create token")
        self.join_as_shown(4, "n4", "--name", "n4")

        self.c.kill_node(4)
        self.begin_task("nodes/n4", "Replace node")
        self.proceed(node="n4")
        self.b.shows("remove the old n4", ".wizard-plan")
        self.b.click("Create token")
        self.join_as_shown(5, "n4")

    def role_with(self, user, password):
        client = web.Client(self.c.node(1))
        client.log_in(user=user, password=password)
        return client.ok("GET", "/v1/session")["role"]

    def test_add_a_user(self):
        b = self.b
        self.remove_later("user olga", "user oleg")
        self.begin_task("users", "Add user")
        self.proceed(name="oleg", password="tea for two", repeated="tea for one", role="operator")
        self.is_marked("repeated", "differ")
        self.proceed(repeated="tea for two")
        self.assertNotIn("tea", self.shown_yaml())
        self.add_user("oleg", "viewer")  # another admin is faster
        b.click("Add user")
        self.is_marked("name", "already exists")
        self.proceed(name="olga")
        b.shows("Create user olga", ".wizard-plan")

        self.c.kill(1)
        try:
            b.shows("Your entries are kept", ".wizard")
            b.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})
        finally:
            self.c.start(1)
        b.log_in("anna", test_ui.PASSWORD)
        self.c.wait_formed()
        self.finish_task("Add user")
        self.assertEqual((self.role_with("olga", "tea for two"), self.role_with("oleg", test_ui.PASSWORD)),
                         ("operator", "viewer"))

    def test_change_my_password(self):
        b = self.b
        self.add_user("paul", "operator")
        self.log_in("paul")
        b.click(selector=".account > button")
        b.click("Change password")
        self.answer(current="a wrong guess", password="tea for two", repeated="tea for two")
        b.click("Change password")
        self.is_marked("current", "wrong")
        self.answer(current=test_ui.PASSWORD)
        self.finish_task("Change password")
        b.shows("paul", ".account")
        self.assertEqual(self.role_with("paul", "tea for two"), "operator")
        self.assertEqual(b.script("return fetch('/v1/session').then(response => response.status)"), 200)

    def test_email_alerts(self):
        b, box, context = self.b, test_notifications.Mailbox(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.c.ca, self.c.root + "/registry/key.pem")
        with socket.create_server(("127.0.0.1", 0)) as probe:
            port = probe.getsockname()[1]
        server = Controller(box, hostname="127.0.0.1", port=port, ready_timeout=60, server_hostname="mail",
                            tls_context=context, auth_required=True, authenticator=test_notifications.authenticate)
        server.start()
        self.addCleanup(server.stop)
        self.remove_later("notification email", "secret email-login")
        self.begin_task("notifications", "Set up alerts")
        self.proceed(to="ops@example.com", **{"from": "shop@example.com"}, host="127.0.0.1", port=str(port),
                     user="shop", password="mistyped")
        self.proceed()
        self.assertNotIn("mistyped", self.shown_yaml())
        b.click("Set up alerts")
        self.returns_to("password", "denied")
        self.proceed(password="s3cret")
        b.wait(lambda: b.value("name") == "email", "the name is free again")
        b.click("Review")
        self.finish_task("Set up alerts")
        self.assertEqual(box.mails[0][0], ["ops@example.com"])
        self.assertEqual(self.stored("notification")["email"]["secret"], "email-login")
