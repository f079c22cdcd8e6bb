#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A node whose clock is days ahead leads for a while: the cluster's time comes back, and what is to end after an hour does."""
import datetime
import os
import pathlib
import subprocess
import time
from unittest import mock

import harness
import web

# Preloaded, it puts a process's clock ahead by as many hours as the file AHEAD has bytes.
AHEAD = """#define _GNU_SOURCE
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *ret)
{
	long rc = syscall(SYS_clock_gettime, clock, ret);
	struct stat st;
	if (clock == CLOCK_REALTIME && stat(AHEAD, &st) == 0)
		ret->tv_sec += st.st_size * 3600;
	return (int)rc;
}
"""


class Clocks(harness.ClusterCase):
    spare = 1

    def set_clock(self, i, hours):
        with open(self.c.node(i).dir + ".ahead", "ab") as f:
            f.truncate(hours)

    def restart(self, i, hours):
        path = self.c.node(i).dir + ".ahead"
        self.c.kill_node(i)
        self.set_clock(i, hours)
        subprocess.run(["cc", "-shared", "-fPIC", '-DAHEAD="%s"' % path, "-o", path + ".so", "-xc", "-"], input=AHEAD,
                       text=True, check=True)
        with mock.patch.dict(os.environ, LD_PRELOAD=path + ".so"):
            self.c.start(i)
        self.c.wait_for(lambda: self.c.status(i)["quorum"], 20, "it is back")

    def newest(self):
        """Hours from now to the last event."""
        last = self.c.kedge(1, "events", "--limit", "1")["events"][-1]["time"]
        then = datetime.datetime.fromisoformat(last.replace("Z", "+00:00"))
        return (then - datetime.datetime.now(datetime.timezone.utc)).total_seconds() / 3600

    def wait_ahead(self, hours):
        self.c.wait_for(lambda: self.c.token(1) and abs(self.newest() - hours) < 1, 15, "the time is %d h ahead" % hours)


class Alone(Clocks):
    nodes = 1

    def test_the_time_comes_back(self):
        """At a start, and by steps while it runs. Tokens end by the time that has passed."""
        c = self.c
        self.restart(1, 72)
        self.wait_ahead(72)
        self.restart(1, 0)
        c.wait_for(lambda: abs(self.newest()) < 1, 10, "events have the right time")
        lasting = c.token(1)
        self.set_clock(1, 2)
        self.wait_ahead(2)
        short = c.wait_for(lambda: c.token(1, "--expires", "1s"), 20, "a token is issued before it expires")
        c.holds_for(lambda: c.token(1), 1.2, "the token's second passes")
        self.set_clock(1, 0)
        self.wait_ahead(0)
        self.assertNotEqual(c.join(2, short, check=False).returncode, 0, "an expired token stays expired")
        c.join(2, lasting)


class WebCertificate(Clocks):
    nodes = 1

    def test_one_from_the_future_is_replaced(self):
        client = web.client(self.c)
        path = pathlib.Path(self.c.node(1).dir, "pki/web.crt")
        first = path.read_bytes()
        self.restart(1, 3 * 365 * 24)
        self.c.wait_for(lambda: path.read_bytes() != first, 20, "it is renewed for the wrong time")
        self.set_clock(1, 0)
        self.c.wait_for(client.is_up, 20, "a client that verifies it connects")


class Three(Clocks):
    slow = True

    def test_most_voters_decide(self):
        c = self.c
        for i in (1, 2, 3):
            c.wait_formed()
            self.restart(i, 0)
        c.wait_formed()
        time.sleep(4)  # the leader compares the clocks
        c.wait_formed()
        leader, token = c.leader(), c.token(1)
        self.set_clock(leader, 72)
        c.holds_for(lambda: c.token(1) and abs(self.newest()) < 1, 5, "the leader's clock alone moves nothing")
        self.set_clock(leader % 3 + 1, 72)
        self.wait_ahead(72)
        for i in (1, 2, 3):
            self.set_clock(i, 0)
        self.wait_ahead(0)
        for n, i in enumerate(i for i in (1, 2, 3) if i != leader):  # whoever leads next is wrong, and nobody agrees
            self.set_clock(i, 24 + 24 * n)
        c.kill_node(leader)
        c.wait_for(lambda: c.token(leader % 3 + 1), 20, "another node leads")
        c.holds_for(lambda: c.token(leader % 3 + 1), 7, "it looks at the clocks")
        for i in (1, 2, 3):
            self.set_clock(i, 0)
        c.start(leader)
        c.wait_formed()
        self.wait_ahead(0)
        c.join(4, token)


if __name__ == "__main__":
    harness.main()
