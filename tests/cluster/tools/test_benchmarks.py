#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Every benchmark runs to its end at its smallest size. No figure is judged."""
import datetime
import glob
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

import harness
import previous_release

DEADLINE_S = 900
ETCD = harness.ROOT + "/build/etcd/usr/bin/etcd"
MINIO = harness.ROOT + "/build/servers/minio/bin/minio"
ONE_ROW = ("--size", "8", "--only", "1m sequential write")


def run(*argv):
    environment = {**os.environ, "KEDGE_BUILD": harness.BUILD, "KEDGE_BENCH_SMOKE": "1"}
    with subprocess.Popen(argv, env=environment, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as child:
        try:
            output = child.communicate(timeout=DEADLINE_S)[0]
        finally:
            child.terminate()  # so that it cleans up
    assert child.returncode == 0 and output, "exit code %d\n%s" % (child.returncode, output[-4000:])


def benchmark(*args, rivals=()):
    """The case test_NAME runs bench/NAME.py."""
    def case(self):
        for rival in rivals:
            if not shutil.which(rival):
                self.skipTest("%s is missing" % rival)
        run(sys.executable, "%s/bench/%s.py" % (harness.ROOT, self.id().rpartition(".test_")[2]), *args)
    return case


class Missing(unittest.TestCase):
    """A benchmark names what the machine lacks, in one line."""

    def complaint(self, *argv, **environment):
        done = subprocess.run([sys.executable, *argv], env={**os.environ, **environment}, cwd=harness.ROOT + "/bench",
                              capture_output=True, text=True, check=False)
        self.assertEqual((done.returncode, done.stderr.count("\n")), (1, 1), done.stderr)
        return done.stderr

    def test_a_program_is_named(self):
        empty = self.enterContext(tempfile.TemporaryDirectory())
        self.assertIn("reference.py: fio is missing: run deploy/", self.complaint("reference.py", PATH=empty))
        script = "from lib import missing; import subprocess, sys; subprocess.run(sys.argv[1:])"
        self.assertRegex(self.complaint("-c", script, empty + "/bench_card"), "/bench_card is missing: .*cmake --build")

    def test_a_module_is_named(self):
        self.assertIn("the Python module selenium is missing", self.complaint("-S", "ui.py"))


class Agents(unittest.TestCase):
    slow = True
    needs_linux = True
    step_needs = ("etcd", "servers", previous_release.STEP)
    test_api = benchmark(rivals=[ETCD])
    test_changes = benchmark("--only", "1", rivals=[ETCD])
    test_rehearsals = benchmark()
    test_deltas = benchmark(rivals=[MINIO])
    test_idle_site = benchmark(rivals=[MINIO])
    test_instant_restore = benchmark(rivals=["restic"])
    test_aged_restore = benchmark("--rounds", "1", rivals=[MINIO, "restic", "nbdkit"])
    test_fleet = benchmark()
    test_guest_disk = benchmark(rivals=["nbdkit"])
    test_limits = benchmark("--vms", "2", "--policies", "2")
    test_many = benchmark("--nodes", "3", "--vms", "10", "--disks")
    test_witness = benchmark()

    def test_programs(self):
        run(harness.BUILD + "/bench_placement")
        run(harness.BUILD + "/bench_record")
        with tempfile.NamedTemporaryFile("w") as f:
            for hour in range(24 * 21):
                print("%s,%d" % (datetime.datetime(2024, 1, 1) + datetime.timedelta(hours=hour), hour % 23), file=f)
            f.flush()
            run(harness.BUILD + "/bench_forecast", f.name)

    def test_all(self):
        page = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "smoke.md")
        for words, kept in (([], "kept\n"), (["placement"], "```console\n$ bench_other\nkept\n```\n")):
            page.write_text("Measured with stale\n\n```console\n$ bench_placement\nstale\n```\n" + kept, "utf-8")
            run(sys.executable, harness.ROOT + "/bench/all.py", "--page", str(page), *words)
            text = page.read_text(encoding="utf-8")
            self.assertRegex(text.removesuffix(kept), r"(?s)^Measured with Kedge \d.*placement\n.* ms.*```\n$")
            self.assertTrue(text.endswith(kept), text)
            self.assertNotIn("stale", text)

    def test_none_is_left_out(self):
        scripts = {"test_" + os.path.basename(path)[:-3] for path in glob.glob(harness.ROOT + "/bench/*.py")}
        self.assertEqual(scripts - {*vars(Agents), *vars(Disks), *vars(Guests)}, {"test_service"})  # its own step


class Disks(unittest.TestCase):
    slow = True
    needs_linux = True
    step_lane = "disk"
    test_backup = benchmark("--size", "8", "--rounds", "1", "--only", "speed", rivals=["restic", "nbdkit"])
    test_checksums = benchmark(*ONE_ROW)
    test_convert = benchmark("--size", "8", "--rounds", "1")
    test_cold_import = benchmark("--size", "4", "--rounds", "1")
    test_warm_move = benchmark("--sizes", "4")
    test_encryption = benchmark(*ONE_ROW, rivals=["qemu-nbd"])
    test_engine = benchmark()
    test_marks = benchmark(*ONE_ROW)
    test_reference = benchmark(rivals=["qemu-nbd"])
    test_replicas = benchmark(*ONE_ROW, "--resync-size", "8", rivals=["qemu-nbd", "nbdcopy"])
    test_routine = benchmark(rivals=["restic", "nbdkit"])
    test_snapshots = benchmark("--replicas", "1")
    test_volume = benchmark(*ONE_ROW, rivals=["qemu-nbd", "nbdkit"])


class Guests(unittest.TestCase):
    slow = True
    needs_linux = True
    step_needs = ("container-kernel",)
    test_balancer = benchmark()
    test_containers = benchmark()
    test_failover = benchmark("--runs", "1", "--only", "disks")
    test_full_node = benchmark()
    test_links = benchmark()
    test_memory = benchmark()
    test_migration = benchmark()
    test_network = benchmark()
    test_ui = benchmark("--runs", "1", "--vms", "2", "--only", "load", rivals=["chromium"])


if __name__ == "__main__":
    harness.main()
