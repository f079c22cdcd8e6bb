# SPDX-License-Identifier: Apache-2.0
"""The installer and the host tools of Kedge's image."""
