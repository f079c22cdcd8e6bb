#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Scheduled verifications read the least recently verified data, and the summary shows its age."""
import datetime
import pathlib
import random
import re

import harness
import test_backups
from test_backups import MIB


class Rotation(test_backups.StoppedVms):
    def set_policy(self, interval):
        self.c.apply(1, "kind: backup-policy\nname: db\ntarget: bucket\nvms: [db]\ninterval: 1d\ninclude: [none]\n"
                        f"verify-interval: {interval}\nverify-percent: 1\n")

    def data_packs(self):
        """In the order of their slices, of which there are 100."""
        files = pathlib.Path(self.nas, self.summary("db")["repository"]).glob("data/*/*")
        return sorted(f.name for f in files if f.stat().st_size > MIB // 2)

    def test_each_pack_is_read_once_before_any_is_read_again(self):
        self.define("db")
        server = self.add_scripted_target("bucket")
        for seed in range(4):
            self.overwrite("db", random.Random(100 + seed).randbytes(MIB))
            self.run_kedge("backup", "run", "db", "--target", "bucket")
        packs, reads = self.data_packs(), []
        self.assertEqual(len(packs), 4)
        created = self.summary("db")["verified_since"]
        ages = []

        def record(method, name):
            if method == "GET" and name.rsplit("/", 1)[-1] in packs:
                reads.append(name.rsplit("/", 1)[-1])
                ages.append(self.summary("db")["verified_since"])
        server.hook = record
        self.set_policy("1s")
        self.addCleanup(self.c.command, 1, "backup-policy", "rm", "db")
        self.c.wait_for(lambda: len(ages) > len(packs), 90, "the second round begins")
        self.set_policy("0s")

        def slices(names):
            return [int(name[:4], 16) * 100 >> 16 for name in names]
        self.assertEqual(sorted(reads[:4]), packs)
        self.assertEqual(slices(reads[:5]), slices(packs + packs[:1]))
        self.assertEqual(ages[:4], [created] * 4, "the age is that of the pack that was not read yet")
        self.assertGreater(ages[4], created)

        self.run_kedge("backup", "verify", "db", "--target", "bucket")
        row = self.summary("db")
        self.assertEqual(row["verified_since"], row["verified"])
        self.assertIn("within 1 d", self.run_kedge("backup", "ls"))
        metric = re.search(r'kedge_backup_verified_since_timestamp_seconds{vm="db".*} (.*)', self.run_kedge("metrics"))
        self.assertAlmostEqual(float(metric[1]), datetime.datetime.fromisoformat(row["verified"]).timestamp(), delta=1)
        self.check_repository("db")


if __name__ == "__main__":
    harness.main()
