#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Deltas together with other features."""
import time

import disks
import encrypted
import harness
from replicated import SECTOR, content, run
from test_deltas import Case
from test_site_plans import TAKE_OVER, VOLUME, Plans, members, qemu_io, site


class Vms(Case):
    slow = True

    def test_a_rollback_and_a_failover_to_an_earlier_point(self) -> None:
        a, b, writer = self.a, self.b, self.protect("rewound")
        writer.stop()
        run(a, "backup", "run", "rewound")
        point, clean = a.kedge(None, "backup", "ls", "rewound")["points"][-1]["id"], len(writer.acknowledged)
        run(a, "snapshot", "create", "rewound", "clean")
        for is_rolled_back in (True, False):
            with writer.client("root") as root:
                root.write(0, b"x" * 40 * SECTOR)
            writer.disconnect()
            self.pair.await_current("rewound")
            self.assertEqual(content(b, "rewound.root"), content(a, "rewound.root"))
            if is_rolled_back:
                run(a, "vm", "stop", "rewound", "--wait")
                run(a, "snapshot", "rollback", "rewound", "clean")
                run(a, "vm", "start", "rewound", "--wait")
                self.pair.await_current("rewound")
                self.assertEqual(writer.instant_at(b), clean)
        run(b, "site", "failover", "rewound", *TAKE_OVER, "--at", point)
        self.assertEqual(writer.instant_at(b), clean)

    def test_an_instant_rollback(self) -> None:
        a, b, writer = self.a, self.b, self.protect("replaced")
        writer.stop()
        run(a, "backup", "run", "replaced")
        point, clean = a.kedge(None, "backup", "ls", "replaced")["points"][-1]["id"], len(writer.acknowledged)
        with writer.client("root") as root:
            root.write(0, b"x" * 40 * SECTOR)
        writer.disconnect()
        self.pair.await_current("replaced")
        run(a, "vm", "stop", "replaced", "--wait")
        run(a, "snapshot", "rollback", "replaced", point, "--target", "bucket", "--instant")
        self.pair.await_current("replaced")
        self.assertEqual(writer.instant_at(b), clean)
        writer.start()
        a.wait_for(lambda: len(writer.acknowledged) > clean + 5, 30, "the new disks are written")
        writer.stop()
        self.pair.await_current("replaced")
        run(b, "site", "failover", "replaced", *TAKE_OVER)
        self.assertEqual(writer.instant_at(b), len(writer.acknowledged))


class EncryptedVolume(Plans):
    def test_writes_and_discards_arrive(self) -> None:
        a, b = self.a, self.b
        for c in (a, b):
            self.addCleanup(encrypted.enable(c).close)
            c.wait_for(c.has_room, 120, "the engine is connected")
        a.apply(1, VOLUME % ("secret", 4) + "encrypted: true\n", True, "--wait")
        qemu_io(a, "secret", "write -P 0x5a 0 1M")
        self.both("secret", "", "secret", "interval: 1s\nrpo: 2s\n")
        self.point(a, "volume:secret")
        b.wait_for(lambda: members(b)["secret"]["state"] == "ready", 60, "the standby exists")
        for command in ("write -P 0x77 4608 512", "discard 64k 132k", "write -z 512k 8k"):
            qemu_io(a, "secret", command)
        began = time.monotonic()
        b.wait_for(lambda: time.monotonic() - (members(b)["secret"]["lag_ms"] or 1e9) / 1000 > began, 60,
                   "the standby is current")
        site(b, "failover", "secret", *TAKE_OVER)
        self.assertTrue(disks.volume(b, 1, "secret")["encrypted"])
        self.assertNotIn(b"\x77" * 64, content(b, "secret"))
        for expected in ("0x5a 0 4608", "0x77 4608 512", "0 64k 132k", "0x5a 196k 316k", "0 512k 8k", "0x5a 520k 4k"):
            qemu_io(b, "secret", "read -P " + expected)


if __name__ == "__main__":
    harness.main()
