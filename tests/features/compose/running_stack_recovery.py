#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""nginx and a worker on one volume, and PostgreSQL, in the images of service_images.sh. The stack passes a drill and a
site test, returns after its removal, and fails over to a second site on the same LAN."""
import subprocess
from pathlib import Path

import harness
import running_services
import test_site_stack
from replicated import run
from two_sites import volumes

ADDRESS = "10.77.0.80"
WAIT_S = 400
FILES = {
    "compose.yaml": """
x-kedge: {memory: 192MiB}
services:
  db:
    image: $HUB/postgresql:1
    command: postgres -c listen_addresses=* -c unix_socket_directories= -c shared_buffers=16MB
    user: postgres
    environment: [PGDATA=/var/lib/postgresql/data/17]
    volumes: [data:/var/lib/postgresql/data]
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 3s, start_period: 10m}
    stop_signal: SIGINT
  web:
    image: $HUB/nginx:1
    command: [nginx, -g, "daemon off;", -e, stderr]
    volumes: [pages:/srv:ro, ./nginx.conf:/etc/nginx/nginx.conf:ro]
    ports: ["80:80"]
    healthcheck: {test: wget -qO- 127.0.0.1/sales, interval: 3s, start_period: 10m}
  worker:
    image: $HUB/postgresql:1
    command: [sh, /worker.sh]
    init: true
    volumes: [pages:/pages, ./worker.sh:/worker.sh:ro]
    depends_on: {db: {condition: service_healthy}}
    healthcheck: {test: test -e /tmp/connected, interval: 3s, start_period: 10m}
    tmpfs: [/tmp]
volumes: {data: , pages: }
""",
    "worker.sh": """while :; do
    psql -h db -U postgres -XAtc 'SELECT sum(amount) FROM sales' >/pages/new && mv /pages/new /pages/sales &&
        touch /tmp/connected
    sleep 3
done
""",
    "nginx.conf": "user www-data; events {} http { access_log off; server { root /srv; } }"}
# In an emulated guest, initdb takes minutes, so the image brings the volume's first content.
INITDB = """mount --rbind /dev "$1/dev" && mount -t tmpfs none "$1/var/lib/postgresql/data" &&
chroot --userspec 999:999 "$1" env -i PATH="/usr/bin:$2" PGDATA=/var/lib/postgresql/data/17 sh -ec '
    initdb --no-sync --auth trust --wal-segsize 1
    echo "host all all all trust" >>"$PGDATA/pg_hba.conf"
    echo "CREATE TABLE sales AS SELECT 0 AS amount" | postgres --single postgres' >&2 &&
tar -C "$1" --numeric-owner -c var/lib/postgresql/data"""


def database():
    return subprocess.run(["unshare", "--mount", "sh", "-c", INITDB, "sh", running_services.IMAGES + "/postgresql",
                           running_services.PostgreSQL.BIN], capture_output=True, check=True).stdout


class OnOneLan(harness.Cluster):
    def _make_node(self, i, namespaces):
        node = super()._make_node(i, namespaces)
        return node if self.name.endswith("a") else harness.Node(i, node.dir, "10.77.0.11", self.port, node.namespace)


class Recovery(test_site_stack.WithRegistry):
    slow = True
    step_needs = ("container-kernel", "service-images")
    make = OnOneLan

    def join_lans(self):
        a, b = self.a.hub, self.b.hub
        harness.ip("-n", a, "link", "add", "trunk", "type", "veth", "peer", "name", "trunk", "netns", b)
        for hub in (a, b):
            harness.ip("-n", hub, "link", "set", "trunk", "master", "br0", "up")
        harness.ip("-n", a, "addr", "add", "10.77.0.254/24", "dev", "br0")

    def load(self):
        for image, more in (("postgresql", [database()]), ("nginx", [])):
            layer = Path(running_services.IMAGES, image + ".tar").read_bytes()
            self.registry.push(image + ":1", [layer, *more], compression="zstd",
                               Env=["PATH=/usr/bin:/usr/sbin:" + running_services.PostgreSQL.BIN])
        directory = Path(self.a.root, "shop")
        directory.mkdir()
        for name, text in {**FILES, ".env": "HUB=" + self.registry.host}.items():
            (directory / name).write_text(text)
            (directory / name).chmod(0o755)
        self.pull("import", str(directory), "--address", ADDRESS)

    def serves(self, amount):
        argv = ["nsenter", "--net=/run/netns/" + self.a.hub, "curl", "-sm3", "--noproxy", "*", ADDRESS + "/sales"]
        self.a.wait_for(lambda: subprocess.run(argv, capture_output=True, text=True, check=False).stdout.strip()
                        == str(amount), WAIT_S, "the published port serves the sum", poll=1)

    def sell(self, c, amount):
        run(c, "stack", "exec", "shop", "worker", "--", "psql", "-h", "db", "-U", "postgres", "-c",
            f"INSERT INTO sales VALUES ({amount})")

    def step(self, c, *args):
        print("    kedge", *args, flush=True)
        return c.command(1, *args, "--timeout", str(WAIT_S), timeout=WAIT_S + 30).stdout

    def test_the_stack_is_recovered_as_one(self):
        a, b = self.a, self.b
        self.join_lans()
        self.load()
        self.serves(0)
        stack, = a.kedge(1, "stack", "ls")["stacks"]
        print(run(a, "stack", "show", "shop"), flush=True)
        self.assertLess(stack["reserved_bytes"], 10 << 30)
        self.assertEqual([len(vm["services"]) for vm in stack["vms"]], [1, 2])
        self.sell(a, 40)
        self.serves(40)
        self.assertEqual(run(a, "stack", "exec", "shop", "web", "--", "wget", "-T10", "-qO-", ADDRESS + "/sales"),
                         "40\n")

        self.step(a, "stack", "backup", "shop")
        self.step(a, "stack", "drill", "shop")
        a.wait_for(lambda: "drill-" not in run(a, "volume", "ls") + run(a, "network", "ls"), 60, "the drill is gone")

        self.step(a, "stack", "rm", "shop", "--volumes")
        a.wait_for(lambda: not volumes(a), 60, "the volumes are gone")
        self.step(a, "stack", "restore", "shop", "--yes")
        self.serves(40)
        self.sell(a, 2)
        self.serves(42)

        for c in (a, b):
            self.plan(c, [], stacks=["shop"], timeout="5m")
        self.step(a, "stack", "backup", "shop")
        self.step(b, "site", "failover", "shop", "--test", "--yes")
        self.assertEqual(run(b, "stack", "exec", "shop", "web", "--", "cat", "/srv/sales"), "42\n")
        self.assertNotEqual(b.command(1, "stack", "exec", "shop", "web", "--", "wget", "-T3", "-qO-",
                                      ADDRESS + "/sales", check=False).returncode, 0)
        self.step(b, "site", "failover", "shop", "--end-test", "--yes")
        self.assertNotIn("blocked", run(b, "site", "vms"))

        self.step(a, "site", "handover", "shop", "--yes")
        self.step(b, "site", "failover", "shop", "--yes")
        self.serves(42)
        self.sell(b, 1)
        self.serves(43)


if __name__ == "__main__":
    harness.main()
