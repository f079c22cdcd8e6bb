# SPDX-License-Identifier: Apache-2.0
"""Steps of install.py: kedged reboots and powers off its machine through kedge-power.socket."""
import json

from machines import Lab, Machine, wait_for

REBOOTED = 133  # the exit code with which systemd-nspawn asks to be started again


def is_whole(m: Machine) -> bool:
    return "Any one node may fail" in m.sh("kedge status --check", check=False)


def has_ended(m: Machine, code: int) -> bool:
    if m.leader and m.nspawn.poll() is not None:
        assert m.nspawn.returncode == code, (m.name, m.nspawn.returncode)
        m.leader = None
        m.remove_cgroups()
    return not m.leader


def reboot_all(lab: Lab, *_: str) -> None:
    """Every machine reboots once, also the one where the command was typed, and the guest keeps running."""
    machines, rebooted = list(lab.machines.values()), []
    before = lab.boots(), lab.said().count("powering off")
    wait_for(lambda: "started;" in machines[0].sh("kedge node reboot --all --yes --no-wait", check=False), 60,
             "the cluster is ready for the reboot")

    def all_have_rebooted() -> bool:
        for m in machines:
            if has_ended(m, REBOOTED):
                rebooted.append(m.name)
                m.boot()
        return len(rebooted) == len(machines)

    wait_for(all_have_rebooted, 300, "all machines reboot")
    assert "reboot complete" in machines[0].sh("kedge site power-status --wait")
    assert sorted(rebooted) == [m.name for m in machines], rebooted
    said = len(lab.said())
    wait_for(lambda: len(lab.said()) > said + 100, 30, "the guest goes on")
    assert (lab.boots(), lab.said().count("powering off")) == before, machines[0].sh("kedge events")
    assert json.loads(machines[0].sh("kedge vm show demo --json"))["vm"]["migration"]["state"] == "done"


def shut_down_site(lab: Lab, *_: str) -> None:
    """The guest shuts down, every machine powers off, and the guest starts again with them."""
    n1 = lab.machines[1]
    wait_for(lambda: is_whole(n1), 60, "all three are up")
    boots, ends = lab.boots(), lab.said().count("powering off")
    n1.sh("kedge site shutdown --yes --no-wait")
    wait_for(lambda: all([has_ended(m, 0) for m in lab.machines.values()]), 120, "all machines power off")
    assert (lab.boots(), lab.said().count("powering off")) == (boots, ends + 1)
    lab.each(Machine.boot)
    wait_for(lambda: lab.boots() > boots and is_whole(n1), 120, "the guest runs again")
    assert "site shutdown ended" in n1.sh("kedge site power-status")


def watchdog_unit(lab: Lab, *_: str) -> None:
    """It is off by default. Within its sandbox it gets as far as the device, which is no watchdog here."""
    n1 = lab.machines[1]
    assert n1.sh("systemctl is-enabled kedge-watchdog; systemctl is-active kedge-watchdog",
                 check=False).split() == ["disabled", "inactive"]
    n1.sh("d=/run/systemd/system/kedge-watchdog.service.d && mkdir $d && "
          "printf '[Service]\\nEnvironment=DEVICE=/dev/null\\n' >$d/device.conf && "
          "systemctl daemon-reload && systemctl start kedge-watchdog")
    wait_for(lambda: "/dev/null is not a watchdog device" in n1.sh("journalctl --no-pager -u kedge-watchdog"), 30,
             "it refuses the device")
    wait_for(lambda: "failed" in n1.sh("systemctl is-active kedge-watchdog", check=False), 30, "it is not restarted")
    n1.sh("systemctl reset-failed kedge-watchdog")
