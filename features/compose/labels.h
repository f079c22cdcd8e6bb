/* SPDX-License-Identifier: Apache-2.0
 * The labels by which a converted Compose file tells the cluster how to update its stack. */
#ifndef KEDGE_FEATURES_COMPOSE_LABELS_H
#define KEDGE_FEATURES_COMPOSE_LABELS_H

#include "base/container_names.h"

#define STACK_DIRECTORY_LABEL "compose-directory"

/* Every converted document has this label, and the cluster does not store it. It is a label, and no field, so that a
 * site of an earlier release accepts the same rollout. */
#define STACK_IMPORT_LABEL       "compose-import"
#define STACK_IMPORT_USUAL       "true"
#define STACK_IMPORT_UNMOUNT     "unmount"     /* on a VM: the same consent as the parameter `unmount` */
#define STACK_IMPORT_UNPUBLISHED "unpublished" /* on the network: the file has no port for a load balancer */

#endif
