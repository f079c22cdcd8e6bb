# SPDX-License-Identifier: Apache-2.0
"""A step of install.py: the support bundle of an installed node has its journal."""


def support_bundle(lab, *_):
    n1 = lab.machines[1]
    n1.sh("kedge support-bundle --output /root/bundle.tar.gz")
    assert " kedged[" in n1.sh("tar -xOf /root/bundle.tar.gz --wildcards '*/node/journal.txt'")
    assert "kedge-vol.service" in n1.sh("tar -xOf /root/bundle.tar.gz --wildcards '*/node/units.txt'")
    assert "kedge.pause" not in n1.sh("tar -xOf /root/bundle.tar.gz"), "it has the guest's kernel command line"
