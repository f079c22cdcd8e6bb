/* SPDX-License-Identifier: Apache-2.0
 * The spec of a policy. */
#ifndef KEDGE_RESOURCE_KINDS_POLICY_H
#define KEDGE_RESOURCE_KINDS_POLICY_H

#include "features/policy/kinds/condition.h"
#include "proto/resource/spec.h"

#define POLICIES_MAX          64
#define POLICY_CONDITIONS_MAX 8
#define POLICY_EXEMPTIONS_MAX 32

struct policy_exemption {
	uint64_t said;
	char name[NAME_BYTES_MAX], expires[32], reason[128];
};

struct policy_controls {
	uint64_t said;
	char pci_dss[64], iso_27001[64], soc_2[64];
};

struct policy_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX], applies_to[NAME_BYTES_MAX], effect[8];
	bool auto_fix, must_exist;
	uint32_t n_projects, n_selector, n_conditions, n_exemptions;
	char projects[GRANTS_MAX][NAME_BYTES_MAX];
	struct named_text selector[4];
	struct condition conditions[POLICY_CONDITIONS_MAX];
	struct policy_exemption exemptions[POLICY_EXEMPTIONS_MAX];
	struct policy_controls controls;
	char description[DESCRIPTION_BYTES_MAX];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];
};

/* [any] The wall time at which it ends; 0: the text is invalid. */
usec_t policy_exemption_end(const struct policy_exemption *exemption);

extern const struct kind policy_kind;

#endif
