# SPDX-License-Identifier: Apache-2.0
"""A site with an object of each described result, and a strict comparison of responses with the OpenAPI document."""
import pathlib
import re

import stand_ins

WRITE = "then rebuild, and run tests/features/web/test_results.py --write"
PYTHON_TYPES = {"string": [str], "integer": [int], "number": [int, float], "boolean": [bool], "array": [list],
                "object": [dict]}
TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)")


class Document:
    def __init__(self, openapi):
        self.openapi, self.schemas = openapi, openapi["components"]["schemas"]
        self.results = {name: schema for name, schema in sorted(self.schemas.items())
                        if schema.get("x-kedge-result") == name}
        self.methods = {
            path.removeprefix("/v1/rpc/"): self.resolve(self.result("POST", path))[1].get("x-kedge-result")
            for path in sorted(openapi["paths"]) if path.startswith("/v1/rpc/")}

    def resolve(self, schema):
        """The name of the schema that @schema refers to, or None; and its content."""
        name = schema.get("allOf", [schema])[0].get("$ref", "").rpartition("/")[2]
        return (name, self.schemas[name]) if name else (None, schema)

    def result(self, verb, template, status=200):
        response = self.openapi["paths"][template][verb.lower()]["responses"].get(str(status), {})
        return response.get("content", {}).get("application/json", {}).get("schema", {})

    def contradictions(self, schema, value, owner="Resource", where=""):
        """Yields one line for each. Unlike a client, it accepts no key that a described result lacks."""
        name, schema = self.resolve(schema)
        if not schema or (name and name not in self.results and not self.is_kind(name)):
            return
        owner = name if name in self.results else owner
        problem = self.mismatch(schema, value)
        if problem:
            yield "%s is %s: correct the table of %s; %s" % (where, problem, owner, WRITE)
        elif isinstance(value, list):
            for item in value:
                yield from self.contradictions(schema["items"], item, owner, where + "[]")
        elif isinstance(value, dict) and {"properties", "additionalProperties"} & set(schema):
            for key, item in value.items():
                inner = schema.get("properties", {}).get(key, schema.get("additionalProperties"))
                if inner:
                    yield from self.contradictions(inner, item, owner, "%s.%s" % (where, key))
                else:
                    yield "%s.%s is not described: add it to the table of %s; %s" % (where, key, owner, WRITE)

    def is_kind(self, name):
        return name.removesuffix("List") + "Spec" in self.schemas

    @staticmethod
    def mismatch(schema, value):
        if "type" not in schema:
            return None
        if value is None:
            return None if schema.get("nullable") else "null, without OR_NULL"
        if type(value) not in PYTHON_TYPES[schema["type"]]:
            return "%.40r, not of type %s" % (value, schema["type"])
        if value not in schema.get("enum", [value]):
            return "%r, which is not among its values" % value
        if schema.get("format") == "date-time" and not TIME.fullmatch(value):
            return "%r, not a time" % value
        missing = [key for key in schema.get("required", []) if key not in value]
        return missing and "without %s, which are not optional" % missing


def populate(c, admin):
    """Returns each change as (verb, path template, response)."""
    responses = []

    def send(verb, template, name="", body=None):
        response = admin.request(verb, template.replace("{name}", name), body)
        assert response.status < 300, (template, response.body)
        responses.append((verb, template, response))
        return response.json

    def finish(job):
        c.wait_for(lambda: admin.ok("GET", "/v1/jobs/" + job["id"])["job"]["state"] == "succeeded", 60, "the job ends")

    web = stand_ins.vm("web", labels={"tier": "front"}, description="a guest", firewall=[{"from": "any"}],
                       **{"volume-slots": 2})
    send("PUT", "/v1/images/{name}", "base", b"an image" * 512)
    send("POST", "/v1/apply", body=[
        web, stand_ins.vm("idle", run=False, networks=["back"], firmware="bios", disks=[stand_ins.disk("root")]),
        {"kind": "network", "name": "back", "bridge": "br9"},
        *({"kind": "volume", "name": name, "size": "1MiB"} for name in ("spare", "free")),
        {"kind": "backup-target", "name": "far", "type": "directory", "path": c.root + "/far"}])
    pathlib.Path(c.root, "far").mkdir(exist_ok=True)
    c.wait_for(lambda: admin.ok("GET", "/v1/vms/web")["status"]["state"] == "running", 60, "web runs")
    send("POST", "/v1/vms/{name}/start", "web")
    send("POST", "/v1/volumes/{name}/attach", "spare", {"vm": "web"})
    send("POST", "/v1/volumes/{name}/verify", "web.root")
    finish(send("POST", "/v1/rpc/backup.run", body={"name": "web", "target": "far"}))
    finish(send("POST", "/v1/rpc/backup.run", body={"name": "web", "snapshot": "before"}))
    send("PUT", "/v1/vms/{name}", "web", {**web, "memory": "64MiB"})
    send("POST", "/v1/apply", body={"dry_run": True, "documents": [
        stand_ins.vm("idle", run=False, disks=[]), stand_ins.vm("heir", disks=[{"name": "a", "volume": "free"}])]})
    alert = c.wait_for(lambda: admin.ok("GET", "/v1/status")["alerts"][0], 30, "there is an alert")
    c.wait_for(lambda: admin.request("POST", "/v1/rpc/alert.silence", {
        "alert": alert["code"], "object": alert["object"], "duration_sec": 600, "reason": "known"}).status == 200,
        30, "the alert is silenced")
    return responses


def names(admin):
    """Those of the existing objects, by the path segment of their collection."""
    found = {kind["path"]: [r["name"] for r in admin.ok("GET", "/v1/" + kind["path"])["resources"]]
             for kind in admin.ok("GET", "/v1/schema")["kinds"]}
    return {**found, **{path: [row[key] for row in admin.ok("GET", "/v1/" + path)[path]]
                        for path, key in (("nodes", "name"), ("images", "name"), ("jobs", "id"))}}
