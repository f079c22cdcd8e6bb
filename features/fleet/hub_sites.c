/* SPDX-License-Identifier: Apache-2.0
 * The hub's copy of its sites. A connection lasts only as long as its key is listed. */
#include "features/fleet/hub.h"
#include "base/features.h"
#include "features/fleet/files/rollout.h"

#include <stdlib.h>
#include <string.h>

constexpr usec_t RELEASE_AGAIN_AFTER = 2 * USEC_PER_SEC;

static size_t position(const struct hub *h, const char *name)
{
	size_t low = 0, high = h->n_sites;

	while (low < high) {
		size_t middle = (low + high) / 2;

		if (strcmp(h->sites[middle]->spec.name, name) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

struct site *hub_find(const struct hub *h, const char *name)
{
	size_t i = position(h, name);

	return i < h->n_sites && strcmp(h->sites[i]->spec.name, name) == 0 ? h->sites[i] : NULL;
}

static struct site *add(struct hub *h, const char *name)
{
	size_t i = position(h, name);

	h->sites = xrealloc(h->sites, (h->n_sites + 1) * sizeof(struct site *));
	memmove(h->sites + i + 1, h->sites + i, (h->n_sites++ - i) * sizeof(struct site *));
	return h->sites[i] = xcalloc(1, sizeof(struct site));
}

static void clear(struct site *s)
{
	hub_close(s->connection);
	buf_free(&s->spec.values);
	buf_free(&s->spec.secrets);
	for (size_t i = 0; i < FLEET_ROLLOUTS_MAX; i++)
		free(s->progress[i]);
}

static void read_spec(struct site *s, const struct fleet_row *row)
{
	struct fleet_site_spec spec;
	struct unpack u;

	note_read(&fleet_site_kind, fleet_open(&u, row->spec), &spec);
	unpack_free(&u);
	memcpy(s->spec.name, row->name, sizeof s->spec.name);
	memcpy(s->spec.window, spec.window, sizeof spec.window);
	memcpy(s->spec.labels, spec.labels, sizeof spec.labels);
	s->spec.n_labels = spec.n_labels;
	s->spec.ring = spec.ring;
	memcpy(s->spec.witness_address, spec.witness_address, sizeof spec.witness_address);
	memcpy(s->spec.witness_host, spec.witness_host, sizeof spec.witness_host);
	s->spec.max_witnesses = spec.max_witnesses;
	memcpy(s->spec.hub_addresses, spec.hub_addresses, sizeof spec.hub_addresses);
	buf_free(&s->spec.secrets);
	if (unpack_str(unpack_key(fleet_open(&u, row->secret), "secrets"), spec.secrets, sizeof spec.secrets))
		(void)fleet_read_site_secrets(spec.secrets, &s->spec.secrets, NULL);
	unpack_free(&u);
	buf_free(&s->spec.values);
	field_pack(kind_field(&fleet_site_kind, "values"), &spec, &(struct pack){.out = &s->spec.values});
}

static void take_site(struct hub *h, const struct fleet_row *row)
{
	struct site *s = hub_find(h, row->name);
	struct fleet_credential credential;

	CHECK(s || row->has_changed);
	s = s ? s : add(h, row->name);
	s->listing = h->listing;
	if (!row->has_changed)
		return;
	if (!fleet_decode(&fleet_credential_type, fleet_state_of(row->secret), &credential))
		credential = (struct fleet_credential){0};
	if (s->uid != row->uid || strcmp(credential.key, s->credential.key) != 0) {
		clear(s);
		*s = (struct site){.uid = row->uid, .listing = h->listing, .added = clock_boottime()};
		if (h->listing == 0 && credential.key[0])
			hub_load_report(s, row->status);
	}
	s->credential = credential;
	s->revision = row->revision;
	read_spec(s, row);
}

static void end_listing(struct hub *h)
{
	size_t n = 0;

	for (size_t i = 0; i < h->n_sites; i++) {
		if (h->sites[i]->listing == h->listing) {
			h->sites[n++] = h->sites[i];
		} else {
			clear(h->sites[i]);
			free(h->sites[i]);
		}
	}
	h->n_sites = n;
	for (size_t i = 0; i < FLEET_ROLLOUTS_MAX; i++)
		if (h->rollouts[i].listing != h->listing)
			h->rollouts[i].uid = 0;
	hub_drop_unlisted_revocations(h);
	h->listing++;
	for (size_t i = 0; i < HUB_HANDSHAKES_MAX; i++)
		if (h->handshakes[i] && h->handshakes[i]->has_enrolled)
			hub_serve(h->handshakes[i]); /* closes it if its token is now used */
}

void hub_take_row(struct hub *h, const struct fleet_row *row)
{
	h->is_listing = row->kind[0] != '\0';
	h->listed = h->is_listing ? h->listed : row->revision;
	if (!h->is_listing) {
		h->level = row->level;
		memcpy(h->addresses, row->addresses, sizeof h->addresses);
	}
	if (!h->is_listing)
		end_listing(h);
	else if (strcmp(row->kind, FLEET_SITE_KIND) == 0)
		take_site(h, row);
	else if (strcmp(row->kind, fleet_revocation_kind) == 0)
		hub_take_revocation(h, row);
	else
		hub_take_rollout(h, row);
}

static void release(struct hub *h, struct site *s, usec_t now)
{
	struct fleet_credential credential = s->credential;
	struct fleet_save save = {.revision = s->revision};
	struct buf state = {0};

	s->next_release = now + RELEASE_AGAIN_AFTER;
	credential.is_replaced = false;
	message_encode(&fleet_credential_type, &credential, &state);
	memcpy(save.name, s->spec.name, sizeof save.name);
	save.value = fleet_view(&state);
	web_pipe_put(&h->kedged, &fleet_save_type, &save);
	buf_free(&state);
}

/* This may close the connection. */
static void send_addresses(const struct hub *h, struct site *s)
{
	uint32_t sum = crc32c(fleet_addresses_sum(h->addresses), s->spec.hub_addresses, strlen(s->spec.hub_addresses));
	struct fleet_addresses message;

	if (s->report.level < FEATURE_FLEET_RUNS || s->connection->addresses == sum)
		return;
	s->connection->addresses = sum;
	memcpy(message.given, s->spec.hub_addresses, sizeof message.given);
	memcpy(message.nodes, h->addresses, sizeof message.nodes);
	hub_send(s->connection, &fleet_addresses_type, &message);
}

void hub_step_sites(struct hub *h, usec_t now)
{
	for (size_t i = 0; i < h->n_sites; i++) {
		struct site *s = h->sites[i];

		if (!site_is_online(s))
			continue;
		if (s->credential.is_replaced && s->report.has_backups && s->report.has_data &&
		    !s->report.is_rebuilding && now >= s->next_release)
			release(h, s, now);
		send_addresses(h, s);
	}
}
