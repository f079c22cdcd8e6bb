#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""`kedge import` of Azure templates. Firewalls are compared with a direct reading of Azure's security rules."""
import base64
import itertools
import json
import random
import subprocess
import tempfile
import unittest
from ipaddress import ip_address, ip_network
from pathlib import Path

import harness

SHOP = Path(__file__).with_name("shop.json")
KEY = "ssh-ed25519 " + base64.b64encode(b"\0\0\0\x0bssh-ed25519\0\0\0\x20" + bytes(32)).decode()
NETWORK = "Microsoft.Network/"
SPACE = "10.0.0.0/16"
DENY = {"priority": 100, "access": "Deny", "direction": "Inbound", "protocol": "*", "sourcePortRange": "*",
        "sourceAddressPrefix": "*", "destinationAddressPrefix": "*", "destinationPortRange": "*"}


def resource(kind, name, **properties):
    return {"type": kind, "name": name, "properties": properties}


def ref(kind, name):
    return {"id": f"[resourceId('{NETWORK}{kind}', '{name}')]"}


def profile(*nics):
    return {"storageProfile": {"osDisk": {}}, "networkProfile": {"networkInterfaceConfigurations": list(nics)}}


def vm(name="a", *nics, size="Standard_B1s", **more):
    return resource("Microsoft.Compute/virtualMachines", name, hardwareProfile={"vmSize": size}, **profile(*nics),
                    **more)


def nic(subnet, **more):
    ip = {"properties": {"subnet": ref("virtualNetworks/subnets", f"net/{subnet}")}}
    return {"properties": {"ipConfigurations": [ip], **more}}


def network(**more):
    return resource(NETWORK + "virtualNetworks", "net", addressSpace={"addressPrefixes": [SPACE]}, subnets=[
        {"name": "one", "properties": {"addressPrefix": "10.0.0.0/24", **more}},
        {"name": "two", "properties": {"addressPrefix": "10.0.1.0/24"}}])


def group(name, rules):
    return resource(NETWORK + "networkSecurityGroups", name,
                    securityRules=[{"name": f"r{i}", "properties": rule} for i, rule in enumerate(rules)])


def module(name, template, **more):
    return {**resource("Microsoft.Resources/deployments", name, template=template,
                       expressionEvaluationOptions={"scope": "inner"}), **more}


def exported_nic(name, address, subnet="one"):
    card = {**nic(subnet), "type": NETWORK + "networkInterfaces", "name": name}
    card["properties"]["ipConfigurations"][0]["properties"]["privateIPAddress"] = address
    return card


def guarded(name):
    return {"networkSecurityGroup": ref("networkSecurityGroups", name)}


def in_range(port, text):
    ends = ["0", "65535"] if text == "*" else text.split("-")
    return int(ends[0]) <= port <= int(ends[-1])


def has_host(prefix, host):
    inside = ip_address(host) in ip_network(SPACE)
    tags = {"*": True, "VirtualNetwork": inside, "Internet": not inside, "Storage": host == "192.0.2.1"}
    return tags[prefix] if prefix in tags else ip_address(host) in ip_network(prefix)


def azure_allows(rules, key, peer, protocol, port):
    source, destination = (peer, "10.0.0.4") if key == "from" else ("10.0.0.4", peer)
    for r in sorted(rules, key=lambda rule: rule["priority"]):
        if (r["direction"] == {"from": "Inbound", "to": "Outbound"}[key] and r["protocol"] in ("*", protocol)
                and in_range(port, r["destinationPortRange"]) and in_range(4000, r["sourcePortRange"])
                and has_host(r["sourceAddressPrefix"], source)
                and has_host(r["destinationAddressPrefix"], destination)):
            return r["access"] == "Allow"
    return key == "to" or has_host(SPACE, peer)


def kedge_allows(firewall, key, peer, protocol, port):
    def has_port(text):
        return protocol == ("Udp" if "/" in text else "Tcp") and in_range(port, text.removesuffix("/udp"))

    rules = [rule for rule in firewall if key in rule]
    return not rules or any(("ports" not in r or any(has_port(str(p)) for p in r["ports"])) and has_host(r[key], peer)
                            for r in rules)


def random_rules(chance, is_exact):
    prefixes = ["*"] * 4 + ["VirtualNetwork", "Internet", "10.0.0.0/24", "10.0.1.0/24", "10.0.1.4", "128.0.0.0/1"]
    prefixes += [] if is_exact else ["Storage"]
    return [{"priority": priority, "access": chance.choice(["Allow", "Deny"]),
             "direction": chance.choice(["Inbound", "Outbound"]), "protocol": chance.choice(["Tcp", "Udp", "*"]),
             "sourceAddressPrefix": chance.choice(prefixes), "destinationAddressPrefix": chance.choice(prefixes),
             "sourcePortRange": "*" if is_exact else chance.choice(["*", "*", "*", "4000", "53"]),
             "destinationPortRange": chance.choice(["*", "22", "22-63", "64-65535"])}
            for priority in chance.sample(range(100, 200), chance.randrange(7))]


class Templates(unittest.TestCase):
    slow = True

    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def run_import(self, template, *options, **parameters):
        if isinstance(template, list):
            template = {"resources": template}
        (self.dir / "t.json").write_bytes(template if isinstance(template, bytes) else json.dumps(template).encode())
        (self.dir / "p.json").write_text(json.dumps({"parameters": {k: {"value": v} for k, v in parameters.items()}}))
        return subprocess.run([harness.BUILD + "/kedge", "import", "t.json", "--parameters", "p.json", *options],
                              cwd=self.dir, capture_output=True, text=True, timeout=120, check=False)

    def convert(self, template, *options, **parameters):
        done = self.run_import(template, "--json", *options, **parameters)
        self.assertEqual(done.returncode, 0, done.stderr)
        result = json.loads(done.stdout)
        return {document["name"]: document for document in result["documents"]}, "\n".join(result["left_out"])

    def refuses(self, template, reason, *options, **parameters):
        done = self.run_import(template, *options, **parameters)
        self.assertGreater(done.returncode, 0)
        self.assertIn(reason, done.stderr)
        self.assertEqual(done.stdout, "")

    def test_a_cluster_accepts_the_documents(self):
        options = "--output", "out", "--address", "192.0.2.80"
        found, left_out = self.convert(SHOP.read_bytes(), *options, key=KEY + "\r\n", password="hunter2")
        self.assertEqual(list(found), ["shop", "db-1", "db-2", "web", "front"])
        self.assertEqual(found["shop"]["subnet"], "10.40.0.0/23")
        self.assertEqual((self.dir / "out/.gitignore").read_text(), "/*.user-data\n")
        self.assertEqual(found["db-2"], {
            "kind": "vm", "name": "db-2", "vcpus": 1, "memory": "512MiB", "labels": {"tier": 'a: "b" #c'},
            "disks": [{"name": "root", "size": "1GiB", "image": "debian-12"}, {"name": "lun0", "size": "1GiB"},
                      {"name": "lun1", "size": "1GiB"}],
            "login": {"user": "otto", "ssh-keys": [KEY]}, "cloud-init": {"user-data": "db-2.vm.user-data"},
            "placement": {"anti-affinity": {"group": "db", "mode": "soft"}}, "firmware": "uefi",
            "networks": [{"network": "shop", "address": "10.40.1.5"}]})
        self.assertEqual(found["web"]["template"]["firewall"], [
            {"from": "0.0.0.0/0", "ports": [80]}, {"from": "10.40.0.0/16"},
            {"from": "192.0.2.0/24", "ports": [22, 8443]}])
        self.assertTrue(found["web"]["template"]["filter-ping"])
        self.assertEqual(found["front"]["ports"], [{"port": 80, "target": 80}])
        self.assertEqual(found["front"]["match-labels"], found["web"]["template"]["labels"])
        for name in "storageAccounts logs", "adminPassword", "caching", "cost centre", "8443, because no security rule":
            self.assertIn(name, left_out)
        self.assertNotRegex((self.dir / "out/vms.yaml").read_text(), "hunter2|archive")
        self.assertEqual((self.dir / "out/db-2.vm.user-data").read_text(), "#cloud-config\n")
        self.refuses(SHOP.read_bytes(), "already exists", *options)
        (self.dir / "disk.raw").write_bytes(bytes(510) + b"\x55\xaa" + bytes(2 ** 20 - 512))
        with harness.Cluster(2, namespaces=True, name="azure") as c:
            c.wait_for(c.has_room, 120, "the cluster is ready")
            c.command(1, "image", "add", "debian-12", str(self.dir / "disk.raw"))
            self.assertIn("front", c.command(1, "apply", "--dry-run", "-f", str(self.dir / "out/vms.yaml")).stdout)

    def test_files_as_windows_saves_them(self):
        for encoding in "utf-8-sig", "utf-16":
            text = SHOP.read_text().replace("\n", "\r\n").encode(encoding)
            self.assertEqual(self.convert(text), self.convert(SHOP.read_bytes()))

    def test_a_load_balancer_opens_nothing_that_was_closed(self):
        for old, new, reason in ((b'"publicIPAddress"', b'"subnet"', "internal"),
                                 (b'"networkSecurityGroup"', b'"routeTable"', "no security rule")):
            found, left_out = self.convert(SHOP.read_bytes().replace(old, new), "--address", "192.0.2.80")
            self.assertNotIn("front", found)
            self.assertRegex(left_out, "front/80, because .*" + reason)

    def test_the_balancer_and_dns_pass_a_group_that_denies_the_rest(self):
        rules = [resource("securityRules", direction, **{**DENY, "priority": 4000, "direction": direction})
                 for direction in ("Inbound", "Outbound")]
        text = SHOP.read_text().replace('"web", "resources": [', '"web", "resources": ' + json.dumps(rules)[:-1] + ",")
        firewall = self.convert(text.encode(), "--address", "192.0.2.80")[0]["web"]["template"]["firewall"]
        self.assertTrue(kedge_allows(firewall, "from", "10.40.1.254", "Tcp", 80))
        self.assertTrue(kedge_allows(firewall, "to", "10.40.0.1", "Udp", 53))
        self.assertFalse(kedge_allows(firewall, "from", "10.40.1.4", "Tcp", 80))
        self.assertFalse(kedge_allows(firewall, "to", "192.0.2.1", "Udp", 53))

    def test_functions(self):
        cases = {
            "concat('it''s', 1, true())": "it's1True", "format('{{{1}}}{0:D3}', 7, 'x')": "{x}007",
            "if(equals('a', 'A'), div(1, 0), mod(-7, 3))": -1, "and(listKeys('x'), false())": False,
            "split('a,b;;c', createArray(',', ';'))": ["a", "b", "", "c"], "replace('aaa', 'aa', 'b')": "ba",
            "union(json('{\"a\": {\"b\": 1}}'), createObject('A', createObject('c', 2)))": {"a": {"b": 1, "c": 2}},
            "union(range(1, 2), concat(array(2), array(3)))": [1, 2, 3], "max(createArray(1, 5, min(9, 7)))": 7,
            "shallowMerge(json('[{\"a\": {\"b\": 1}, \"d\": 3}, {\"a\": {\"c\": 2}}]'))": {"a": {"c": 2}, "d": 3},
            "equals(extensionResourceId(resourceGroup().id, 'A.B/c/e', 'd', 'f'), resourceId('A.B/c/e', 'd/f'))": True,
            "padLeft(substring(trim(' abc '), 1, 1), 3, '0')": "00b", "TOUPPER(skip(take('abcd', 9), 2))": "CD",
            "createArray(indexOf('abAB', 'B'), lastIndexOf('abAB', 'b'), indexOf('a', 'x'))": [1, 3, -1],
            "createArray(contains('a', 'A'), endsWith('ab', 'B'), startsWith('a', 'ab'))": [False, True, False],
            "coalesce(tryGet(resourceGroup(), 'x'), last('ab'))": "b", "length(uniqueString('a'))": 13,
            "map(filter(range(1, 3), lambda('n', less(1, lambdaVariables('n')))), lambda('n', 'i', "
            "flatten(map(array(0), lambda('m', createArray(lambdaVariables('n'), lambdaVariables('i')))))))":
                [[2, 0], [3, 1]],
            "toObject(items(createObject('a', 'b')), lambda('x', lambdaVariables('x').value)).b.key": "a",
            "objectKeys(createObject('B', 1, 'a', 2))": ["a", "B"], "equals(newGuid(), newGuid())": False,
            "cidrHost(cidrSubnet('10.1.0.0/20', 24, 3), 0)": "10.1.3.1", "parseCidr('10.1.0.0/20').cidr": 20,
            "parseCidr('10.1.0.4/32').firstUsable": "10.1.0.4", "parseCidr('10.1.0.4/31').lastUsable": "10.1.0.5",
            "length(concat(guid('a'), utcNow(), utcNow('yy-MM')))": 57,
            "base64ToString(base64(join(createArray('a', int('2')), '-')))": "a-2", "not(bool(empty(null())))": False}
        self.convert([vm(f"v{i}", osProfile={"customData": f"[base64(string(createArray({case})))]"})
                      for i, case in enumerate(cases)], "--output", ".")
        self.assertEqual({case: json.loads((self.dir / f"v{i}.vm.user-data").read_text())[0]
                          for i, case in enumerate(cases)}, cases)

    def test_sizes(self):
        sizes = {"A3": (4, 7), "A4m_v2": (4, 32), "B2s": (2, 4), "B2ms": (2, 8), "B2ats_v2": (2, 1), "DS3_v2": (4, 14),
                 "DS13-4_v2": (4, 56), "D4S_V3": (4, 16), "D8lds_v5": (8, 16), "E2s_v3": (2, 16), "F4s_v2": (4, 8),
                 "E64s_v3": (64, 432), "E64-16ds_v4": (16, 504), "E64as_v4": (64, 512), "E80is_v4": (80, 504),
                 "E104ids_v5": (104, 672), "E96as_v6": (96, 672), "E96s_v6": (96, 768), "E192is_v6": (192, 1832)}
        found, _ = self.convert([vm(size, size="Standard_" + size) for size in sizes])
        self.assertEqual([(d["vcpus"], int(d["memory"][:-3])) for d in found.values()], list(sizes.values()))

    def test_nested_and_linked_templates(self):
        inner = {"parameters": {"n": {}}, "resources": {"one": vm("[parameters('n')]")},
                 "outputs": {"next": {"value": "[concat(parameters('n'), '-next')]"},
                             "all": {"copy": {"count": 3, "input": "[concat('copy', copyIndex())]"}}}}
        (self.dir / "inner.json").write_text(json.dumps(inner))

        def deployment(name, value, **more):
            return resource("Microsoft.Resources/deployments", name, parameters={"n": {"value": value}}, **more)

        found, _ = self.convert({"parameters": {"n": {}}, "resources": [
            deployment("a", "[reference('b').outputs.next.value]", templateLink={"relativePath": "inner.json"}),
            deployment("b", "inner", template=inner, expressionEvaluationOptions={"scope": "Inner"}),
            deployment("c", "unused", template=inner), vm("Outer_"),
            vm("[last(reference('b').outputs.all.value)]")]}, n="outer")
        self.assertEqual(list(found), ["inner-next", "inner", "outer", "outer-2", "copy2"])
        found, left_out = self.convert([deployment("a", "x", templateLink={"uri": "https://a.example/inner.json?sas"})])
        self.assertIn("inner.json; the local file inner.json is used", left_out)
        twins = [deployment(n, n, templateLink={"uri": f"https://a.example/{n}/inner.json"}) for n in ("web", "db")]
        self.refuses(twins, "save it as db/inner.json")
        (self.dir / "db").mkdir()
        (self.dir / "db/inner.json").write_text(json.dumps({**inner, "resources": [vm("own")]}))
        self.assertIn("own", self.convert(twins)[0])
        for link in {"uri": "https://example.org/t.json"}, {"relativePath": f"../{self.dir.name}/inner.json"}:
            self.refuses([vm(), deployment("a", "x", templateLink=link)], "not a local file")
        self.refuses([deployment("a", "x", templateLink={"relativePath": "t.json"})], "levels")

    def test_exported_addresses_stay(self):
        found, left_out = self.convert([network(), exported_nic("spare", "10.0.0.5"), vm("new", nic("one")), *(
            vm(name, exported_nic(name, f"10.0.0.{host}")) for name, host in (("a", 4), ("twin", 4), ("high", 250)))])
        self.assertEqual(found.pop("net")["subnet"], "10.0.0.0/23")
        self.assertEqual([d["networks"][0]["address"] for d in found.values()], [f"10.0.0.{i}" for i in (6, 4, 7, 250)])
        self.assertIn("twin: privateIPAddress 10.0.0.4", left_out)
        widened = "widened to 10.0.0.0/23 for 10.0.0.250 of virtualMachines high"
        self.assertIn(widened, left_out)
        other = json.loads(json.dumps([network(), vm("b", nic("two"))]).replace('net/', 'far/'))
        other[0]["name"] = "far"
        self.refuses([network(), vm("high", exported_nic("n", "10.0.0.250")), *other], widened)
        machines = [vm("a"), vm("b")]
        for machine in machines:
            machine["properties"]["networkProfile"] = {"networkInterfaces": [ref("networkInterfaces", "n")]}
        self.refuses([network(), exported_nic("n", ""), *machines], "its own NIC")

    def test_no_vm_inherits_the_address_of_an_allowed_peer(self):
        allow = {**DENY, "access": "Allow"}
        rules = [{**allow, "sourceAddressPrefix": "10.0.0.4", "destinationAddressPrefix": "10.0.1.4"},
                 {**allow, "direction": "Outbound", "destinationAddressPrefixes": ["10.0.0.5/32"]}]
        found, left_out = self.convert([network(), group("g", rules), vm("a", exported_nic("n", "[listKeys()]")),
                                        vm("db", nic("two", **guarded("g")))])
        self.assertEqual([found[name]["networks"][0]["address"] for name in ("a", "db")], ["10.0.0.6", "10.0.1.4"])
        self.assertRegex(left_out, "(?s)a: privateIPAddress: .*the host 10.0.0.4.*the host 10.0.0.5")

    def test_modules_of_one_name_keep_their_outputs(self):
        inner = {"functions": [{"namespace": "my", "members": {"id": {
                     "parameters": [{"name": "x"}], "output": {"value": "[parameters('x')]"}}}}],
                 "resources": {"m": module("m", {"outputs": {"o": {"value": "[resourceGroup().name]"}}}),
                               "vm": vm("[my.id(reference('m').outputs.o.value)]")}}
        modules = {name: module("same", inner, resourceGroup=name) for name in ("db", "web")}
        for resources in modules, list(modules.values()):
            self.assertEqual(list(self.convert({"resources": resources})[0]), ["db", "web"])

    def test_generations_and_wrapped_keys(self):
        skus = {"12": None, "12-gen2": "uefi", "2022-datacenter-g2": "uefi", "win11-23h2-pro": "uefi"}
        keys = [{"keyData": KEY[:40] + "\r\n" + KEY[40:] + "\r\n" + KEY}]
        machines = [vm(sku, osProfile={"adminUsername": "u", "linuxConfiguration": {"ssh": {"publicKeys": keys}}})
                    for sku in skus]
        for machine in machines:
            machine["properties"]["storageProfile"]["imageReference"] = {"offer": "o", "sku": machine["name"]}
        found, left_out = self.convert([*machines, vm("own"),
                                        vm("t", securityProfile={"securityType": "TrustedLaunch"})])
        self.assertEqual({name: d.get("firmware") for name, d in found.items()}, {**skus, "own": None, "t": "uefi"})
        self.assertTrue(found["t"]["tpm"] and found["t"]["secure-boot"])
        self.assertIn("own: the generation", left_out)
        self.assertEqual(found["12"]["login"]["ssh-keys"], [KEY])

    def test_only_what_a_vm_needs_refuses_a_template(self):
        def parts(own_group, subnet):
            return [group(own_group, []), resource(NETWORK + "virtualNetworks/subnets", "net/" + subnet),
                    resource(NETWORK + "networkSecurityGroups/securityRules", own_group + "/deny", **DENY)]

        base, unknown = [network(), group("g", []), vm("a", nic("one", **guarded("g")))], "[listKeys()]"
        spare = [*parts("other", "two"), resource(NETWORK + "loadBalancers", unknown), resource("A.B/c", unknown)]
        for doubt in {"condition": unknown}, {"copy": {"count": unknown}}, {"resourceGroup": unknown}:
            found, _ = self.convert([*base, module(unknown, {"resources": spare}, **doubt)])
            self.assertEqual(found, self.convert(base)[0])
            for part in *parts("g", "one"), vm("b"):
                self.refuses([*base, module("m", {"resources": [part]}, **doubt)], "of deployments")
                self.refuses([*base, {**part, **doubt}], "listKeys()")
        self.assertIn("b", self.convert([module(unknown, {"resources": [vm("b")]})])[0])
        self.convert([*base, group("other", []), group("other", [DENY])])

    def test_other_formats_name_the_next_step(self):
        self.refuses([vm()], "az bicep build-params", "--parameters", "main.bicepparam")
        for name, step in ("main.bicep", "az bicep build "), ("Export.ZIP", "template.json"):
            self.assertIn(step, subprocess.run([harness.BUILD + "/kedge", "import", name, "--parameters", "p.json"],
                                               capture_output=True, text=True, check=False).stderr)

    def test_mistakes_and_limits(self):
        self.refuses(b'{\n/*\n*/ "resources": [}', "line 3")
        self.refuses(SHOP.read_bytes(), "no parameter sise", sise="Standard_B1s")
        self.refuses(SHOP.read_bytes(), "'Standard_NC6' is not supported", size="Standard_NC6")
        self.refuses(SHOP.read_bytes(), "from 0 to 800", databases=801)
        self.refuses(SHOP.read_bytes(), "must lie in its subnet", databases=12)
        self.refuses({"parameters": {"n": {}}, "resources": [vm("[parameters('n')]")]}, "n has no value")
        self.refuses([vm("[concat('a',)]")], "invalid at character")
        self.refuses([vm("[" + "not(" * 10000 + "]")], "levels")
        self.refuses({"variables": {"v": "[variables('v')]"}, "resources": [vm("[variables('v')]")]}, "itself")
        for function in "concat", "createArray":
            doubling = {f"v{i}": f"[{function}(variables('v{i + 1}'), variables('v{i + 1}'))]" for i in range(40)}
            self.refuses({"variables": {**doubling, "v40": "x"}, "resources": [vm("[variables('v0')]")]}, "MiB")

    def test_unknown_security_rules_allow_nothing(self):
        machine = [network(), vm("a", nic("one", **guarded("g")))]
        found, left_out = self.convert(machine)
        self.assertEqual(found["a"]["firewall"], [{"from": "0.0.0.0", "ports": [9]}, {"to": "0.0.0.0", "ports": [9]}])
        self.assertIn("the firewall allows nothing", left_out)
        self.refuses(SHOP.read_bytes().replace(b"(resourceId('", b"(resourceId('prod', '"), "matches no subnet")
        choice = {"parameters": {"p": {"type": "string", "allowedValues": ["closed", "open"]}},
                  "resources": [vm("[if(equals(parameters('p'), 'closed'), 'a', 'b')]")]}
        self.refuses(choice, "allowedValues", p="clsoed")
        self.refuses(choice, "its type", p=True)
        for key in DENY:
            self.refuses([*machine, group("g", [{**DENY, key: "[listKeys()]"}])], "listKeys() is not supported")
        self.refuses([*machine, group("g", []), group("G", [DENY])], "defined twice")
        self.refuses([*machine, group("g", []), network(**guarded("g"))], "defined twice")
        for child in (resource(NETWORK + "networkSecurityGroups/securityRules", "G/deny", **DENY),
                      resource(NETWORK + "virtualNetworks/subnets", "net/one", **guarded("h"))):
            nested = resource("Microsoft.Resources/deployments", "d", template={"resources": [child]})
            self.refuses([*machine, group("g", []), {**nested, "resourceGroup": "prod"}], "another resource group")

    def test_a_firewall_is_never_wider_and_where_possible_equal(self):
        """With a set in the second subnet, any free address of the network may be that of a member."""
        fixed = ["10.0.1.4", "10.0.2.0", "10.1.0.0", "127.255.255.255", "192.0.2.1"]
        members = {**resource("Microsoft.Compute/virtualMachineScaleSets", "s",
                              virtualMachineProfile=profile(nic("two"))), "sku": {"name": "Standard_B1s"}}
        compared = 0
        for seed in range(200):
            chance, is_exact = random.Random(seed), seed % 2 == 0
            groups = [random_rules(chance, is_exact) for _ in "gh"]
            done = self.run_import([network(**guarded("g")), *map(group, "gh", groups), *[members][is_exact:],
                                    vm("b", exported_nic("b", fixed[0], "two")),
                                    vm("a", nic("one", **guarded("h")))], "--json")
            if "more than 64 firewall rules" in done.stderr:
                continue
            compared += 1
            firewall = json.loads(done.stdout)["documents"][-1].get("firewall", [])
            for key, peer, *service in itertools.product(("from", "to"), [*fixed, "10.0.0.255", "10.0.1.5"],
                                                         ("Tcp", "Udp"), (21, 22, 63, 64, 65535)):
                hosts = [peer] if is_exact or peer in fixed else [peer, "10.0.1.9"]
                wanted = all(azure_allows(rules, key, host, *service) for rules in groups for host in hosts)
                self.assertIn(kedge_allows(firewall, key, peer, *service), (wanted, wanted and is_exact),
                              (seed, key, peer, service))
        self.assertGreater(compared, 190)


if __name__ == "__main__":
    harness.main()
