/* SPDX-License-Identifier: Apache-2.0
 * The steps of a conversion, and the account of what it leaves out. */
#include "features/azure/internal.h"

#include <stdlib.h>
#include <string.h>

/* Properties that are converted, reported elsewhere or mere bookkeeping. Every other one is named as left out. */
static const char whole[] =
	" id name type others tags etag description provisioningState resourceGuid vmSize capacity tier imageReference"
	" osType createOption creationData diskSizeGB lun adminUsername customData ssh disablePasswordAuthentication"
	" availabilitySet uefiSettings hyperVGeneration primary subnet privateIPAllocationMethod privateIPAddress"
	" networkSecurityGroup applicationSecurityGroups loadBalancerBackendAddressPools addressSpace addressPrefix"
	" addressPrefixes subnets securityRules backendAddressPools frontendIPConfigurations loadBalancingRules probes"
	" frontendIPConfiguration backendAddressPool probe protocol frontendPort backendPort loadDistribution port"
	" requestPath intervalInSeconds numberOfProbes ";
static const char in_parts[] =
	" properties sku virtualMachineProfile hardwareProfile storageProfile osDisk dataDisks managedDisk osProfile"
	" linuxConfiguration securityProfile networkProfile networkInterfaces networkInterfaceConfigurations"
	" ipConfigurations ";

static bool is_empty(const json_t *value)
{
	return !json_is_number(value) && !json_is_boolean(value) &&
	       json_string_length(value) + json_array_size(value) + json_object_size(value) == 0;
}

static void find_ignored(struct arm *a, json_t *value, json_t *ret)
{
	for (size_t i = 0; i < json_array_size(value); i++)
		find_ignored(a, json_array_get(value, i), ret);
	for (void *at = json_object_iter(value); at; at = json_object_iter_next(value, at)) {
		const char *word = arm_format(a, " %.60s ", json_object_iter_key(at));
		json_t *member = json_object_iter_value(at);

		if (strcasestr(in_parts, word) && !arm_why(member))
			find_ignored(a, member, ret);
		else if (!strcasestr(whole, word) && !is_empty(member))
			arm_put(ret, json_object_iter_key(at), json_true());
	}
}

static void report(struct conversion *c, struct item *item)
{
	json_t *ignored = arm_keep(c->a, json_object());
	const char *list = "";

	if (!item->is_used)
		arm_note(c->a, "%s", item->label);
	else if (item->type != AZ_RULE)
		find_ignored(c->a, item->body, ignored);
	for (void *at = json_object_iter(ignored); at;) {
		list = arm_format(c->a, "%s%s%.60s", list, list[0] ? ", " : "", json_object_iter_key(at));
		at = json_object_iter_next(ignored, at);
		if (!at || strlen(list) > 200) {
			arm_note(c->a, "%s: %s", item->label, list);
			list = "";
		}
	}
}

/* ---- resources that are defined several times ---- */

static void find_security(struct arm *a, json_t *value, json_t *ret)
{
	for (size_t i = 0; i < json_array_size(value); i++)
		find_security(a, json_array_get(value, i), ret);
	for (void *at = json_object_iter(value); at; at = json_object_iter_next(value, at)) {
		const char *word = arm_format(a, " %.60s ", json_object_iter_key(at));

		if (arm_why(value) || strcasestr(" networkSecurityGroup applicationSecurityGroups subnet "
						 "networkInterfaces loadBalancingRules ",
						 word))
			(void)json_array_append(ret, json_object_iter_value(at));
		else
			find_security(a, json_object_iter_value(at), ret);
	}
}

static json_t *security_of(struct arm *a, enum azure_type type, json_t *body)
{
	json_t *found = arm_keep(a, json_array());

	if (type == AZ_GROUP || type == AZ_RULE)
		(void)json_array_append(found, arm_at(body, "properties"));
	else if (type != AZ_NETWORK && type != AZ_OTHER)
		find_security(a, arm_at(body, "properties"), found);
	return found;
}

/* In Azure the one that is deployed last counts. */
static void check_definitions(struct conversion *c, struct item *item)
{
	json_t *others = arm_at(item->body, "others");

	if (!item->is_used && item->type != AZ_VM && item->type != AZ_SET)
		return;
	for (size_t i = 0; i < json_array_size(others) && !c->a->error.code; i++) {
		json_t *other = json_array_get(others, i), *security = security_of(c->a, item->type, other);

		if (json_array_size(security) > 0 && !json_equal(security, security_of(c->a, item->type, item->body)))
			arm_fail(c->a,
				 "%s: it is defined twice, with different security settings: remove one definition",
				 item->label);
		if (item->type != AZ_OTHER &&
		    !json_equal(arm_at(other, "properties"), arm_at(item->body, "properties")))
			arm_note(c->a, "%s: all but its first definition", item->label);
	}
}

/* The real resource group is not known, so the parent may well be the template's own, which would lose a restriction.
 */
static void check_orphan(struct conversion *c, struct item *item)
{
	enum azure_type parent = item->type == AZ_RULE ? AZ_GROUP : AZ_NETWORK;
	const char *name = arm_text(arm_at(item->body, "name"));

	if (item->parent || (item->type != AZ_RULE && item->type != AZ_SUBNET))
		return;
	name = arm_format(c->a, "%.*s", (int)strcspn(name, "/"), name);
	for (const struct item *other = c->items; other < c->end && arm_spend(c->a, 1); other++)
		if (other->type == parent && other->is_used && arm_is(arm_at(other->body, "name"), name))
			arm_fail(c->a, "%s: it is in another resource group than %s: use the resource group kedge",
				 item->label, other->label);
}

/* ---- steps ---- */

/* A scale set without a profile only groups VMs. */
static void find_machine(struct conversion *c, struct item *item)
{
	json_t *profile = NULL;

	if (item->type == AZ_VM || item->type == AZ_SET)
		profile = azure_value(c, item, item->body,
				      item->type == AZ_VM ? "properties" : "properties.virtualMachineProfile");
	if (!azure_value(c, item, profile, "storageProfile"))
		return;
	item->machine = xcalloc(1, sizeof *item->machine);
	item->machine->profile = profile;
}

static void add_balancer(struct conversion *c, struct item *item)
{
	if (item->type == AZ_BALANCER)
		azure_add_balancer(c, item);
}

static const struct step {
	void (*run)(struct conversion *c, struct item *item);
	bool is_for_machines;
} steps[] = {{find_machine, false},        {azure_add_machine, true},
	     {azure_read_nics, true},      {azure_reserve_addresses, false},
	     {azure_keep_addresses, true}, {azure_add_nics, true},
	     {azure_add_firewall, true},   {azure_note_vacant_peers, false},
	     {add_balancer, false},        {check_definitions, false},
	     {check_orphan, false},        {report, false}};

static bool is_needed(const char *type)
{
	return azure_type_of(type) != AZ_OTHER;
}

int azure_convert(struct arm *a, json_t *template, json_t *parameters, const struct azure_options *options,
		  struct azure_result *ret)
{
	struct conversion c = {a,
			       *options,
			       {arm_keep(a, json_array()), arm_keep(a, json_object()), arm_keep(a, json_object())},
			       .names = arm_keep(a, json_pack("{sb sb}", "network lan", true, "network none", true))};

	a->is_needed = is_needed;
	arm_deploy(a, template, parameters);
	azure_load_items(&c);
	for (const struct step *step = steps; step < steps + ARRAY_LEN(steps); step++)
		for (struct item *item = c.items; item < c.end && !a->error.code; item++)
			if (item->machine || !step->is_for_machines)
				step->run(&c, item);
	for (struct item *item = c.items; item < c.end; item++)
		free(item->machine);
	free(c.items);
	if (json_array_size(c.result.documents) == 0)
		arm_fail(a, "it creates no VM or scale set with these parameters");
	*ret = c.result;
	return a->error.code;
}
