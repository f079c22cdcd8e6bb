# SPDX-License-Identifier: Apache-2.0
"""The tasks of test_tasks.py that change and operate existing VMs and nodes."""


class OperationTasks:
    def test_drain_a_node(self):
        b = self.b
        b.click("n3")
        b.click("Drain")
        b.click("Drain", "dialog button")
        b.shows("draining", ".heading")
        b.click("Undrain")
        b.shows("n3 up", ".heading")
