/* SPDX-License-Identifier: Apache-2.0
 * Prepares kedged's table of file descriptors. */
#ifndef KEDGE_AGENT_DESCRIPTORS_H
#define KEDGE_AGENT_DESCRIPTORS_H

/* Call it once, before libuv is used. */
void descriptors_prepare(void);

#endif
