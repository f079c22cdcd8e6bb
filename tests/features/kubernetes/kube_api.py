# SPDX-License-Identifier: Apache-2.0
"""Two Kubernetes APIs with one interface: a stand-in, and conda-forge's API server and controller manager."""
import copy
import http.client
import json
import os
import pathlib
import select
import ssl
import subprocess
import threading
import unittest
import urllib.parse
import uuid

import harness

PROGRAMS = harness.ROOT + "/build/kubernetes/programs/bin/"
HELM = harness.ROOT + "/build/kubernetes/helm/bin/helm"
PROGRAM = harness.ROOT + "/build/kubernetes-driver/kedge-kubernetes"
ETCD = harness.ROOT + "/build/etcd/usr/bin/etcd"
MANIFEST = harness.ROOT + "/features/kubernetes/package/manifest.yaml"
DRIVER = "csi.kedge.invalid"
NAMESPACED = ("persistentvolumeclaims", "services", "pods", "events", "poddisruptionbudgets")
GROUPS = {"leases": "coordination.k8s.io", "poddisruptionbudgets": "policy",
          **dict.fromkeys(("storageclasses", "volumeattachments", "csinodes"), "storage.k8s.io")}


def require(*paths):
    for path in paths:
        if not os.path.exists(path):
            raise unittest.SkipTest("%s is missing; the driver needs Go, and Kubernetes micromamba" % path)


def namespace_of(plural):
    return "default" if plural in NAMESPACED else "kube-system" if plural in ("configmaps", "secrets", "leases") else ""


def path_of(plural, name=""):
    root, namespace = "/apis/%s/v1/" % GROUPS[plural] if plural in GROUPS else "/api/v1/", namespace_of(plural)
    return (root + "namespaces/%s/" % namespace * bool(namespace) + plural + "/" + name).rstrip("/")


def release(directory, version):
    """Returns the beginning of the files' paths."""
    require(PROGRAM)
    subprocess.run([harness.ROOT + "/features/kubernetes/build.sh", "--release", directory, "--version", version],
                   check=True, stdout=subprocess.DEVNULL)
    return "%s/kedge-kubernetes-%s" % (directory, version)


class Connection:
    """Stays open, because handshakes would take most of a test's time. Threads can share it."""

    def __init__(self, host, port, context):
        self.connection = http.client.HTTPSConnection(host, port, context=context, timeout=90)
        self.lock = threading.Lock()

    def request(self, method, path, body, headers):
        with self.lock:
            sock = self.connection.sock
            if sock and select.select([sock], [], [], 0)[0]:  # the server has closed it
                self.connection.close()
            try:
                self.connection.request(method, path, body or None, headers)
                response = self.connection.getresponse()
                content = response.read()
                return response.status, json.loads(content) if content.startswith(b"{") else content
            except OSError:
                self.connection.close()
                raise


def make_certificate(directory, address="127.0.0.1"):
    certificate, key = directory + "/tls.crt", directory + "/tls.key"
    subprocess.run(["openssl", "ecparam", "-name", "prime256v1", "-genkey", "-noout", "-out", key], check=True)
    subprocess.run(["openssl", "req", "-x509", "-key", key, "-subj", "/CN=test", "-addext",
                    "subjectAltName=IP:10.96.0.1,IP:" + address, "-out", certificate], check=True)
    return certificate, key


class Api:
    """An administrator's view. Subclasses have request(), and the `token` of the driver."""

    def ok(self, method, path, body=None):
        status, result = self.request(method, path, body)
        assert status < 300, (method, path, result)
        return result

    def get(self, plural, name):
        status, result = self.request("GET", path_of(plural, name))
        assert status in (200, 404), result
        return result if status == 200 else None

    def list(self, plural):
        return self.ok("GET", path_of(plural))["items"]

    def create(self, plural, name, annotations=None, **fields):
        metadata = {"name": name, "annotations": annotations or {}}
        return self.ok("POST", path_of(plural), {"metadata": metadata, **fields})

    def patch(self, plural, name, **fields):
        return self.ok("PATCH", path_of(plural, name) + "/status" * ("status" in fields), fields)

    def delete(self, plural, name):
        self.request("DELETE", path_of(plural, name))


def merged(old, patch):
    if not isinstance(patch, dict):
        return patch
    new = {**(old or {}), **{key: merged((old or {}).get(key), value) for key, value in patch.items()}}
    return {key: value for key, value in new.items() if value is not None}


def refusal(status, reason):
    return status, {"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": reason, "message": reason}


class StandIn(Api):
    """Has resource versions, finalizers and pages, and binds and releases volumes. The same cases run on Real."""

    token = "driver"
    PAGE = 2

    def __init__(self):
        self.objects, self.version, self.lock = {}, 0, threading.Lock()
        self.create("namespaces", "kube-system")
        self.create("storageclasses", "kedge", provisioner=DRIVER)

    def request(self, method, path, body=None, token=None):
        url = urllib.parse.urlsplit(path)
        words = url.path.split("/v1/", 1)[1].split("/")
        plural, name, *_ = (words[2:] if words[0] == "namespaces" and len(words) > 2 else words) + [""]
        with self.lock:
            objects = self.objects.setdefault(plural, {})
            if method == "GET" and not name:
                first = int(dict(urllib.parse.parse_qsl(url.query)).get("continue", 0))
                end = first + self.PAGE if token and first + self.PAGE < len(objects) else None
                result = 200, {"items": list(objects.values())[first:end], "metadata": {"continue": str(end or "")}}
            elif method == "POST":
                result = self.add(plural, merged({}, body))
            else:
                result = self.change(method, objects, name, body or {})
            result = copy.deepcopy(result)
            self.run_controllers()
            return result

    def store(self, objects, new):
        self.version += 1
        metadata = new["metadata"]
        metadata["resourceVersion"] = str(self.version)
        objects[metadata["name"]] = new
        if metadata.get("deletionTimestamp") and not metadata.get("finalizers"):
            del objects[metadata["name"]]
        return 200, new

    def add(self, plural, new):
        metadata = new["metadata"]
        metadata.update(uid=str(uuid.uuid4()), namespace=namespace_of(plural))
        if metadata.setdefault("name", metadata["uid"]) in self.objects[plural]:
            return refusal(409, "AlreadyExists")
        if plural == "storageclasses":
            new.setdefault("reclaimPolicy", "Delete")
        elif plural == "persistentvolumeclaims":
            metadata["annotations"]["volume.kubernetes.io/storage-provisioner"] = \
                self.objects["storageclasses"].get(new["spec"]["storageClassName"], {}).get("provisioner", "")
        return self.store(self.objects[plural], {"status": {}, **new})

    def change(self, method, objects, name, body):
        old = objects.get(name)
        if not old:
            return refusal(404, "NotFound")
        expected = body.get("preconditions", body.get("metadata", {})).get("resourceVersion")
        if expected not in (None, old["metadata"]["resourceVersion"]):
            return refusal(409, "Conflict")
        if method == "GET":
            return 200, old
        patch = body if method == "PATCH" else {"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}
        return self.store(objects, merged(old, patch))

    def run_controllers(self):
        claims, pvs = (self.objects.get("persistentvolume" + suffix, {}) for suffix in ("claims", "s"))
        for name, pv in list(pvs.items()):
            reference = pv["spec"].get("claimRef")
            claim = reference and claims.get(reference["name"])
            is_unbound = claim and not claim["spec"].get("volumeName")
            if is_unbound and reference.get("uid") in (None, claim["metadata"]["uid"]):
                self.store(claims, merged(claim, {"spec": {"volumeName": name},
                                                  "status": {"phase": "Bound", "capacity": pv["spec"]["capacity"]}}))
                self.store(pvs, merged(pv, {"spec": {"claimRef": {"uid": claim["metadata"]["uid"]}},
                                            "status": {"phase": "Bound"}}))
            elif reference and reference.get("uid") and pv["status"].get("phase") != "Released" and not (
                    claim and claim["spec"].get("volumeName") == name):
                self.store(pvs, merged(pv, {"status": {"phase": "Released"}}))


class Real(Api):
    """A Node keeps the status that a test gives it, unless it is one of @kubelets, whose tokens are their names."""

    CONTROLLERS = ("persistentvolume-binder,persistentvolume-expander,attachdetach,pvc-protection,pv-protection,podgc,"
                   "serviceaccount,serviceaccount-token,disruption")
    POD_CONTROLLERS = (",nodelifecycle,taint-eviction-controller,daemonset,deployment,replicaset,statefulset,"
                       "root-ca-cert-publisher")

    def __init__(self, case, address="127.0.0.1", kubelets=()):
        self.case, root = case, case.cluster.root + "/kubernetes"
        self.processes = {}
        os.mkdir(root)
        self.root, (self.certificate, key) = root, make_certificate(root, address)
        self.connection = Connection(address, 6443, ssl.create_default_context(cafile=self.certificate))
        self.url, etcd, peer = "https://%s:6443" % address, "http://127.0.0.1:2379", "http://127.0.0.1:2380"
        pathlib.Path(root, "tokens").write_text("admin,admin,admin,system:masters\n" + "".join(
            f"{name},system:node:{name},{name},system:nodes\n" for name in kubelets))
        pathlib.Path(root, "config").write_text(json.dumps({
            "clusters": [{"name": "a", "cluster": {"server": self.url, "certificate-authority": self.certificate}}],
            "users": [{"name": "a", "user": {"token": "admin"}}], "current-context": "a",
            "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}]}))
        self.start(ETCD, "--data-dir", root + "/etcd", "--listen-client-urls", etcd, "--advertise-client-urls", etcd,
                   "--listen-peer-urls", peer)
        self.start(PROGRAMS + "kube-apiserver", "--etcd-servers", etcd, "--bind-address", address, "--allow-privileged",
                   "--advertise-address=192.0.2.1", "--endpoint-reconciler-type=none", "--authorization-mode=Node,RBAC",
                   "--tls-cert-file", self.certificate, "--tls-private-key-file", key, "--token-auth-file",
                   root + "/tokens", "--service-account-key-file", key, "--service-account-signing-key-file", key,
                   "--watch-cache=false", "--service-account-issuer=test", "--service-cluster-ip-range=10.96.0.0/16")
        case.cluster.wait_for(self.is_up, 300, "the API server is up", poll=0.3)
        common = ("--kubeconfig", root + "/config", "--leader-elect=false", "--secure-port=0")
        self.start(PROGRAMS + "kube-controller-manager", *common, "--service-account-private-key-file", key,
                   "--controllers", self.CONTROLLERS + self.POD_CONTROLLERS * bool(kubelets),
                   "--root-ca-file", self.certificate, "--pvclaimbinder-sync-period=1s")
        if kubelets:
            self.start(PROGRAMS + "kube-scheduler", *common)
        else:
            self.connect_package()

    def connect_package(self):
        self.kubectl("apply", "--server-side", "--force-conflicts", "-f", MANIFEST)
        self.kubectl("-n", "kube-system", "wait", "--for=jsonpath={.data.token}", "--timeout=5m",
                     "secret/kedge-kubernetes")
        self.token = self.kubectl("-n", "kube-system", "get", "secret", "kedge-kubernetes", "-o",
                                  "go-template={{.data.token | base64decode}}")

    def start(self, program, *args):
        path = "%s/%s.log" % (harness.LOGS, os.path.basename(program))
        os.makedirs(harness.LOGS, exist_ok=True)
        with open(path, "wb") as log:
            process = self.processes[path] = subprocess.Popen([program, *args], stdout=log, stderr=log)
        self.case.addClassCleanup(process.wait)
        self.case.addClassCleanup(process.kill)

    def is_up(self):
        for path, process in self.processes.items():
            if process.poll() is not None:
                raise RuntimeError(harness.tail(path, 5))
        try:
            return self.request("GET", "/readyz")[0] == 200
        except (OSError, http.client.HTTPException):
            return False

    def kubectl(self, *args):
        return subprocess.run([PROGRAMS + "kubectl", "--kubeconfig", self.root + "/config", "--cache-dir", self.root,
                               *args], check=True, stdout=subprocess.PIPE, text=True).stdout

    def request(self, method, path, body=None, token="admin"):
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        return self.connection.request(method, path, body and json.dumps(body),
                                       {"Authorization": "Bearer " + token, "Content-Type": kind})
