/* SPDX-License-Identifier: Apache-2.0
 * Keeps the features' state, and combines the results of their hooks. */
#include "agent/api/feature.h"
#include "agent/job/attempt.h"
#include "agent/api/vms/system_disk.h"

#include <stdlib.h>
#include <string.h>

/* With NULL, the number of features. */
static size_t index_of(const struct feature *feature)
{
	size_t i = 0;

	for (; registered_feature[i] != feature; i++)
		CHECK(registered_feature[i] != NULL);
	return i;
}

void *feature_state(struct api *api, const struct feature *feature)
{
	size_t i = index_of(feature);

	if (!api->features)
		api->features = xcalloc(index_of(NULL), sizeof *api->features);
	if (!api->features[i])
		api->features[i] = xcalloc(1, feature->state_bytes);
	return api->features[i];
}

void features_close(struct api *api)
{
	for (size_t i = index_of(NULL); i-- > 0;)
		if (registered_feature[i]->close)
			registered_feature[i]->close(api);
}

void features_free(struct api *api)
{
	for (size_t i = index_of(NULL); api->features && i-- > 0;)
		if (api->features[i] && registered_feature[i]->free)
			registered_feature[i]->free(api);
	for (size_t i = 0; api->features && registered_feature[i]; i++)
		free(api->features[i]);
	free(api->features);
	api->features = NULL;
}

bool features_judge(struct api *api, const struct change *c, const struct kind *k)
{
	bool judges = false;

	FEATURES_WITH (objects.judges)
		judges |= (*f)->objects.judges(api, c, k);
	return judges;
}

int features_admit(struct api *api, const struct change *c, const struct kind_ops *ops, void *spec, const char *project,
		   struct err *e)
{
	int rc = 0;

	FEATURES_WITH (objects.admit)
		rc = rc ? rc : (*f)->objects.admit(api, c, ops, spec, project, e);
	return rc;
}

int features_check_change(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	FEATURES_WITH (objects.check_change)
		if ((*f)->objects.check_change(api, params, c, e) < 0)
			return e->code;
	return 0;
}

const char *features_address_user(struct api *api, const struct apply_places *places, const char *network,
				  const char *address)
{
	const char *user = NULL;

	FEATURES_WITH (objects.address_user)
		user = user ? user : (*f)->objects.address_user(api, places, network, address);
	return user;
}

enum login_admission features_admit_login(struct api *api, struct net_conn *conn, const uint8_t *request, size_t n,
					  struct principal *ret)
{
	FEATURES_WITH (logins.admit)
		return (*f)->logins.admit(api, conn, request, n, ret);
	net_conn_close(conn);
	return LOGIN_REFUSED;
}

bool features_login_has_ended(struct api *api, const struct net_identity *certificate)
{
	FEATURES_WITH (logins.has_ended)
		return (*f)->logins.has_ended(api, certificate);
	return true;
}

const char *features_need_node(struct api *api, node_id_t node, uint64_t others)
{
	const char *vm = NULL;

	FEATURES_WITH (nodes.needed_by)
		vm = vm ? vm : (*f)->nodes.needed_by(api, node, others);
	return vm;
}

struct node_lock features_lock_of(struct store *store, const struct store_node *node)
{
	struct node_lock lock = {0};

	FEATURES_WITH (core.find_lock)
		(*f)->core.find_lock(store, node, &lock);
	return lock;
}

const struct job_kind *features_job_kind(const char *name)
{
	FEATURES_WITH (jobs)
		for (const struct job_kind *const *kind = (*f)->jobs; *kind; kind++)
			if (strcmp((*kind)->name, name) == 0)
				return *kind;
	if (strcmp(system_disk_job.name, name) == 0)
		return &system_disk_job;
	return strcmp(job_image_download.name, name) == 0 ? &job_image_download : NULL;
}
