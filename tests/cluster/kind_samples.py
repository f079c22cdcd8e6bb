# SPDX-License-Identifier: Apache-2.0
"""A minimal document of each kind, for the tests of clients. test_resources.EXTRA adds to the required fields."""
import test_resources

# The documents refer to these.
HOLDERS = [{"kind": "user", "name": "holder"},
           {"kind": "backup-target", "name": "holder", "type": "directory", "path": "/nonexistent"}]


def schemas(cluster):
    return {s["properties"]["kind"]["const"]: s for s in cluster.kedge(1, "schema")["oneOf"]}


def documents(cluster, name):
    """Without the encryption policy, which cannot be deleted. A singleton gets its only valid name."""
    for kind, schema in schemas(cluster).items():
        if kind not in ("encryption-policy", "vpn", "management-address"):  # those two change the host's network
            required = {key: schema["properties"][key].get("x-kedge-example") for key in schema["required"]}
            is_singleton = schema["properties"]["name"]["description"].startswith("always ")
            yield test_resources.named({**required, **test_resources.EXTRA.get(kind, {}), "kind": kind},
                                       required["name"] if is_singleton else name)
