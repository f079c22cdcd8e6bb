/* SPDX-License-Identifier: Apache-2.0
 * Recognizes the temporary objects of a restore drill. They raise no alert, and no verdict or report counts them. */
#ifndef KEDGE_STORE_DRILL_H
#define KEDGE_STORE_DRILL_H

struct store;

/* The label on the VMs and the network that a stack's drill creates. Its value is JOB.ATTEMPT. */
#define DRILL_JOB_LABEL "kedge-drill-job"

/* [loop] Returns whether a drill has created the object, which takes both its prefix and its label. A volume belongs to
 * the drill of its VM. */
bool store_is_drill(struct store *s, const char *kind, const char *name);

#endif
