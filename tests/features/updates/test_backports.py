#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The alert about Debian 12's QEMU."""
import unittest

import harness
import update_hosts


class Backports(unittest.TestCase):
    def test_the_alert_follows_the_package(self) -> None:
        def alerts() -> str:
            c.versions("--refresh")
            return str(c.status()["alerts"])

        with update_hosts.Cluster(1, name="backports") as c:
            c.put("backport")
            c.wait_for(lambda: "upgrade n1 to Debian 13" in alerts(), 60, "the alert")
            c.remove_files("backport")
            c.wait_for(lambda: "vulnerabilities-qemu" not in alerts(), 60, "it ends")


if __name__ == "__main__":
    harness.main()
