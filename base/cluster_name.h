/* SPDX-License-Identifier: Apache-2.0
 * The default name of a cluster, and its name in whatever leaves the site: metrics, notifications and syslog. */
#ifndef KEDGE_BASE_CLUSTER_NAME_H
#define KEDGE_BASE_CLUSTER_NAME_H

#include "base/base.h"

#include <stdio.h>
#include <string.h>

#define CLUSTER_NAME_DEFAULT "kedge"

/* [any] Write the cluster's @name. Many sites have the default one, so that gets the start of the @id as a suffix. */
static inline void cluster_name_outside(const char *name, const char *id, char ret[NAME_BYTES_MAX])
{
	if (strcmp(name, CLUSTER_NAME_DEFAULT) == 0)
		(void)snprintf(ret, NAME_BYTES_MAX, CLUSTER_NAME_DEFAULT "-%.8s", id);
	else
		text_fit(ret, NAME_BYTES_MAX, name);
}

#endif
