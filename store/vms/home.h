/* SPDX-License-Identifier: Apache-2.0
 * The node from which a drain has moved a VM, so that it can return. FEATURE_REBALANCING. */
#ifndef KEDGE_STORE_HOME_H
#define KEDGE_STORE_HOME_H

#define HOME_KIND "vm-home" /* internal: it has the name of the VM */

#endif
