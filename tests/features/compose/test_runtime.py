#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What a service gets from Docker, it gets here: settings, a fresh root, room for its data, and repairs."""
import contextlib
import re
import socket
import struct
import subprocess
import threading

import encrypted
import harness
import stacks
import traffic


class Runtime(stacks.Stacks):
    slow = True

    def stack(self, *args, check=True):
        return self.c.command(1, "stack", args[0], self.directory.name, *args[1:], check=check, timeout=300)

    def test_settings_and_growing_disks(self):
        self.begin("set")
        self.describe(app={
            "image": self.push("1"),
            "command": ["/bin/sh", "-c", 'trap "echo got INT; exit" INT; echo pid $$$$; sleep 999 & wait'],
            "volumes": ["one:/one"], "x-kedge": {"disk-limit": "256MiB"}, "hostname": "rabbit", "init": True,
            "sysctls": {"net.ipv4.ip_forward": 1}, "tmpfs": ["/run"], "stop_signal": "SIGINT", "shm_size": "32m",
            "dns": ["10.77.0.53"], "group_add": [44],
            "healthcheck": {"test": "cat /one/missing", "interval": "1s", "retries": 1}})
        self.load()
        self.assertEqual(self.shell("hostname; cat /proc/sys/net/ipv4/ip_forward; id -G; stat -fc %T /run;"
                                    "df -m /dev/shm | awk 'END { print $2 }'").split(),
                         ["rabbit", "1", "0", "44", "tmpfs", "32"])
        self.assertNotIn("pid 1\n", self.log())
        self.c.wait_for(lambda: "/one/missing" in self.stack("show").stdout, 60, "the check's output is shown")
        self.assertIn("/one/missing", self.log())

        for i in range(9):
            self.c.wait_for(lambda: int(self.shell("df -m /one | awk 'END { print $4 }'")) > 22, 90, "there is room")
            self.shell(f"dd if=/dev/zero of=/one/{i} bs=1M count=20; sync")
        self.c.wait_for(lambda: "has reached its limit" in self.c.command(1, "status", check=False).stdout, 90,
                        "the limit has an alert")
        self.stack("stop")
        self.assertIn("got INT", self.log())

    def test_services_in_one_vm(self):
        self.begin("pod")
        self.describe(
            app={"image": self.push("1"), "volumes": ["one:/one"]},
            worker={"image": self.push("2"), "user": "7", "volumes": ["one:/shared:ro"], "restart": "always",
                    "entrypoint": ["/bin/sh", "-c"],
                    "command": ["until [ -e /shared/end ]; do sleep 1; done; echo ends"]},
            side={"image": self.push("1"), "network_mode": "service:app", "restart": "no",
                  "command": ["sh", "-c", ":"]})
        self.load()
        self.stack("start")
        self.assertEqual(self.stack("exec", "worker", "--", "sh", "-c", "id -u; cat /version").stdout, "7\n2")
        self.assertEqual(self.stack("run", "worker", "--env", "A=b", "--", "echo $A").stdout, "b\n")
        self.stack("exec", "app", "--", "sh", "-c", ": >/one/end")
        self.c.wait_for(lambda: self.stack("logs", "worker").stdout.count("ends") > 1, 60, "the worker restarts")
        self.assertEqual(self.stack("logs", "app").stdout.count("started"), 1)
        self.assertRegex(self.stack("show").stdout, "side .*completed")
        self.stack("stop")

    def test_a_bad_update_stops_early_and_can_be_repaired(self):
        self.begin("bad")
        service = {"image": self.push("1"), "network_mode": "none", "restart": "always"}
        self.describe(app=service)
        self.load()
        self.shell("echo mine >/written")
        self.describe(app={**service, "command": ["sh", "-c", "echo no such table; exit 3"],
                           "healthcheck": {"test": "false", "start_period": "1h"}})
        with self.assertRaisesRegex(harness.KedgeError, "no such table"):
            self.load("--restart")
        self.assertEqual(self.stack("run", "app", "--", "sh", "-c", "ls /written", check=False).returncode, 1)
        self.describe(app=service)
        self.load("--restart")
        self.assertEqual(self.shell("cat /written"), "mine\n")
        self.stack("stop")

    def serve_names(self):
        """A DNS server on the LAN for which every name has the address 192.0.2.7."""
        harness.ip("-n", self.c.hub, "address", "replace", "10.77.0.53/24", "dev", "br0")
        server = self.enterContext(traffic.open_socket(self.c.hub, socket.AF_INET, socket.SOCK_DGRAM))
        server.bind(("10.77.0.53", 53))
        server.settimeout(1)

        def serve():
            while server.fileno() >= 0:
                with contextlib.suppress(OSError):
                    query, client = server.recvfrom(512)
                    question = query[12:query.index(0, 12) + 5]
                    server.sendto(query[:2] + struct.pack("!5H", 0x8180, 1, 1, 0, 0) + question +
                                  struct.pack("!3HIH4B", 0xc00c, 1, 1, 60, 4, 192, 0, 2, 7), client)

        threading.Thread(target=serve, daemon=True).start()

    def test_two_stacks_on_one_address(self):
        self.serve_names()
        for name, port in (("left", 81), ("right", 82)):
            self.begin(name)
            app = {"image": self.push("1"), "ports": [f"{port}:80"], "dns": ["10.77.0.53"],
                   "entrypoint": ["sh", "-c"], "command": [f"echo {name} >/index.html; httpd -h /; " + stacks.IDLE]}
            self.describe(app=app, spare={"image": app["image"], "scale": 0})
            self.load("--address", "10.77.0.80")
            self.addCleanup(self.run_kedge, "stack", "stop", name)
        self.stack("start")
        self.assertEqual(self.c.vm(1, "right-spare")["want"], "stopped")
        self.assertIn("healthy", self.stack("show").stdout)
        self.assertEqual(self.stack("run", "app", "--", "echo a b").stdout, "a b\n")
        both = "for p in 81 82; do timeout 5 wget -qO- 10.77.0.80:$p || :; done"
        self.c.wait_for(lambda: self.shell(both).split() == ["left", "right"], 120, "it reaches both, its own too")
        self.assertIn("192.0.2.7", self.shell("nslookup -type=a plc.example.org"))
        self.describe(app={**app, "ports": ["81:80"]})
        with self.assertRaisesRegex(harness.KedgeError, "'left' already publishes port 81"):
            self.load()
        self.run_kedge("load-balancer", "rm", "left")
        self.c.wait_for(lambda: self.shell(both).split() == ["right"], 120, "the other remains")

    def test_each_service_of_a_vm_has_its_own_health(self):
        self.begin("two")
        self.describe(**{name: {"image": self.push("1"), "volumes": ["one:/one"],
                                "healthcheck": {"test": "cat /one/" + name, "interval": "1s", "retries": 1}}
                         for name in ("app", "worker")})
        self.load()
        self.addCleanup(self.stack, "stop")
        self.shell("touch /one/app")
        self.c.wait_for(lambda: re.search(r"(?s)\bapp .* healthy.*worker .*unhealthy", self.stack("show").stdout), 90,
                        "only the worker is unhealthy")

    def test_a_new_disk_cannot_hide_a_volume(self):
        self.begin("hide")
        self.describe(app={"image": self.push("1"), "volumes": ["one:/one"], "scale": 0})
        self.load()
        with self.assertRaisesRegex(harness.KedgeError, "would hide the volume"):
            self.run_kedge("vm", "disk", "add", self.vm, "one", "--size", "64MiB")


class Encrypted(stacks.Stacks):
    slow = True
    namespaces = False  # the key server is on the loopback interface

    def test_a_new_service_stores_no_plaintext(self):
        self.begin("safe")
        self.enterContext(encrypted.enable(self.c))
        service = {"volumes": ["one:/one"], "network_mode": "none"}
        self.describe(app={"image": self.push("1"), **service}, worker={"image": self.push("2"), **service})
        self.load()
        self.shell("echo $((6 * 7))-private | tee /one/file /file; sync")
        volumes = self.c.kedge(1, "volume", "ls")["volumes"]
        self.assertEqual([volume["encrypted"] for volume in volumes], [True] * 3)
        self.assertEqual(subprocess.run(["grep", "-rlaF", "-Dskip", "42-private", self.c.node(1).dir + "/volumes"],
                                        check=False).returncode, 1)


if __name__ == "__main__":
    harness.main()
