#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The CLI does what was typed: times, names, their completion and CSV. No guest is started."""
import csv
import datetime
import os
import pty
import re
import subprocess
import zoneinfo

import harness
import stand_ins

KEDGE = os.path.join(harness.BUILD, "kedge")
ZONE = zoneinfo.ZoneInfo("Asia/Kathmandu")
HOUR, DAY = datetime.timedelta(hours=1), datetime.timedelta(days=1)


class Typed(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = c = harness.NoGuests(1, name=cls.__name__)
        c.wait_ready()
        c.apply(1, stand_ins.text_of(*(stand_ins.vm(name, disks=[], run=False) for name in ("till", "db"))))

    def period(self, *args, is_terminal=True):
        """The two bounds that it prints; the standard error is a terminal."""
        master, slave = pty.openpty()
        subprocess.run([KEDGE, "--dir", self.c.node(1).dir, *args], stdout=slave if is_terminal else subprocess.DEVNULL,
                       stderr=slave, env={**os.environ, "TZ": ZONE.key}, check=True, timeout=60)
        text = os.read(master, 4096).decode()
        os.close(master)
        os.close(slave)
        bounds = re.match(r"kedge: from (.*) to (\S+)", text).groups()
        return [datetime.datetime.fromisoformat(bound) if bound[0].isdigit() else None for bound in bounds]

    def test_a_night_that_has_not_ended_is_this_one(self):
        now = datetime.datetime.now(ZONE).replace(second=0, microsecond=0)
        for command in (("incidents",), ("history", "node", "n1")):
            for since, until in (now - 10 * HOUR, now + 4 * HOUR), (now - 16 * HOUR, now - 2 * HOUR):
                self.assertEqual(self.period(*command, "--since", f"{since:%-H:%M}", "--until", f"{until:%H:%M}"),
                                 [since, until])

    def test_forms(self):
        local = datetime.datetime(2026, 3, 1, 8, 5, tzinfo=ZONE)
        utc, future = local.replace(tzinfo=datetime.UTC), ("--until", "2099-01-01")
        for text, wanted in (("2026-03-01T08:05", local), ("2026-03-01 8:05", local), ("2026-03-01T08:05:00.2Z", utc),
                             ("2026-03-01 10:05 +02:00", utc), ("2026-03-01T03:05-0500", utc),
                             ("2026-03-01", local.replace(hour=0, minute=0))):
            self.assertEqual(self.period("incidents", "--since", text, *future)[0], wanted, text)
        self.assertEqual(self.period("audit", "ls", "--since", "2026-03-01T08:05", is_terminal=False), [local, None])
        days = {datetime.datetime.now(ZONE).date() - DAY}
        since = self.period("incidents", "--since", "yesterday 22:00")[0]
        days.add(datetime.datetime.now(ZONE).date() - DAY)
        self.assertIn((since.date(), since.hour), {(day, 22) for day in days})
        for text in "24:00", "8", "8:5", "2026-02-30", "2026-03-01 8:00 pm", "1969-01-01", "soon", "":
            done = self.c.command(1, "events", "--since", text, check=False)
            self.assertRegex(f"{done.returncode} {done.stderr}", "^2 .*invalid time .*yesterday 22:00", text)

    def piped(self, line, zone=ZONE.key):
        return subprocess.run([KEDGE, "--dir", self.c.node(1).dir, *line.split()], stdin=subprocess.DEVNULL, text=True,
                              capture_output=True, env={**os.environ, "TZ": zone}, check=False, timeout=60)

    def test_a_script_must_give_the_zone_of_a_time_that_it_acts_on(self):
        for line in ("restore till@%s --as copy", "snapshot rollback till %s", "snapshot rm till %s",
                     "site rebuild nas --at %s", "site failover plan --unplanned --at %s",
                     "site failover plan --test --at %s", "stack restore shop --target nas --at %s",
                     "maintenance start --all --for 1h --dry-run --at %s"):
            done = self.piped(line % "2099-03-01T08:05")
            self.assertRegex(f"{done.returncode} {done.stderr}", r"^2 .*ambiguous.*T08:05\+05:45'.*T08:05Z'", line)
            for time, zone in (("2099-03-01T08:05", "UTC"), ("2099-03-01T08:05Z", ZONE.key), ("8:05", ZONE.key),
                               ("2099-03-01T08:05+05:45", ZONE.key)):
                self.assertNotRegex(self.piped(line % time, zone).stderr, "ambiguous|usage|unknown", line)

    def test_a_date_is_the_local_day_unless_a_snapshot_has_that_name(self):
        def rollback(at):
            master, slave = pty.openpty()
            self.addCleanup(os.close, master)
            self.addCleanup(os.close, slave)
            return subprocess.run([KEDGE, "--dir", self.c.node(1).dir, "snapshot", "rollback", "saved", at,
                                   "--dry-run"],
                                  stdout=slave, stderr=subprocess.PIPE, text=True, env={**os.environ, "TZ": zone},
                                  check=False, timeout=60)

        self.c.apply(1, stand_ins.text_of(stand_ins.vm("saved", disks=[stand_ins.disk("root", replicas=1)], run=False)))
        self.addCleanup(self.c.wait_for, lambda: not self.c.kedge(1, "volume", "ls")["volumes"], 60, "the erasure")
        self.addCleanup(self.c.command, 1, "vm", "erase", "saved", "--after", "0", "--snapshots", "--yes")
        self.c.wait_for(lambda: self.c.command(1, "snapshot", "create", "saved", "2001-01-01"), 60, "a snapshot")
        taken = datetime.datetime.fromisoformat(self.c.kedge(1, "snapshot", "ls", "saved")["snapshots"][0]["time"])
        zone = "Etc/GMT+12" if taken.hour < 12 else "Etc/GMT-14"  # whose date differs from that in UTC
        local = taken.astimezone(zoneinfo.ZoneInfo(zone))
        for form, step, time in ("%F", DAY, local), ("%FT%H", HOUR, local), ("%F%:z", DAY, local), ("%FZ", DAY, taken):
            self.assertEqual(rollback(f"{time:{form}}").returncode, 0, form)
            self.assertIn("no point as old", rollback(f"{time - step:{form}}").stderr, form)
        self.assertIn("ambiguous", self.piped(f"snapshot rollback saved {local:%F} --dry-run", zone).stderr)
        self.assertEqual(self.piped("snapshot rollback saved 2001-01-01 --dry-run", zone).returncode, 0)
        self.assertIn("ambiguous", self.piped("site rebuild nas --at 2026-03-01").stderr)

    def test_a_period_in_a_pipe_is_shown_if_its_zone_matters(self):
        self.assertIn("from 2026-03-01T00:00:00+05:45", self.piped("events --since 2026-03-01").stderr)
        self.assertEqual(self.piped("events --since 2026-03-01", "UTC").stderr, "")

    def test_no_name_is_acted_on_unless_all_exist(self):
        for args, text in ((("vm", "start", "till", "tlil"), "not found"), (("vm", "rm", "db", "gone"), "not found"),
                           (("vm", "move", "till", "n1"), "use --to n1")):
            done = self.c.command(1, *args, check=False)
            self.assertEqual(done.returncode, 3)
            self.assertIn(text, done.stderr)
        self.assertEqual([(vm["name"], vm["want"]) for vm in self.c.kedge(1, "vm", "ls")["vms"]],
                         [("db", "stopped"), ("till", "stopped")])

    def test_names_are_completed(self):
        script = self.c.command(1, "completion").stdout
        script += 'COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _kedge; echo ${COMPREPLY[*]}'
        for line, wanted in (("vm start t", "till"), ("vm stop till ", "db till"), ("vm move db --to ", "n1"),
                             ("node drain ", "n1"), ("backup run d", "db"), ("vm create ", ""), ("vm show db ", "")):
            done = subprocess.run(["bash", "-c", script, "bash", KEDGE, "--dir", self.c.node(1).dir, *line.split(" ")],
                                  capture_output=True, text=True, check=True)
            self.assertEqual(done.stdout.strip(), wanted, line)

    def test_lists_as_csv(self):
        self.c.apply(1, "{kind: secret, name: key, value: x, description: '=1+1, \"a\"'}")
        (row,) = csv.DictReader(self.c.command(1, "secret", "ls", "--csv").stdout.splitlines())
        self.assertEqual(row["DESCRIPTION"], '\'=1+1, "a"')
        rows = csv.DictReader(self.c.command(1, "vm", "ls", "--csv").stdout.splitlines())
        self.assertEqual([(row["VM"], row["NODE"]) for row in rows], [("db", ""), ("till", "")])
        self.assertEqual(self.c.command(1, "volume", "ls", "--csv").stdout, "")


if __name__ == "__main__":
    harness.main()
