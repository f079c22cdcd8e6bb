/* SPDX-License-Identifier: Apache-2.0
 * The spec of a node profile: what placement rules select a node by. */
#ifndef KEDGE_RESOURCE_KINDS_NODE_PROFILE_H
#define KEDGE_RESOURCE_KINDS_NODE_PROFILE_H

#include "proto/resource/spec.h"

#define NODE_LINKS_MAX 4

struct node_link_spec {
	uint64_t said;
	char interface[16];
};

struct node_profile_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	char zone[NAME_BYTES_MAX];
	char description[DESCRIPTION_BYTES_MAX], notes[LONG_TEXT_BYTES];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];
	uint32_t n_links;
	struct node_link_spec links[NODE_LINKS_MAX];
};

#endif
