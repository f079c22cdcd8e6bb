# SPDX-License-Identifier: Apache-2.0
"""The directory for fixtures that are expensive to build, and that checkouts can share."""
import os

DIRECTORY = os.path.join(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"), "kedge")
DEBIAN_IMAGE = DIRECTORY + "/debian-trixie.qcow2"
