# shellcheck shell=sh
# SPDX-License-Identifier: Apache-2.0
# Who publishes Kedge, and where. Every script that builds a product reads these settings; the environment overrides them.
# deploy/release/release.sh refuses to run without the first three.

# The maintainer's name and address, which also receives security reports: `Name <address>`.
: "${KEDGE_MAINTAINER:=}"
# The HTTP(S) address at which users find the directory of releases.
: "${KEDGE_URL:=}"
# The fingerprint of the GnuPG key that signs releases. While the key is being changed, there are two.
: "${KEDGE_KEY:=}"
# Further keys that nodes trust, such as a successor or a spare, separated by spaces. This setting may be empty.
: "${KEDGE_NEXT_KEY:=}"

# The field Maintainer of a package, which cannot be empty.
package_maintainer() {
	echo "${KEDGE_MAINTAINER:-Unpublished build <nobody@kedge.invalid>}"
}
