#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A rebuild returns the newest data from any target, and takes older data only with consent."""
import contextlib
import pathlib
import unittest
from collections.abc import Iterator
from typing import Any

import harness
import lost_site
from lost_site import CONFIGURATION, contents, run, two_sites

REBUILD = ("site", "rebuild", "nas", "--yes")


def plan(c: harness.Cluster, *options: str) -> dict[str, Any]:
    return {o["name"]: o for o in c.kedge(1, *REBUILD, "--dry-run", *options, timeout=300)["plan"]["objects"]}


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.site = lost_site.Site(self.enterContext(harness.NoGuests(1, name="lost")))
        self.nas, self.cloud = self.site.target("nas"), self.site.target("cloud")
        self.site.apply(self.nas, self.cloud)

    def write(self, text: str, *volumes: str) -> None:
        for volume in volumes:
            self.site.write(volume, text)

    @contextlib.contextmanager
    def without_cloud(self, is_empty: bool) -> Iterator[None]:
        path = pathlib.Path(self.cloud["path"])
        away = path.rename(path.with_name("away"))
        if is_empty:
            path.mkdir()
        yield
        away.rename(path)


class Moves(Case):
    slow = True

    def test_each_disk_has_its_newest_copy(self) -> None:
        site = self.site
        site.define("erp", "erp.root")
        site.define("db", "db.root", "db.lent", "db.loose", "db.orphan", "db.heir")
        site.define("gone", "gone.root")
        site.define("web", "web.root")
        site.apply({"kind": "volume", "name": "books", "size": "1MiB"})
        moved = "erp.root", "db.lent", "db.loose", "db.orphan", "db.heir", "books"
        self.write("old", *moved)
        site.back_up("nas", "erp", "db", "volume:books")
        site.back_up("nas", CONFIGURATION)
        then = site.c.kedge(1, "backup", "ls", CONFIGURATION)["points"][0]["time"]

        self.write("new", *moved)
        for volume, vm in (("db.lent", "web"), ("db.loose", "web"), ("db.orphan", "gone"), ("db.heir", "gone")):
            site.move(volume, vm)
        site.back_up("cloud", "erp", "volume:books", "web", "gone")
        site.define("late", "late.root")
        for volume, vm in (("db.lent", "db"), ("db.loose", None), ("db.orphan", None), ("db.heir", "late")):
            site.move(volume, vm)
        site.back_up("cloud", *["web"] * 17)  # one more than EARLIER_POINTS_MAX
        site.c.delete("gone")
        run(site.c, "vm", "rename", "erp", "sales")
        site.back_up("nas", CONFIGURATION)

        new = lost_site.replace(self, site, self.nas)
        self.assertIn("'cloud' is not defined yet", plan(new)["sales"]["reason"])
        run(new, *REBUILD)
        blank = dict.fromkeys(("db.root", "web.root", "gone.root"), "")
        self.assertEqual(contents(new), blank | dict.fromkeys(("sales.root", *moved[1:]), "new"))
        self.assertEqual(two_sites.volumes(new)["db.lent"]["vm"], "db")

        for vm in two_sites.vms(new):
            new.delete(vm)
        two_sites.erase(new, *two_sites.volumes(new))
        self.assertEqual(plan(new)["db.lent"]["reason"], "from the point of VM 'web'; from backup-target 'cloud'")
        run(new, *REBUILD, "--at", then)
        self.assertEqual({contents(new)[name] for name in moved}, {"old"})

    def test_points_after_the_configuration_count(self) -> None:
        site = self.site
        site.define("db", "db.root", "db.data")
        site.back_up("nas", CONFIGURATION, "db")
        site.define("late", "late.root")
        site.move("db.data", "late")
        site.back_up("nas", "late")
        site.move("db.data", None)
        site.back_up("nas", "late")
        planned = plan(lost_site.replace(self, site, self.nas))
        self.assertEqual([planned[vm]["action"] for vm in ("db", "late")], ["blocked", "withhold"])
        self.assertIn("newer data in the points of 'late'", planned["db"]["reason"])


class Targets(Case):
    def test_older_data_needs_consent(self) -> None:
        site = self.site
        for vm in ("erp", "web"):
            site.define(vm, vm + ".root")
        self.write("old", "erp.root", "web.root")
        site.back_up("nas", "erp")
        site.back_up("cloud", "web")
        self.write("new", "erp.root", "web.root")
        site.back_up("cloud", "erp")
        site.back_up("nas", "web", CONFIGURATION)
        new = lost_site.replace(self, site, self.nas)

        for is_empty, cause in ((False, "may be on backup-target 'cloud'"), (True, "'cloud' lacks the point")):
            with self.without_cloud(is_empty):
                self.assertRegex(new.refusal(1, *REBUILD, timeout=300).stderr, "vm 'erp'.*" + cause)
                self.assertEqual(contents(new), {"web.root": "new"})
                self.assertRegex(plan(new)["erp"]["reason"], cause + ".*--accept-data-loss takes the point of")
        with self.without_cloud(False):
            self.assertIn("'cloud'", new.refusal(1, "restore", "erp", timeout=300).stderr)
            accepted = plan(new, "--accept-data-loss")["erp"]
            self.assertEqual(accepted["action"], "restore")
            self.assertIn("vm erp has the data of " + accepted["time"],
                          new.command(1, *REBUILD, "--accept-data-loss", timeout=300).stderr)
        self.assertEqual(contents(new)["erp.root"], "old")
        run(new, "restore", "erp", "--as", "copy")
        self.assertEqual(contents(new)["copy.root"], "new")

    def test_a_volume_that_became_a_disk_has_no_latest_point(self) -> None:
        site = self.site
        site.define("db", "db.root", "db.data")
        site.move("db.data", None)
        self.write("old", "db.data")
        site.back_up("nas", "volume:db.data")
        self.write("new", "db.data")
        site.move("db.data", "db")
        site.back_up("nas", "db")
        self.assertIn("a disk of VM 'db'", site.c.refusal(1, "restore", "volume:db.data", "--as", "copy").stderr)
        (point,) = site.c.kedge(1, "backup", "ls", "volume:db.data")["points"]
        run(site.c, "restore", "volume:db.data@" + point["id"], "--as", "copy")
        self.assertEqual(contents(site.c)["copy"], "old")

    def test_an_abandoned_configuration_is_refused(self) -> None:
        site = self.site
        site.apply({"kind": "secret", "name": "pin", "value": "old"})
        site.back_up("nas", CONFIGURATION)
        site.apply({"kind": "secret", "name": "pin", "value": "new"})
        site.back_up("cloud", CONFIGURATION)
        new = lost_site.replace(self, site, self.nas)
        self.assertIn("use kedge site rebuild cloud", new.refusal(1, *REBUILD, timeout=300).stderr)
        self.assertEqual(plan(new)["configuration"]["action"], "blocked")
        run(new, "site", "rebuild", "cloud", "--yes")
        lost_site.check_secret(new, "pin", "new")

    def test_a_later_partial_configuration_supersedes_nothing(self) -> None:
        site = self.site
        site.define("erp", "erp.root")
        site.apply({"kind": "secret", "name": "pin", "value": "new"},
                   {"kind": "backup-policy", "name": "erp", "target": "cloud", "vms": ["erp"]})
        site.back_up("nas", CONFIGURATION)
        site.back_up("cloud", "erp", CONFIGURATION)
        new = lost_site.replace(self, site, self.nas)
        run(new, *REBUILD)
        lost_site.check_secret(new, "pin", "new")

    def test_a_target_may_have_another_name(self) -> None:
        """The former name leads nowhere, and another target has a later copy of the same configuration."""
        site = self.site
        site.define("erp", "erp.root")
        self.write("new", "erp.root")
        site.back_up("cloud", "erp", CONFIGURATION)
        site.back_up("nas", CONFIGURATION)
        site.c.kill_node(1)
        path = pathlib.Path(self.cloud["path"]).rename(site.c.root + "/rescued")
        new = lost_site.replace(self, site, {**self.cloud, "name": "rescued", "path": str(path)})
        run(new, "site", "rebuild", "rescued", "--yes")
        self.assertEqual(contents(new), {"erp.root": "new"})


if __name__ == "__main__":
    harness.main()
