/* SPDX-License-Identifier: Apache-2.0
 * The fields of a policy. */
#include "base/date.h"
#include "features/policy/kinds/policy.h"
#include "proto/resource/table.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define S struct policy_exemption
static const struct field exemption_fields[] = {
	{"name", "of the object, which need not exist yet, or of the VM set that owns it", NAME(name), .required = true,
	 .example = "till-7"},
	{"expires", "the start of this day in UTC, or a time such as 2030-03-01T18:00:00+01:00", TEXT(expires),
	 .required = true, .example = "2030-03-01"},
	{"reason", "shown in reports", TEXT(reason), .required = true, .example = "ticket 4711"},
};
static const struct kind exemption_kind = {"exemption", "an exemption", "a temporary exception for one object",
					   FIELDS(exemption_fields)};
#undef S

#define S struct policy_controls
static const struct field control_fields[] = {
	{"pci-dss", "requirements of PCI DSS", TEXT(pci_dss), .example = "1.3.1"},
	{"iso-27001", "controls of ISO/IEC 27001", TEXT(iso_27001), .example = "A.8.20"},
	{"soc-2", "criteria of SOC 2", TEXT(soc_2), .example = "CC6.6"},
};
static const struct kind controls_kind = {"controls", "controls", "related control numbers", FIELDS(control_fields)};
#undef S

#define S struct policy_spec
static const struct field fields[] = {
	{"kind", "policy", .type = FIELD_KIND, .required = true},
	{"name", "unique among policies", NAME(name), .required = true, .counts = COUNTS_NEVER, .example = "replicas"},
	{"applies-to", "the kind of the objects; disks are part of their vm", NAME(applies_to), .preset = "vm",
	 .in_specs = true, .is_column = true},
	{"projects", "select only the objects of these projects", NAMES(projects), .refers_to = "project",
	 .in_specs = true, .example = "[shop]"},
	{"selector", "select only the objects with all these labels", MAP(selector), .in_specs = true,
	 .example = "{tier: production}"},
	{"effect", "audit reports violations; deny also refuses new ones; default fills in omitted fields",
	 ENUM(effect, "audit", "deny", "default"), .preset = "audit", .in_specs = true, .is_column = true},
	{"conditions", "what a selected object must satisfy", LIST(conditions, condition_kind), .in_specs = true,
	 .example = "[{field: spec.disks.replicas, at-least: 2}]"},
	{"must-exist", "the policy is also violated while it selects no object", BOOL(must_exist), .preset = "false",
	 .in_specs = true},
	{"auto-fix", "also give the defaults to existing objects, where nothing restarts or is erased", BOOL(auto_fix),
	 .preset = "false", .in_specs = true},
	{"exemptions", "objects to which the policy does not apply for a time", LIST(exemptions, exemption_kind),
	 .in_specs = true},
	{"controls", "related control numbers, for reports", GROUP(controls, controls_kind), .in_specs = true},
	{"description", "shown in reports and refusals", TEXT(description), .in_specs = true, .is_column = true,
	 .example = "disks survive the loss of a node"},
	{"labels", "for filtering lists", MAP(labels), .in_specs = true, .example = "{shop: 12}"},
};

usec_t policy_exemption_end(const struct policy_exemption *exemption)
{
	struct policy_exemption x = *exemption;
	size_t day = strlen("2030-03-01");
	usec_t end;

	if (strlen(x.expires) <= day)
		return date_parse(x.expires, DATE_DAY);
	if (x.expires[day] == ' ')
		x.expires[day] = 'T';
	if (!date_parse_rfc3339(x.expires, &end))
		return 0;
	x.expires[strcspn(x.expires, "T")] = '\0';
	return date_parse(x.expires, DATE_DAY) ? end : 0;
}

/* Clients fill in the other fields of a VM before they send it, so the server cannot tell that one was omitted. */
static bool can_have_default(const struct kind *k, const char *path)
{
	char name[CONDITION_TEXT_BYTES];

	if (k == &vm_kind && strncmp(path, "disks.", 6) == 0)
		return can_have_default(&disk_kind, path + 6);
	(void)snprintf(name, sizeof name, "%.*s", (int)strcspn(path, "."), path);
	if (k != &vm_kind && k != &volume_kind && k != &disk_kind)
		return false;
	return (kind_field(k, name)->in_specs && strcmp(name, "size") != 0 && strcmp(name, "container") != 0) ||
	       strcmp(name, "replicas") == 0 || strcmp(name, "encrypted") == 0;
}

static int check_condition(const S *policy, const struct kind *k, const struct condition *c,
			   const struct msgpack_object *at, struct mistake *m)
{
	const char *path = condition_spec_path(c);
	int rc = condition_check(c, k, at, m);

	if (rc < 0 || strcmp(policy->effect, "audit") == 0)
		return rc;
	if (!path || strcmp(path, "run") == 0)
		return mistake_set(m, at, "%s changes without a document, so only the effect audit can use it",
				   c->field);
	if (strcmp(policy->effect, "deny") == 0)
		return 0;
	if (!c->equals[0])
		return mistake_set(m, at, "the effect default needs the value in equals");
	return can_have_default(k, path) && !condition_is_list(c, k)
		       ? 0
		       : mistake_set(m, at, "a policy cannot set a default for %s of %s", c->field, k->article);
}

/* Other fields can move a VM, interrupt its network or wait for a restart. Restoring protect would prevent deletion. */
static bool is_harmless(const struct condition *c)
{
	static const char *const prefixes[] = {"labels.", "description", "qos.", "replicas"};
	const char *path = condition_spec_path(c);

	path += strncmp(path, "disks.", 6) == 0 ? 6 : 0;
	if (strcmp(path, "replicas") == 0 && strtoul(c->equals, NULL, 10) < 2)
		return false;
	for (size_t i = 0; i < ARRAY_LEN(prefixes); i++)
		if (strncmp(path, prefixes[i], strlen(prefixes[i])) == 0)
			return true;
	return false;
}

static int check_auto_fix(const S *policy, const struct msgpack_object *at, struct mistake *m)
{
	if (strcmp(policy->effect, "default") != 0)
		return mistake_set(m, at, "auto-fix requires the effect default");
	for (size_t i = 0; i < policy->n_conditions; i++)
		if (!is_harmless(&policy->conditions[i]))
			return mistake_set(m, at,
					   "auto-fix sets only labels, description, qos and more replicas; "
					   "for %s, use kedge compliance fix",
					   policy->conditions[i].field);
	return 0;
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const S *policy = spec;
	const struct kind *k = kind_named(policy->applies_to);
	int rc = 0;

	if (!k)
		return kind_unknown(policy->applies_to, unpack_key(root, "applies-to"), m);
	if (k == &policy_kind)
		return mistake_set(m, unpack_key(root, "applies-to"), "a policy cannot apply to policies");
	if (policy->n_conditions == 0 && !policy->must_exist)
		return mistake_in(m, root, "conditions", "a policy needs conditions, or must-exist");
	if (policy->must_exist && strcmp(policy->effect, "audit") != 0)
		return mistake_in(m, root, "must-exist", "must-exist requires the effect audit");
	for (size_t i = 0; i < policy->n_exemptions; i++)
		if (!policy_exemption_end(&policy->exemptions[i]))
			return mistake_set(
				m, unpack_at(unpack_key(root, "exemptions"), i),
				"expires must be a date such as 2030-03-01, or a time such as 2030-03-01T18:00:00Z");
	for (size_t i = 0; i < policy->n_conditions && rc == 0; i++)
		rc = check_condition(policy, k, &policy->conditions[i], unpack_at(unpack_key(root, "conditions"), i),
				     m);
	return rc == 0 && policy->auto_fix ? check_auto_fix(policy, unpack_key(root, "auto-fix"), m) : rc;
}

const struct kind policy_kind = {"policy", "a policy", "requirements that are audited or enforced", FIELDS(fields),
				 .check = check};
