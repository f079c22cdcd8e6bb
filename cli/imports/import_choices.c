/* SPDX-License-Identifier: Apache-2.0
 * Applies the user's choices for single disks and NICs: which disks are left out, their pools, and the networks.
 *
 * A disk is named diskN, by its place in the definition. In a package with several VMs, it is VM.diskN. */
#include "cli/imports/import.h"

#include <string.h>

#define NONE "=none"

/* Is @key, which ends at a '=', the name of the disk @number of @m? */
static bool names_disk(const struct import *im, const char *key, const struct machine *m, size_t number)
{
	size_t n = strlen(m->name);
	char own[32];

	(void)snprintf(own, sizeof own, "disk%zu=", number);
	if (strncmp(key, m->name, n) == 0 && key[n] == '.')
		key += n + 1;
	else if (im->appliance.n_machines > 1)
		return false;
	return strncmp(key, own, strlen(own)) == 0;
}

static int refuse_key(const struct import *im, const char *key, struct err *e)
{
	return err_set(e, PROTO_E_INVALID, "there is no disk '%.*s'; write %sdiskN, with the number from --dry-run",
		       (int)(strcspn(key, "=") % 128), key, im->appliance.n_machines > 1 ? "VM." : "");
}

/* ---- disks that are left out ---- */

void import_take_omissions(struct import *im)
{
	size_t n = 1;

	for (size_t i = 1; i < im->args.n_words; i++)
		if (package_has_suffix(im->args.words[i], NONE))
			im->omissions[im->n_omissions++] = im->args.words[i];
		else
			im->args.words[n++] = im->args.words[i];
	im->args.n_words = n;
}

bool import_omits(const struct import *im, const struct machine *m, size_t number)
{
	for (size_t i = 0; i < im->n_omissions; i++)
		if (names_disk(im, im->omissions[i], m, number))
			return true;
	return false;
}

bool import_omits_file(const void *import, const char *name)
{
	const struct import *im = import;
	const char *omitted = (const char *)im->omitted_files.data;

	for (size_t i = 0; i < im->appliance.n_machines; i++)
		for (size_t k = 0; k < im->appliance.machines[i].n_disks; k++)
			if (strcmp(im->appliance.machines[i].disks[k].file, name) == 0)
				return false;
	for (size_t at = 0; at < im->omitted_files.len; at += strlen(omitted + at) + 1)
		if (strcmp(omitted + at, name) == 0)
			return true;
	return false;
}

static int check_omission(const struct import *im, const char *word, struct err *e)
{
	for (const struct machine *m = im->appliance.machines; m < im->appliance.machines + im->appliance.n_machines;
	     m++)
		for (size_t k = 0; k < m->n_disks; k++)
			if (names_disk(im, word, m, k))
				return 0;
	return refuse_key(im, word, e);
}

static bool leave_out(struct import *im, const struct machine *m, size_t number)
{
	const struct machine_disk *d = &m->disks[number];
	const char *was = d->location[0] ? d->location : d->file[0] ? d->file : "empty";

	if (import_omits(im, m, number))
		appliance_leave_out(&im->appliance, "%s: disk%zu (%.150s), as requested", m->name, number, was);
	else if (im->backup && !d->file[0])
		appliance_leave_out(&im->appliance, "%s: disk%zu, because the backup lacks the data of %s", m->name,
				    number, d->id);
	else
		return false;
	buf_append(&im->omitted_files, d->file, strlen(d->file) + 1);
	return true;
}

static int select_disks(struct import *im, size_t machine, struct err *e)
{
	struct machine *m = &im->appliance.machines[machine];
	struct import_disk *disks = im->disks[machine];
	size_t n = 0, boot_disk = m->boot_disk;

	for (size_t i = 0; i < m->n_disks; i++) {
		const struct import_disk d = disks[i];

		disks[i] = (struct import_disk){0};
		if (i == boot_disk)
			m->boot_disk = n;
		if (!leave_out(im, m, i)) {
			m->disks[n] = m->disks[i];
			disks[n] = d;
			disks[n++].number = i;
		} else if (i == boot_disk) {
			m->names_boot_disk = false;
			m->boot_disk = m->boot_rank = 0;
		}
	}
	if (n > 0 && disks[n - 1].number >= n)
		appliance_note_change(&im->appliance,
				      "%s: the disks after one that is left out move up; names such as sdc change",
				      m->name);
	m->n_disks = n;
	return n > 0 ? 0 : err_set(e, PROTO_E_INVALID, "all disks of %s are left out", m->name);
}

int import_select_disks(struct import *im, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < im->n_omissions; i++)
		rc = check_omission(im, im->omissions[i], e);
	for (size_t i = 0; rc == 0 && i < im->appliance.n_machines; i++)
		rc = select_disks(im, i, e);
	return rc;
}

/* ---- pools ---- */

/* Returns the rest of @list, or NULL after its last item. */
static const char *next_item(const char *list, char ret[PATH_BYTES_MAX])
{
	size_t n = strcspn(list, ",");

	(void)snprintf(ret, PATH_BYTES_MAX, "%.*s", (int)n, list);
	return list[n] ? list + n + 1 : NULL;
}

/* @item is "diskN=POOL", or the "POOL" of all other disks. */
static int choose_pool(struct import *im, const char *item, struct err *e)
{
	const char *pool = strchr(item, '=') ? strchr(item, '=') + 1 : item;
	bool is_found = pool == item;

	if (!name_is_valid(pool) || (pool == item && im->firmware.pool[0]))
		return err_set(
			e, PROTO_E_INVALID,
			"--pool: invalid name '%.80s'; expected POOL, or items such as disk1=POOL (kedge pool ls)",
			pool);
	if (pool == item)
		text_fit(im->firmware.pool, NAME_BYTES_MAX, pool);
	for (size_t i = 0; i < im->appliance.n_machines; i++)
		for (size_t k = 0; k < im->appliance.machines[i].n_disks; k++) {
			struct import_disk *d = &im->disks[i][k];

			if (pool == item ? d->pool[0] : !names_disk(im, item, &im->appliance.machines[i], d->number))
				continue;
			text_fit(d->pool, sizeof d->pool, pool);
			is_found = true;
		}
	return is_found ? 0 : err_wrap(e, refuse_key(im, item, e), "--pool");
}

int import_choose_storage(struct import *im, struct err *e)
{
	const char *pools = option_value(&im->args, "--pool"), *replicas = option_value(&im->args, "--replicas");
	char item[PATH_BYTES_MAX];
	int rc = 0;

	if (replicas &&
	    (!machine_number(replicas, 1, &im->replicas) || im->replicas < 1 || im->replicas > REPLICAS_MAX))
		return err_set(e, PROTO_E_INVALID, "--replicas: expected a number from 1 to %d", REPLICAS_MAX);
	while (rc == 0 && pools) {
		pools = next_item(pools, item);
		rc = choose_pool(im, item, e);
	}
	return rc;
}

/* ---- networks ---- */

#define SOURCE_BYTES (MACHINE_TEXT_BYTES + 24)

/* A NIC, with the network that it had and the one that it gets. */
struct plug {
	char source[SOURCE_BYTES]; /* each VLAN is another */
	size_t number;
	char *network;
};

struct plugs {
	struct plug all[MACHINES_MAX * VM_CARDS_MAX];
	size_t n;
};

static void list_plugs(struct import *im, struct plugs *ret)
{
	for (size_t i = 0; i < im->appliance.n_machines; i++)
		for (size_t k = 0; k < im->appliance.machines[i].n_nics; k++) {
			const struct machine_nic *nic = &im->appliance.machines[i].nics[k];
			struct plug *p = &ret->all[ret->n++];

			*p = (struct plug){.number = k, .network = im->networks[i][k]};
			(void)snprintf(p->source, sizeof p->source, nic->vlan ? "%s.%llu" : "%s", nic->network,
				       (unsigned long long)nic->vlan);
		}
}

/* @item is "SOURCE=NAME", or the "NAME" for the NIC @number and all further ones. */
static int choose_network(struct plugs *plugs, const char *item, size_t number, bool is_by_source, struct err *e)
{
	const char *equals = strrchr(item, '='), *name = equals ? equals + 1 : item;
	size_t n = equals ? (size_t)(equals - item) : 0;
	bool is_found = !equals;

	if (!name_is_valid(name) || is_by_source != (equals != NULL) || (!equals && number == VM_CARDS_MAX))
		return err_set(e, PROTO_E_INVALID,
			       "--network: expected none, up to %d names with commas, or items such as vmbr0=lan",
			       VM_CARDS_MAX);
	for (struct plug *p = plugs->all; p < plugs->all + plugs->n; p++)
		if (equals ? strlen(p->source) == n && memcmp(p->source, item, n) == 0 : p->number >= number) {
			text_fit(p->network, NAME_BYTES_MAX, name);
			is_found = true;
		}
	return is_found ? 0 : err_set(e, PROTO_E_INVALID, "--network: no NIC was in '%.*s'", (int)(n % 128), item);
}

/* The first NIC before @p in the same network, if it comes from another one and @p is the first from its own. */
static const struct plug *merged_with(const struct plugs *plugs, const struct plug *p)
{
	const struct plug *found = NULL;

	for (const struct plug *other = plugs->all; other < p; other++) {
		if (strcmp(other->network, p->network) != 0)
			continue;
		if (strcmp(other->source, p->source) == 0)
			return NULL;
		found = found ? found : other;
	}
	return found;
}

/* A dry run is the way to see the networks, so it only announces the refusal. */
static int check_plug(struct import *im, const struct plugs *plugs, const struct plug *p, struct err *e)
{
	const struct plug *other = merged_with(plugs, p);

	if (!p->network[0])
		return err_set(e, PROTO_E_INVALID, "--network: add an item %.100s=NAME", p->source);
	if (!other)
		return 0;
	if (!im->args.network && !im->args.dry_run)
		return err_set(e, PROTO_E_INVALID,
			       "the NICs are in different networks, '%.60s' and '%.60s'; name a network for each NIC%s",
			       other->source, p->source,
			       im->is_on_node ? ", or one for all"
					      : " with --network NAME,NAME, or merge them with --network lan");
	appliance_note_change(&im->appliance, "the separate networks '%.60s' and '%.60s' both become %s%s",
			      other->source, p->source, p->network,
			      im->args.network ? "" : "; the import refuses that without --network");
	return 0;
}

int import_choose_networks(struct import *im, struct err *e)
{
	const char *list = im->args.network ? im->args.network : "lan";
	bool is_by_source = strchr(list, '=') != NULL;
	char item[PATH_BYTES_MAX];
	struct plugs plugs = {0};
	int rc = 0;

	for (size_t i = 0; strcmp(list, "none") == 0 && i < im->appliance.n_machines; i++)
		im->appliance.machines[i].n_nics = 0;
	list_plugs(im, &plugs);
	for (size_t i = 0; rc == 0 && list; i++) {
		list = next_item(list, item);
		rc = choose_network(&plugs, item, i, is_by_source, e);
	}
	for (size_t i = 0; rc == 0 && i < plugs.n; i++)
		rc = check_plug(im, &plugs, &plugs.all[i], e);
	return rc;
}
