#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""OpenTofu sets every field of every kind. The documents are generated from the schema: each field is added to the
first one with which a dry run accepts it. A new field needs an entry in bases() only if it requires another field."""
import copy
import hashlib
import pathlib
import re

import encrypted
import harness
import key_servers
import kind_samples
import test_resources
import tofu
import traffic
import web
from test_terraform import SSH_KEY

NOWHERE = "127.0.0.1:9"
URL = "https://" + NOWHERE
FILE = "#cloud-config\n"
DIGEST = hashlib.sha256(FILE.encode()).hexdigest()
KEY = "A" * 43 + "="
VAULT = {"type": "vault", "url": URL, "key": "k", "secret": "holder"}
HOLDERS = [{"kind": kind, "name": "holder", **fields} for kind, fields in {
    "secret": {"value": KEY}, "network": {"managed": True, "encrypt": False}, "volume": {"size": "1MiB"},
    "vm": {"memory": "64MiB", "run": False, "networks": []},
    "device": {"type": "usb", "nodes": {"n1": {"id": "ffff:fffe"}}}, "key-provider": VAULT, "project": {},
    "identity-provider": test_resources.EXTRA["identity-provider"]}.items()]
# What a template cannot have, containers, which need a registry (test_builds.py), what only the network lan has,
# and the UUID that the cluster fills in.
EXCLUDED = r"vm-set\.template\.(networks\.(address|mac|prefix|gateway|dns|search)|disks\.(volume|serial)|" \
           r"passthrough|bios-(uuid|serial)|cloud-init\.meta-data)|vm(-set\.template)?\.container|" \
           r"network\.managed-range|role-grant\.vm-id"


def bases(root, certificate, key):
    """Additions to the minimal document of a kind. None removes a field."""
    disks = [{"name": "data", "size": "1MiB", "replicas": 1}]
    vms = [{"memory": "1GiB", "firmware": "uefi", "disks": disks, "ha": {"check": {"type": "http"}},
            "networks": [{"network": "lan"}], "login": {"ssh-keys": [{"key": SSH_KEY}]}, "cdrom": ["none"],
            "scaling": {"max-vcpus": 4, "max-memory": "2GiB", "min-memory": "1GiB", "automatic": True}},
           {"size": "large", "disks": disks, "networks": [{"network": "bridged"}],
            "cloud-init": {"network-config": "version: 2\n"}}]
    return {
        "vm": [*({"memory": None, **vm} for vm in vms), {"disks": [{"name": "old", "volume": "holder"}]},
               {"networks": [{"network": "lan", "address": "192.168.1.51", "prefix": 24}]}],
        "vm-set": [*({"template": vm} for vm in vms), {"count": None, "paused": True, "scale": {"max": 8, "cpu": 50}}],
        "network": [{}, {"bridge": None, "uplink": "absent0"}, {"bridge": None, "managed": True}],
        "load-balancer": [{"check": {"type": "http"}}],
        "vpn": [{"network": "holder", "secret": "holder", "peers": [
            {"name": "p", "public-key": "B" + KEY[1:], "endpoint": "10.77.0.100:9",
             "subnets": [{"subnet": "192.0.2.0/24"}]}]}],
        "secret": [{}, {"value": None, "vault": {"provider": "holder", "path": "a", "key": "b"}}],
        "web-server": [{"certificate": certificate, "private-key": key}, {"names": ["kedge.test"]}],
        "identity-provider": [*({"rules": [{by: "g", "role": "viewer"}]} for by in ("group", "app-role")),
                              {"oidc": None, "ldap": {"urls": [{"url": "ldaps://" + NOWHERE}], "domain": "a.test"}}],
        "role-grant": [{}, *({"user": None, "provider": "holder", "provider-" + of: "a"} for of in ("user", "group")),
                       {"role": "console", "vm": "holder"}],
        "notification": [{}, {"url": "smtp://" + NOWHERE, "from": "a@a.test", "to": "b@a.test", "user": "a",
                              "secret": "holder"}],
        "backup-target": [{"path": root + "/absent"},
                          {"type": "s3", "path": None, "url": URL + "/b", "account": "a", "secret": "holder"}],
        "device": [{"type": "usb", "nodes": [{"node": "n1", "id": "ffff:fffd"}]},
                   {"type": "pci", "nodes": [{"node": "n1", "id": "ffff:fffc", "address": "ffff:ff:1f.7"}]},
                   {"type": "serial", "nodes": [{"node": "n1", "path": "/dev/ttyS99"}]}],
        "policy": [{}, *({"conditions": [{"field": "spec.vcpus", test: value}]} for test, value in (
            ("equals", "1"), ("at-least", "1"), ("at-most", "9"), ("one-of", [{"value": "1"}]),
            ("none-of", [{"value": "9"}]))),
                   {"effect": "default", "selector": {"a": "none"},
                    "conditions": [{"field": "spec.protect", "equals": "true"}]}],
        "key-provider": [{}, {**VAULT, "role-id": "a"}, {"type": "tang", "url": URL, "thumbprint": "A" * 43},
                         {"type": "pkcs11", "module": "absent", "key": "pkcs11:token=a;object=b", "secret": "holder"},
                         {**VAULT, "type": "azure-key-vault", "token-url": URL, "client-id": "a"}],
        "container-registry": [{"user": "a", "secret": "holder"}],
        "source": [{"url": URL}],
        "audit-target": [{"url": "tls://" + NOWHERE}],
        "metrics-target": [{"url": URL, "secret": "holder"}],
    }


def mapping_of(schema):
    """The schema of the mapping that a field is, or is a list of. None for other fields."""
    for inner in (*schema.get("anyOf", ()), *([schema["items"]] if "items" in schema else ())):
        if mapping_of(inner):
            return mapping_of(inner)
    return schema if "properties" in schema else None


def leaves(schema, path=()):
    for name, field in mapping_of(schema)["properties"].items():
        yield from leaves(field, (*path, name)) if mapping_of(field) else [((*path, name), field)]


def has(value, path):
    value = value[0] if isinstance(value, list) and path else value
    return not path or path[0] in value and has(value[path[0]], path[1:])


def attributes(value, schema, name=""):
    mapping = mapping_of(schema)
    if not mapping:
        return FILE if name in ("user-data", "meta-data") else value
    if isinstance(value, dict):
        return {key.replace("-", "_"): attributes(item, mapping["properties"][key], key) for key, item in value.items()}
    items = [attributes(item, mapping) for item in value]
    if "anyOf" in schema:
        return {item.pop(mapping["required"][0]): item for item in items}
    is_short = len(mapping["properties"]) == 1 and "anyOf" in schema["items"]
    return [item.popitem()[1] for item in items] if is_short else items


class Fields(tofu.Case):
    slow = True

    @classmethod
    def make_cluster(cls):
        """Networks and VPNs change the node's interfaces, and nothing must reach the hosts in the examples."""
        cls.cluster = harness.Cluster(1, namespaces=True, name="fields")
        harness.ip("-n", cls.cluster.hub, "addr", "add", "10.77.0.100/24", "dev", "br0")
        harness.ip("-n", cls.cluster.hub, "link", "set", "lo", "up")
        cls.enterClassContext(traffic.inside(cls.cluster.hub))

    def candidates(self, name, field):
        """The default comes last."""
        example, default = field.get("x-kedge-example", "a").strip("'"), field.get("default")
        if name in self.values:
            return self.values[name]
        if "x-kedge-refers-to" in field:
            names = ["n1"] if field["x-kedge-refers-to"] == "node" else ["holder", "lan"]
            return [[name] if "items" in field else name for name in names]
        if field.get("x-kedge-format") == "path":
            return ["file"]
        if "enum" in field:
            return sorted(field["enum"], key=lambda value: value == default)
        if field["type"] == "integer":
            return [(default or field["minimum"]) + step for step in (1, -1, 100, 0)]
        others = {"size": ["1GiB"], "duration": ["90s", "3s", "36h"]}.get(field.get("x-kedge-format"), [])
        texts = [re.sub(r"://[^/]+", "://" + NOWHERE, example), *others, *([] if default is None else [str(default)])]
        return {"boolean": [not default, bool(default)], "object": [{"a": "b"}],
                "array": [example.strip("[]").split(", ")]}.get(str(field["type"]), texts)

    def put_field(self, document, schema, path, value):
        field = mapping_of(schema)["properties"][path[0]]
        mapping = mapping_of(field)
        if not mapping:
            document[path[0]] = value
            return
        if path[0] not in document:
            item = {}
            for required, leaf in leaves(mapping):
                if required[0] in mapping["required"]:
                    self.put_field(item, mapping, required, self.candidates(required[-1], leaf)[0])
            document[path[0]] = item if mapping is field else [item]
        self.put_field(document[path[0]] if mapping is field else document[path[0]][0], mapping, path[1:], value)

    def refusal(self, documents):
        response = self.api.request("POST", "/v1/apply", {"documents": documents, "dry_run": True,
                                                          "files": {"file": FILE}, "digests": {"file": DIGEST}})
        return response.status != 200 and response.json["error"]["text"]

    def add_field(self, documents, fresh, schema, path, field):
        """Returns the refusals if neither one of the documents nor a fresh one can have the field."""
        refusals = set()
        for value in self.candidates(path[-1], field):
            for i, document in enumerate(copy.deepcopy(documents + fresh)):
                self.put_field(document, schema, path, value)
                refusal = self.refusal([*documents[:i], document, *documents[i + 1:]])
                if not refusal:
                    documents[i:i + 1] = [document]
                    return None
                refusals.add(refusal)
        return refusals

    def generate(self, minimal, additions, schema):
        def document(addition, number):
            merged = {key: value for key, value in {**minimal, **addition}.items() if value is not None}
            return test_resources.named(merged, merged["name"].replace("sample", "%s%d" % (merged["kind"], number)))

        documents = [document(addition, i) for i, addition in enumerate(additions)]
        self.assertFalse(self.refusal(documents))
        missing = {}
        for path, field in leaves(schema):
            name = ".".join((minimal["kind"], *path))
            if not re.match(EXCLUDED, name) and not any(has(d, path) for d in documents):
                fresh = [document(addition, len(documents)) for addition in additions]
                missing[name] = self.add_field(documents, fresh, schema, path, field)
        self.problems += ["%s: %s" % item for item in missing.items() if item[1]]
        self.count += sum(any(has(d, path) for d in documents) for path, _ in leaves(schema))
        return documents

    def prepare(self):
        self.addCleanup(encrypted.enable(self.c, "10.77.0.100").close)
        self.api = web.client(self.c, 1, bearer=self.token)
        self.add_image("holder")
        self.put(*kind_samples.HOLDERS, *HOLDERS, {"kind": "network", "name": "bridged", "bridge": "absent1"})
        self.tf.write("file", FILE)
        self.tf.env["KEDGE_WAIT_FOR_HEALTH"] = "false"
        certificate = key_servers.make_certificate(str(self.tf.dir), "127.0.0.1")
        self.problems, self.count = [], 0
        self.values = {"ca": [certificate], "resolver": [NOWHERE], "effect": ["audit"], "protect": [False],
                       "project": ["default"], "vm-project": ["default"], "key": [SSH_KEY],
                       "password-hash": ["$argon2id$v=19$m=19456,t=2,p=1$%s$%s" % ("A" * 22, "A" * 43)]}
        return bases(self.c.root, certificate, next(pathlib.Path(self.tf.dir).glob("*key*")).read_text())

    def test_every_field_settles_and_is_destroyed(self):
        additions, schemas, documents = self.prepare(), kind_samples.schemas(self.c), []
        for minimal in (*kind_samples.documents(self.c, "sample"), {"kind": "vpn", "name": "sample"},
                        {"kind": "management-address", "name": "default", "address": "10.77.0.90"},
                        self.spec("encryption-policy", "default")):
            kind = minimal["kind"]
            try:
                documents += self.generate(minimal, additions.get(kind, [{}]), schemas[kind])
            except AssertionError as error:
                self.problems.append("%s: %s" % (kind, error))
        self.assertFalse(bool(self.problems), "extend bases():\n" + "\n".join(self.problems))
        self.assertEqual({d["kind"] for d in documents}, set(schemas))
        for document in documents:
            values = attributes(document, schemas[document["kind"]])
            self.tf.add(values.pop("kind").replace("-", "_"),
                        **{"kedge_" * (key in ("count", "provider")) + key: value for key, value in values.items()})
        self.tf.run("import", "kedge_encryption_policy.default", "default")
        self.tf.apply()
        self.tf.assert_no_changes()
        print("    %d fields in %d resources" % (self.count, len(documents)))
        del self.tf.resources["kedge_encryption_policy.default"]
        self.tf.write("removed.tf",
                      "removed {\n from = kedge_encryption_policy.default\n lifecycle { destroy = false }\n}\n")
        self.tf.apply()
        self.tf.destroy()
        self.assertEqual([d["kind"] for d in documents if self.get(d["kind"], d["name"])], ["encryption-policy"])


if __name__ == "__main__":
    harness.main()
