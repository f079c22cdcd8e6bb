# SPDX-License-Identifier: Apache-2.0
"""Runs the controller against a real Kedge node without guests, through proxies that can inject faults."""
import json
import os
import pathlib
import subprocess
import sys
import tempfile

import harness
import kube_api
import stand_in
import web
from kube_api import DRIVER, PROGRAM

CLAIMS, PVS, ATTACHMENTS = "persistentvolumeclaims", "persistentvolumes", "volumeattachments"
FIRST, SECOND, THIRD = ("10.77.0.%d" % i for i in (80, 81, 82))
PROJECT = {"kind": "project", "name": "shop", "networks": ["lan"], "quota": {"disk": "1GiB"},
           "addresses": ["10.77.0.1", FIRST + "/31", "%s-%s" % (THIRD, THIRD)]}  # the first is the node's
MIB = 1 << 20
OWN_ADDRESS = "10.77.0.100"


def join_lan(case):
    """Gives this process an address in the network of the nodes."""
    hub = case.cluster.hub
    harness.ip("-n", hub, "link", "add", "test", "type", "veth", "peer", "name", "kedge", "netns", str(os.getpid()))
    case.addClassCleanup(subprocess.run, ["ip", "link", "del", "kedge"], stderr=subprocess.DEVNULL, check=False)
    harness.ip("-n", hub, "link", "set", "test", "master", "br0", "up")
    harness.ip("addr", "add", OWN_ADDRESS + "/24", "dev", "kedge")
    harness.ip("link", "set", "kedge", "up")


class Proxy(stand_in.Server):
    def handle_error(self, *args):
        if not isinstance(sys.exception(), OSError):  # as after the controller was killed
            super().handle_error(*args)


class Controller:
    """Of one Kubernetes cluster. `fault(method, path, send)` can replace a response."""

    def __init__(self, case, kube):
        kube_api.require(PROGRAM)
        self.case, self.kube, self.fault, self.process, self.log = case, kube, None, None, ""
        self.directory = pathlib.Path(case.enterContext(tempfile.TemporaryDirectory()))
        proxies = [case.enterContext(Proxy(lambda r, to=to: self.respond(r, to), *case.certificate))
                   for to in (self.to_kedge, self.to_kubernetes)]
        for name, token in (("kedge", case.token), ("kubernetes", kube.token)):
            (self.directory / (name + "-ca.crt")).symlink_to(case.certificate[0])
            (self.directory / (name + "-token")).write_text(token + "\n")
        self.settings = {"KEDGE_ENDPOINTS": proxies[0].url, "KUBERNETES_ENDPOINT": proxies[1].url,
                         "KEDGE_PROJECT": "shop", "KEDGE_WORKERS": "role=worker"}

    def respond(self, request, to):
        if self.fault:
            return self.fault(request.command, request.path, lambda: to(request))
        return to(request)

    def to_kubernetes(self, request):
        return self.kube.request(request.command, request.path, json.loads(request.body or "null"),
                                 request.headers["Authorization"].split()[1])

    def to_kedge(self, request):
        """No guest runs, so this reports an attachment as plugged in."""
        status, body = self.case.connection.request(request.command, request.path, request.body, dict(request.headers))
        for volume in body.get("resources", []) if request.path == "/v1/volumes" else []:
            volume["status"].get("attachment", {})["plugged"] = self.case.is_plugged
        return status, body

    def set_machine(self, uuid):
        path = self.directory / "class/dmi/id/product_uuid"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(uuid + "\n")

    def serve(self, **settings):
        service = self.case.enterContext(subprocess.Popen(
            [PROGRAM, "controller", "--directory", self.directory, "--sysfs", self.directory],
            env={**self.settings, **settings}))
        self.case.addCleanup(service.kill)
        return service

    def run(self, **settings):
        """One pass. Returns its exit code."""
        with subprocess.Popen([PROGRAM, "controller", "--once", "--directory", self.directory,
                               "--sysfs", self.directory],
                              env={**self.settings, **settings}, stderr=subprocess.PIPE, text=True) as self.process:
            self.log = self.process.communicate(timeout=120)[1]
        assert "panic" not in self.log, self.log
        return self.process.returncode

    def until(self, condition, what):
        def check():
            self.run()
            return condition()

        try:
            return self.case.c.wait_for(check, 30, what, poll=0.02)
        except AssertionError as error:
            error.add_note("the last pass: " + self.log)
            raise

    def settle(self):
        self.until(lambda: self.process.returncode == 0, "the controller has nothing left to do")

    def reports(self, text):
        self.until(lambda: any(text in event["message"] for event in self.kube.list("events")), "an event has: " + text)


class Case(harness.ClusterCase):
    step_needs = ("kubernetes-driver",)

    @classmethod
    def setUpClass(cls):
        kube_api.require(PROGRAM)
        c = cls.cluster = harness.NoGuests(1, namespaces=True, name=cls.__name__)
        join_lan(cls)
        c.wait_for(c.has_room, 60, "the node has reported its disk")
        cls.api, cls.certificate = web.client(c), kube_api.make_certificate(c.root)
        cls.connection = kube_api.Connection(c.node(1).host, c.port, cls.api.context)
        cls.apply(PROJECT, {"kind": "project", "name": "other"})
        cls.token = cls.token_in("shop")

    @classmethod
    def token_in(cls, project):
        return cls.cluster.kedge(1, "user", "token", project, "--role", "operator", "--project", project)["token"]

    @classmethod
    def apply(cls, *documents):
        cls.api.ok("POST", "/v1/apply", {"documents": documents})

    def make_kube(self):
        return kube_api.StandIn()

    def setUp(self):
        super().setUp()
        self.is_plugged, self.kube = True, self.make_kube()
        self.controller = Controller(self, self.kube)
        self.addCleanup(self.clear)
        self.add_worker("w1")

    def clear(self):
        for plural in ("load-balancers", "vms", "volumes"):
            for name in self.kedge(plural):
                self.remove(plural, name)

    def kedge(self, plural):
        _, page = self.connection.request("GET", "/v1/" + plural, None, self.api.headers)
        return {item["name"]: item for item in page["resources"]}

    def remove(self, plural, name):
        self.api.request("DELETE", "/v1/%s/%s" % (plural, name))
        self.c.wait_for(lambda: name not in self.kedge(plural), 30, name + " is gone", poll=0.02)

    def add_vm(self, name, **fields):
        self.apply({"kind": "vm", "name": name, "project": "shop", "run": False, "memory": "128MiB", "volume-slots": 2,
                    "labels": {"role": "worker"},
                    "boot": {"kernel": harness.GUEST + "/vmlinuz"}, **fields})
        return self.kedge("vms")[name]["status"]["uuid"]

    def add_node(self, name, uuid, kube=None):
        (kube or self.kube).create("nodes", name, {"volumes.kubernetes.io/controller-managed-attach-detach": "true"},
                                   status={"nodeInfo": {"systemUUID": uuid},
                                           "conditions": [{"type": "Ready", "status": "True"}]})

    def add_worker(self, name):
        self.add_node(name, self.add_vm(name))

    def lose_node(self, name):
        self.kube.patch("nodes", name, status={"conditions": [{"type": "Ready", "status": "Unknown"}]})

    def add_claim(self, name="data", size="20Mi", kube=None, **spec):
        (kube or self.kube).create(CLAIMS, name, spec={"accessModes": ["ReadWriteOnce"], "storageClassName": "kedge",
                                                       "resources": {"requests": {"storage": size}}, **spec})

    def pv_of(self, name="data"):
        claim = self.kube.get(CLAIMS, name)
        return claim["status"].get("phase") == "Bound" and self.kube.get(PVS, claim["spec"]["volumeName"])

    def bound(self, name="data"):
        """The names of the PersistentVolume and of the volume."""
        pv = self.controller.until(lambda: self.pv_of(name), "the claim is bound")
        return pv["metadata"]["name"], pv["spec"]["csi"]["volumeHandle"]

    def resize(self, size):
        self.kube.patch(CLAIMS, "data", spec={"resources": {"requests": {"storage": size}}})

    def add_attachment(self, name, pv, node, kube=None):
        (kube or self.kube).create(ATTACHMENTS, name, spec={"attacher": DRIVER, "nodeName": node,
                                                            "source": {"persistentVolumeName": pv}})

    def is_attached(self, name):
        return self.kube.get(ATTACHMENTS, name)["status"].get("attached")

    def attach(self, name, pv, node):
        self.add_attachment(name, pv, node)
        self.controller.until(lambda: self.is_attached(name), "the volume is attached")

    def vm_of(self, volume):
        return self.kedge("volumes")[volume]["status"]["vm"]

    def add_service(self, name="web", annotations=None, kube=None, **spec):
        port = 30000 + 10 * len(self.kube.list("services"))
        (kube or self.kube).create("services", name, annotations, spec={
            "type": "LoadBalancer", "ports": [{"name": "a", "protocol": "TCP", "port": 80, "nodePort": port}], **spec})
        return port

    def address_of(self, name="web"):
        ingress = self.kube.get("services", name)["status"].get("loadBalancer", {}).get("ingress")
        return ingress and ingress[0]["ip"]

    def published(self, name="web"):
        return self.controller.until(lambda: self.address_of(name), "the Service has an address")

    def addresses(self):
        return sorted(item["spec"]["address"] for item in self.kedge("load-balancers").values())
