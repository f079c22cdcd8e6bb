#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""When points and their locks expire."""
import threading

import stores
from supervisor import CHUNK, DEADLINE_S, Case, Repository, harness

MIDNIGHT = 20000 * 86400


class Expiry(Case):
    def kept_after(self, *hours: int, utc_offset: str = "-28800") -> list[int]:
        r, disk = self.repository, self.disk(CHUNK, data_bytes=1)
        for hour in hours:
            r.backup({"vda": disk}, start={"time": (MIDNIGHT + hour * 3600) * 10**6, "utc_offset": utc_offset})
        r.run("collect", daily=2)
        return [(p.time // 10**6 - MIDNIGHT) // 3600 for p in r.points()]

    def test_days_are_local_and_earlier_points_keep_their_term(self) -> None:
        """14:00 and 02:00 UTC are the morning and the evening of one day in California."""
        self.assertEqual(self.kept_after(2, 14, utc_offset=""), [14])
        self.assertEqual(self.kept_after(26, 38), [14, 26, 38])
        self.assertEqual(self.kept_after(50), [26, 50])
        self.assertEqual(self.kept_after(62), [50, 62])

    def test_a_timeout_does_not_mean_that_the_bucket_has_no_lock(self) -> None:
        def refuse(_method: str, _name: str) -> None:
            raise stores.Response(501)

        self.kept_after(0)
        server, released = stores.Scripted(self.scratch, None), threading.Event()
        self.addCleanup(server.close)
        self.addCleanup(released.set)
        bucket = Repository(self.scratch, **server.location)
        server.hook = refuse
        bucket.run("protect")
        server.hook = lambda method, name: released.wait(DEADLINE_S) and refuse(method, name)
        bucket.run("protect", "retry", patience_sec=1)


if __name__ == "__main__":
    harness.main()
