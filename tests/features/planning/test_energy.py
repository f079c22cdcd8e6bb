#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""RAPL counters become watts in the metrics, and energy in the usage of projects."""
import pathlib
import time

import harness
import stand_ins
import test_planning
from monitoring import exported

WATTS = 360


class Metered(test_planning.Sensors, stand_ins.Cluster):
    pass


class Energy(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Metered(1, name=cls.__name__)

    def consume(self):
        """Advances the counter, and returns the energy by project."""
        domain = pathlib.Path(self.c.root, "class1", "powercap", "intel-rapl:0")
        domain.mkdir(parents=True, exist_ok=True)
        files = {"max_energy_range_uj": 1 << 62, "energy_uj": time.monotonic_ns() // 1000 * WATTS, "name": "package-0"}
        for name, value in files.items():
            (domain / "new").write_text(f"{value}\n", "ascii")
            (domain / "new").rename(domain / name)
        return {g["name"]: g["energy_kwh"] for g in stand_ins.call(self.c.node(1), "usage.report")["groups"]}

    def test_energy_goes_to_the_running_vms(self):
        c = self.c
        self.assertNotIn("KWH", c.command(1, "usage").stdout)
        c.wait_for(lambda: self.consume().get(None), 60, "the idle node is accounted for")
        self.assertGreater(exported(c, 1)['kedge_node_power_watts{node="n1"}'], 0)
        c.apply(1, stand_ins.text_of(stand_ins.vm("web", vcpus=2)))
        c.wait_for(lambda: self.consume().get("default"), 60, "the VM is accounted for")
        self.assertIn("KWH", c.command(1, "usage").stdout)
        self.assertRegex(c.command(1, "usage", "--csv").stdout, r',energy_kwh\n"default",.*,\d[-.e\d]+\n')


if __name__ == "__main__":
    harness.main()
