#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The mails that a head office receives from Prometheus 3 and Alertmanager, with the shipped files and their times."""
import email
import email.policy
import json
import pathlib
import re
import subprocess
import time
import unittest

from aiosmtpd.controller import Controller

import harness
import monitoring
import stand_ins

REMEDIES = {"node-down n3": "Run `kedge status` for the cause and the remedy.",
            "no quorum": "VMs are frozen. Start a majority of the voters and check the network between them.",
            "no metrics": "The site is unreachable or without power. With remote write, it may also have lost its "
                          "quorum, or its clock may be slow. If the site was closed or renamed, retire it as "
                          "rules.yml describes."}
STATES = ("OK", "Failover at risk", "Warning", "Critical", "No quorum", "No contact")


def firing(site, severity, what):
    return f"firing: {site}: {what}", f"{severity}: {site}: {what}\n  {REMEDIES[what]}"


def resolved(site, what):
    return (f"resolved: {site}: {what}",) * 2


@monitoring.needs_prometheus_3
class HeadOffice(unittest.TestCase):
    slow = True
    step_needs = ("servers",)

    def setUp(self):
        self.mails, self.maxDiff = [], None

    async def handle_DATA(self, server, session, envelope):
        mail = email.message_from_bytes(envelope.content, policy=email.policy.default)
        self.mails.append((mail["Subject"], mail.get_body().get_content().replace("\r", "").strip()))
        return "250 OK"

    def start_alertmanager(self):
        """Returns its address. Debian's build reads its templates from /usr/share."""
        server = Controller(self, hostname="127.0.0.1", port=harness.free_port(1), ready_timeout=60,
                            server_hostname="mail")
        server.start()
        self.addCleanup(server.stop)
        config, log = pathlib.Path(self.c.root, "alertmanager.yml"), pathlib.Path(self.c.root, "alertmanager.log")
        config.write_text(monitoring.shipped("alertmanager.yml").replace(
            "mail.example.com:587", "127.0.0.1:%d\n  smtp_require_tls: false" % server.port), encoding="utf-8")
        with log.open("wb") as output:
            process = subprocess.Popen(
                ["unshare", "--mount", "sh", "-ec", 'mount --bind "$0" /usr/share; exec "$@"',
                 monitoring.SERVERS / "usr/share", monitoring.SERVERS / "usr/bin/prometheus-alertmanager",
                 "--config.file", config, "--storage.path", self.c.root + "/alertmanager",
                 "--web.listen-address=127.0.0.1:0", "--cluster.listen-address="], stdout=output, stderr=output)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return self.c.wait_for(lambda: re.search(r'"Listening on".* address=(\S+)', log.read_text(encoding="utf-8")),
                               60, "Alertmanager listens")[1]

    def start_prometheus(self):
        """It scrapes self.c, whose web UI has another certificate, with the token that prometheus.yml advises."""
        c, config = self.c, monitoring.shipped("prometheus.yml")
        token = c.command(1, *re.search(r"#   kedge (.*) >", config)[1].split()).stdout
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-subj", "/CN=shop", "-addext", "subjectAltName=DNS:shop.example.com", "-keyout", "own.key",
                        "-out", "own.crt", "-days", "90"], cwd=c.root, check=True, capture_output=True)
        c.command(1, "ui", "--certificate", c.root + "/own.crt", "--key", c.root + "/own.key")
        for node in c.nodes:
            config = config.replace("10.0.0.%d:7443" % node.number, node.listen)
        return monitoring.Prometheus(self, program=monitoring.SERVERS / "usr/bin/prometheus", files={
            "prometheus.yml": config.replace("localhost:9093", self.start_alertmanager()), "kedge.token": token,
            "rules.yml": monitoring.shipped("rules.yml"),
            "kedge-ca.crt": pathlib.Path(c.node(1).dir, "pki/ca.crt").read_text(encoding="utf-8")})

    def expect(self, *mails):
        """Exactly these have arrived since the previous call."""
        began = time.monotonic()
        self.c.wait_for(lambda: len(self.mails) >= len(mails), 300, "%d mails arrive" % len(mails), poll=1)
        print("    after %d s: %s" % (time.monotonic() - began, [subject for subject, _ in self.mails]), flush=True)
        self.assertCountEqual(self.mails, mails)
        self.mails.clear()

    def test_simultaneous_alerts_of_a_site_share_a_mail(self):
        self.c = self.enterContext(harness.NoGuests(1, form=False))
        alerts = [{"labels": {"cluster": "shop", "alertname": "KedgeAlert", "code": code, "severity": "warning"},
                   "annotations": {"summary": "shop: " + code, "description": "Look."}} for code in "ab"]
        subprocess.run(["curl", "-sf", "--noproxy", "*", "--json", json.dumps(alerts),
                        "http://%s/api/v2/alerts" % self.start_alertmanager()], check=True)
        self.expect(("firing: shop: 2 of 2 alerts", "warning: shop: a\n  Look.\nwarning: shop: b\n  Look."))

    def test_two_sites_fail_and_are_repaired(self):
        """Each has a VM whose disk has a replica on every node. Its alerts are consequences, and cause no mail."""
        sites = [self.enterContext(stand_ins.Cluster(3, name=name)) for name in ("scraped", "pushing")]
        self.c, pushing = sites
        till = stand_ins.vm("till", disks=[stand_ins.disk("root", replicas=3, backup=False)])
        for site in sites:
            site.apply(1, stand_ins.text_of(till))
            site.wait_for(lambda site=site: site.qemus("till"), 60, "the guest runs")
            self.assertNotEqual(site.vm(1, "till")["node"], "n3", "a failover would be a further mail")
        prometheus = self.start_prometheus()
        pushing.apply(1, json.dumps({"kind": "metrics-target", "name": "hq",
                                     "url": "http://%s/api/v1/write" % prometheus.address}))
        ids = [site.status()["id"] for site in sites]
        scraped, pushed = "shop-12", "kedge-" + ids[1][:8]

        def wait_values(expression, values):
            self.c.wait_for(lambda: prometheus.values(expression) == values, 120, expression, poll=2)

        def wait_states(*states):
            """Those of both sites in the table of all sites."""
            query = json.loads(monitoring.shipped("sites.json"))["panels"][0]["targets"][0]["expr"]
            for name, state in zip((scraped, pushed), states, strict=True):
                wait_values('(%s) and on (cluster) kedge:last_contact_timestamp_seconds{cluster="%s"}' % (query, name),
                            [STATES.index(state)])

        def kill(i):
            for site in sites:
                site.kill_node(i)

        wait_values("kedge:quorum", [1] * 4)
        infos = [row["metric"] for row in prometheus.query("kedge_cluster_info")]
        self.assertEqual({(info["cluster"], info["id"]) for info in infos}, {(scraped, ids[0]), (pushed, ids[1])})
        wait_values('kedge_push_interval_seconds{cluster="%s"}' % pushed, [30])
        (token,) = self.c.kedge(1, "user-token", "ls")["resources"]
        self.assertGreater(token["status"]["valid_until"], token["spec"]["expires"], "a scrape has renewed it")
        wait_states("OK", "OK")
        kill(3)
        self.expect(firing(scraped, "warning", "node-down n3"), firing(pushed, "warning", "node-down n3"))
        wait_states("Warning", "Warning")
        kill(2)
        self.expect(firing(scraped, "critical", "no quorum"), firing(pushed, "critical", "no metrics"))
        wait_states("No quorum", "No contact")
        kill(1)
        self.expect(firing(scraped, "critical", "no metrics"))
        wait_states("No contact", "No contact")
        for site in sites:
            for i in (1, 2, 3):
                site.start(i)
        self.expect(resolved(scraped, "no metrics"), resolved(scraped, "no quorum"), resolved(scraped, "node-down n3"),
                    resolved(pushed, "no metrics"), resolved(pushed, "node-down n3"))
        wait_values("ALERTS", [])
        wait_states("OK", "OK")
        self.assertEqual(self.mails, [])
        self.assertEqual({rule["health"] for rule in prometheus.get("rules")["groups"][0]["rules"]}, {"ok"})


if __name__ == "__main__":
    harness.main()
