#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A node converts the OVAs and disks that were uploaded to it, and keeps nothing of a failure. No guest runs."""
import hashlib
import os
import pathlib
import shutil

import harness
import appliances
import disks
import previous_release
import web


class Site(harness.NoGuests):
    def configure(self, i):
        """The worker has no privileges, so it gets programs that it can reach."""
        super().configure(i)
        node = self.node(i)
        node.bin = self.root + "/bin"
        if not os.path.exists(node.bin):
            os.chmod(self.root, 0o711)
            os.mkdir(node.bin)
            previous_release.install(node, harness.BUILD)
            for name in ("kedge-convert", "kedge-web"):
                if not os.path.exists(os.path.join(node.bin, name)):
                    shutil.copy2(os.path.join(harness.BUILD, name), node.bin)
            shutil.copytree(harness.BUILD + "/ui", node.bin + "/ui", dirs_exist_ok=True)

    def files(self):
        """Everything in the nodes' directories of images, except the cache."""
        return {path.name for node in self.nodes for path in pathlib.Path(node.dir, "images").glob("*")
                if path.name != "build-cache"}


class Uploads(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = Site(2, name=cls.__name__)
        c.wait_for(c.has_room, 60, "the cluster is ready")
        cls.api = web.client(c, 2)  # the first attempt of another job would go to n1

    def disk(self, seed, driver="vmdk", options=None):
        return appliances.convert(appliances.content(seed), pathlib.Path(self.c.root, "disk"), driver, options)

    def upload(self, data, api=None):
        return (api or self.api).ok("POST", "/v1/files", data, {"Content-Type": "application/octet-stream"})["digest"]

    def convert(self, name, data, api=None):
        """Returns the job when it has ended."""
        request = {"name": name, "digest": self.upload(data, api)}
        job = (api or self.api).ok("POST", "/v1/rpc/image.convert", request)["id"]

        def ended():
            row = self.api.ok("POST", "/v1/rpc/job.show", {"name": job})["job"]
            return row["state"] in ("succeeded", "failed") and row
        return self.c.wait_for(ended, 60, "the conversion ends")

    def images(self):
        return {image["name"]: image for image in self.c.kedge(1, "image", "ls")["images"]}

    def is_removed(self, data):
        def is_clean():
            files = self.c.files()
            return hashlib.sha256(data).hexdigest() not in files and not any("." in name for name in files)
        self.c.wait_for(is_clean, 30, "the upload and the job's directory are removed")

    def test_each_format_becomes_an_image(self):
        for seed, (driver, options) in enumerate((("vmdk", None), ("vmdk", "subformat=streamOptimized"), ("vhdx", None),
                                                  ("vpc", "subformat=fixed,force_size=on"), ("vdi", None))):
            with self.subTest(driver=driver, options=options):
                data, name = self.disk(seed, driver, options), "disk%d" % seed
                job = self.convert(name, data)
                self.assertEqual((job["state"], job["node"], job["error"]), ("succeeded", "n2", None))
                stored = pathlib.Path(self.c.root, name)
                shutil.copy(pathlib.Path(self.c.node(2).dir, "images", self.images()[name]["digest"]), stored)
                self.assertEqual(appliances.to_raw(stored, "qcow2"), appliances.content(seed))
                self.is_removed(data)

    def test_a_bad_disk_fails_once(self):
        for data, text in ((self.disk(10)[:300 << 10], "truncated"),
                           (appliances.descriptor('RW 8192 FLAT "other-flat.vmdk" 0').encode(), "other-flat.vmdk")):
            job = self.convert("bad", data)
            self.assertEqual((job["state"], job["attempt"]), ("failed", 1))
            self.assertIn(text, job["error"])
            self.assertNotIn("upload.vm", job["error"])
            self.assertNotIn("bad", self.images())
            self.is_removed(data)

    def test_a_file_that_is_also_an_image_stays(self):
        data = self.disk(11, "qcow2")
        digest = self.api.ok("PUT", "/v1/images/kept?copies=1", data,
                             {"Content-Type": "application/octet-stream"})["digest"]
        self.assertEqual(self.convert("again", data)["state"], "succeeded")
        later = self.disk(12)
        self.convert("later", later)
        self.is_removed(later)
        self.assertIn(digest, self.c.files())
        refusal = self.api.request("POST", "/v1/rpc/image.convert", {"name": "kept", "digest": digest})
        self.assertEqual((refusal.status, refusal.error["field"]), (409, "name"))

    def test_a_member_converts_only_its_own_files(self):
        self.c.apply(1, "{kind: project, name: shop}")
        token = self.c.kedge(1, "user", "token", "otto", "--role", "operator", "--project", "shop")["token"]
        member = web.client(self.c, 2, bearer=token)
        for digest in (self.upload(self.disk(13)), "0" * 64):
            refusal = member.request("POST", "/v1/rpc/image.convert", {"name": "other", "digest": digest})
            self.assertIn("upload it again", refusal.error["text"])
        self.assertEqual(self.convert("own", self.disk(14), member)["state"], "succeeded")
        self.assertEqual(self.images()["own"]["project"], "shop")

    def status_of_import(self, name, digest):
        self.api.ok("POST", "/v1/ova-imports", {"name": name, "uploaded": True, "sha256": digest, "networks": ["none"]})

        def ended():
            status = self.api.ok("GET", "/v1/ova-imports/" + name)["status"]
            return status["state"] != "importing" and status
        return self.c.wait_for(ended, 60, "the import ends")

    def test_an_ova(self):
        ova = appliances.tar({"a.ovf": appliances.ovf("x", ["a.vmdk"]).encode(), "a.vmdk": self.disk(15)})
        self.assertEqual(self.status_of_import("wall", self.upload(ova).upper())["error"], None)
        found = [pathlib.Path(path).read_bytes() for path in disks.whole_data(self.c, "wall.disk0").values()]
        self.assertEqual([content == appliances.content(15) for content in found], [True, True])
        self.is_removed(ova)
        self.assertIn("upload it again", self.status_of_import("late", "1" * 64)["error"])

    def test_an_import_has_a_url_or_an_upload(self):
        for fields in ({}, {"uploaded": True, "url": "https://127.0.0.1:1/a.ova"}):
            refusal = self.api.request("POST", "/v1/ova-imports", {"name": "a", "sha256": "0" * 64, **fields})
            self.assertEqual((refusal.status, refusal.error["field"]), (400, "url"))


if __name__ == "__main__":
    harness.main()
