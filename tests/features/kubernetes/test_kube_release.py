#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The driver's chart, manifests, image and package."""
import glob
import json
import os
import pathlib
import subprocess
import tempfile
import unittest

import yaml

import harness
import kube_api
from kube_api import HELM

SOURCE = harness.ROOT + "/features/kubernetes/"
VERSION = "1.2.3-rc.4"


def run(*argv, **options):
    return subprocess.run(argv, stdout=subprocess.PIPE, text=True, check=True, **options).stdout


def objects_in(text):
    return {each["kind"]: each for each in yaml.safe_load_all(text) if each}


def render(chart, *options):
    return objects_in(run(HELM, "template", "kedge", chart, "--namespace", "kube-system", *options))


class Chart(unittest.TestCase):
    slow = True
    step_needs = ("kubernetes-programs",)

    def setUp(self):
        kube_api.require(HELM)

    def test_manifests_are_generated_from_it(self):
        work = self.enterContext(tempfile.TemporaryDirectory())
        run(SOURCE + "manifests.sh", work, env={**os.environ, "PATH": os.path.dirname(HELM) + ":" + os.environ["PATH"]})
        for name in "manifests.yaml", "package/manifest.yaml":
            self.assertEqual(pathlib.Path(SOURCE, name).read_text(), pathlib.Path(work, name).read_text(),
                             "run features/kubernetes/manifests.sh")

    def test_values(self):
        options = ("--set", "settings.KEDGE_DEFAULT_LOAD_BALANCER=false,storageClass.parameters.replicas=3,"
                   "storageClass.isDefault=true,image.repository=mirror/a,image.tag=7,image.pullSecrets[0].name=key,"
                   "node.kubeletDirectory=/k,node.nodeSelector.role=worker")
        run(HELM, "lint", "--strict", SOURCE + "chart", *options)
        found = render(SOURCE + "chart", *options, "--namespace", "other")
        self.assertEqual(found["ConfigMap"]["data"], {"KEDGE_DEFAULT_LOAD_BALANCER": "false"})
        self.assertEqual(found["StorageClass"]["parameters"], {"replicas": "3"})
        self.assertEqual((found["Role"]["metadata"]["namespace"], found["RoleBinding"]["subjects"][0]["namespace"]),
                         ("kube-system", "other"))
        node = found["DaemonSet"]["spec"]["template"]["spec"]
        self.assertEqual((node["containers"][0]["image"], node["imagePullSecrets"], node["nodeSelector"]["role"],
                          node["volumes"][0]["hostPath"]["path"]), ("mirror/a:7", [{"name": "key"}], "worker", "/k"))


class Release(unittest.TestCase):
    slow = True
    step_needs = ("kubernetes-driver", "kubernetes-programs")

    @classmethod
    def setUpClass(cls):
        cls.work = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.stem = kube_api.release(cls.work + "/a", VERSION)

    def test_it_is_reproducible(self):
        kube_api.release(self.work + "/b", VERSION)
        self.assertEqual(len(os.listdir(self.work + "/b")), 5)
        run("diff", "-r", self.work + "/a", self.work + "/b")

    def test_chart_and_manifests_agree(self):
        kube_api.require(HELM)
        run(HELM, "lint", "--strict", self.stem + ".tgz")
        manifests = pathlib.Path(self.stem + ".yaml").read_text()
        self.assertEqual(render(self.stem + ".tgz"), objects_in(manifests))
        self.assertEqual(manifests.count('"localhost/kedge-kubernetes:%s"' % VERSION), 2)

    def test_image_has_its_tools(self):
        image, root = self.stem + "-image.tar", self.work + "/root"
        run("skopeo", "inspect", "docker-archive:%s:localhost/kedge-kubernetes:%s" % (image, VERSION))
        run("skopeo", "copy", "oci-archive:%s:%s" % (image, VERSION), "dir:" + root)
        layer, = json.loads(pathlib.Path(root, "manifest.json").read_text())["layers"]
        run("tar", "-xf", layer["digest"].partition(":")[2], cwd=root)
        self.assertEqual(run("chroot", root, "/usr/bin/kedge-kubernetes", "--version").split()[1], VERSION)
        for name, tool in ("ext4", "mkfs.ext4"), ("xfs", "mkfs.xfs"):
            run("truncate", "-s", "320M", root + "/" + name)
            run("chroot", root, tool, "-q", name)
            self.assertIn('TYPE="%s"' % name, run("chroot", root, "blkid", "-p", name))
        for tool in "e2fsck", "mount", "umount", "xfs_growfs":
            run("chroot", root, tool, "-V", stderr=subprocess.DEVNULL)
        contents = pathlib.Path(self.stem + "-contents.txt").read_text()
        self.assertRegex(contents, r"(?s)go k8s.io/client-go v.*deb xfsprogs ")
        self.assertTrue(os.path.exists(root + "/usr/share/doc/kedge-kubernetes/modules/k8s.io/client-go/LICENSE"))

    def test_package(self):
        package, = glob.glob(self.work + "/a/*.deb")
        self.assertEqual(run("dpkg-deb", "-f", package, "Version"),
                         run(harness.ROOT + "/deploy/release/version.sh", "--debian"))
        self.assertIn("./usr/share/kedge-kubernetes/manifest.yaml", run("dpkg-deb", "-c", package))


if __name__ == "__main__":
    harness.main()
