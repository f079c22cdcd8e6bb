#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Everyday tasks in the web UI. The user types no YAML and uses no shell; the CLI only prepares and verifies.

The tasks share one cluster. Each leaves n1 to n3 up and no guest running."""
import browser
import harness
import tasks_operation
import test_ui


class Tasks(tasks_operation.OperationTasks, test_ui.UiCase):
    spare = 2

    def setUp(self):
        super().setUp()
        self.b.resize(browser.DESKTOP)
        if self.b.find("dialog[open]"):  # left by a failed task
            self.b.open(self.url())
        self.log_in()


if __name__ == "__main__":
    harness.main()
