#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What a service gets from Docker, it gets here: settings, a fresh root, room for its data, and repairs."""
import harness
import stacks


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
        self.assertEqual(self.stack("run", "worker", "--env", "A=b", "--", "-c", "echo $A").stdout, "b\n")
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


if __name__ == "__main__":
    harness.main()
