# SPDX-License-Identifier: Apache-2.0
"""Runs OpenTofu or Terraform with the provider in build/terraform, without access to a registry."""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest

import harness
import web

INSTALLATION = harness.ROOT + "/build/servers/opentofu"
OPENTOFU = INSTALLATION + "/bin/tofu"
MIRROR = harness.ROOT + "/build/terraform"
BUILD_SH = harness.ROOT + "/deploy/terraform/build.sh"
CLI_CONFIG = """disable_checkpoint = true
provider_installation {
  filesystem_mirror {
    path = "%s"
  }
}
"""
REQUIREMENTS = {"terraform": {"required_providers": {"kedge": {"source": "kedge.invalid/kedge/kedge"}}}}


def require(program=OPENTOFU):
    if not os.path.exists(program if program != OPENTOFU else INSTALLATION + "/installed"):
        raise unittest.SkipTest("OpenTofu is not installed; tests/install-servers.sh needs micromamba"
                                if program == OPENTOFU else "terraform is not in PATH")
    if not os.path.exists(MIRROR):
        raise unittest.SkipTest("the provider is not built; deploy/terraform/build.sh needs Go and its modules")


def endpoints(nodes):
    return ",".join("https://" + node.listen for node in nodes)


class Workspace:
    """A directory with its own state. Tests edit `resources`, which maps addresses to attributes, and `env`."""

    def __init__(self, cluster, token, program=OPENTOFU, mirror=MIRROR):
        require(program)
        self.program = program
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix="tofu-", dir=cluster.root))
        self.resources = {}
        # The path of the provider's socket, in TMPDIR, must be short.
        self.env = {"HOME": str(self.dir), "TMPDIR": cluster.root, "CHECKPOINT_DISABLE": "1", "GOGC": "400",
                    "TF_CLI_CONFIG_FILE": self.write("tofurc", CLI_CONFIG % mirror), "TF_INPUT": "0",
                    "KEDGE_ENDPOINTS": endpoints(cluster.nodes), "KEDGE_TOKEN": token,
                    "KEDGE_CA_CERTIFICATE": pathlib.Path(cluster.node(1).dir, "pki/ca.crt").read_text()}
        self.write("versions.tf.json", json.dumps(REQUIREMENTS))
        self.run("init")

    def write(self, name, text):
        (self.dir / name).write_text(text)
        return str(self.dir / name)

    def add(self, kind, name, **attributes):
        return self.resources.setdefault("kedge_%s.%s" % (kind, name), {"name": name, **attributes})

    def run(self, command, *args, status=0):
        blocks = [{address.split(".")[0]: {address.split(".")[1]: body}} for address, body in self.resources.items()]
        self.write("resources.tf.json", json.dumps({"resource": blocks} if blocks else {}))
        done = subprocess.run([self.program, command, "-no-color", *args], cwd=self.dir, env=self.env,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              timeout=900, check=False)
        assert done.returncode == status, "tofu %s exited with %d:\n%s" % (command, done.returncode, done.stdout)
        return " ".join(done.stdout.split())  # messages are wrapped

    def apply(self, *args, status=0):
        return self.run("apply", "-auto-approve", *args, status=status)

    def destroy(self):
        return self.apply("-destroy")

    def assert_no_changes(self):
        return self.run("plan", "-detailed-exitcode")

    def state(self):
        return json.loads((self.dir / "terraform.tfstate").read_text())

    def attributes(self, address):
        found = [r for r in self.state()["resources"] if "%(type)s.%(name)s" % r == address]
        return found[0]["instances"][0]["attributes"]

    def output(self, name):
        return self.state()["outputs"][name]["value"]


class Case(harness.ClusterCase):
    step_needs = ("servers", "terraform-provider")
    program = OPENTOFU

    @classmethod
    def make_cluster(cls):
        super().setUpClass()

    @classmethod
    def setUpClass(cls):
        require(cls.program)
        cls.make_cluster()
        c = cls.cluster
        c.wait_for(c.has_room, 60, "all nodes have reported their disks")
        cls.token = web.token(c)
        cls.clients = [web.client(c, node.number, bearer=cls.token) for node in c.nodes]

    def setUp(self):
        super().setUp()
        self.api = self.clients[0]
        self.tf = self.workspace()

    def workspace(self, mirror=MIRROR):
        return Workspace(self.c, self.token, self.program, mirror)

    def get(self, kind, name):
        """None if the object does not exist."""
        response = self.api.request("POST", "/v1/rpc/resource.get", {"kind": kind, "name": name})
        self.assertIn(response.status, (200, 404), response.body)
        return response.json if response.status == 200 else None

    def spec(self, kind, name):
        return self.get(kind, name)["spec"]

    def put(self, *documents, **params):
        """Returns the action for the first document."""
        return self.api.ok("POST", "/v1/apply", {"documents": documents, **params})["changes"][0]["action"]

    def add_image(self, name):
        self.api.ok("PUT", "/v1/images/" + name, name.encode().ljust(1 << 16, b"\0"),
                    {"Content-Type": "application/octet-stream"})
