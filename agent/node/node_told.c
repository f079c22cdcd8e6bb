/* SPDX-License-Identifier: Apache-2.0
 * Finding what a node told of one volume, or of one VM. Whoever lists all of them asks for each, so the place of each
 * is noted when the first is asked for. */
#include "agent/node/node_internal.h"
#include "agent/node/pools.h"

#include <stdlib.h>
#include <string.h>

#define UNUSED_FILES "+"

struct told {
	char of[NAME_BYTES_MAX]; /* a volume's id, a VM's name, the number of a pool, POOL_DEFAULT or UNUSED_FILES */
	size_t at;
	bool has_text;            /* of a VM: most have none, so alerts and lists need not decode their reports */
	uint64_t incarnation;     /* of a volume: each plan asks for it */
	struct engine_pool *pool; /* owned */
};

_Static_assert((int)VOLUME_NAME_ID <= (int)NAME_BYTES_MAX, "an id has room");

static int compare_two(const void *a, const void *b)
{
	const struct told *x = a, *y = b;
	int order = strcmp(x->of, y->of);

	return order ? order : (x->at > y->at) - (x->at < y->at);
}

static int compare_name(const void *name, const void *told)
{
	return strcmp(name, ((const struct told *)told)->of);
}

static void add(struct told_index *index, const char *of, size_t at, uint64_t incarnation)
{
	if (index->n == index->cap) {
		index->cap = index->cap ? 2 * index->cap : 64;
		index->v = xrealloc(index->v, index->cap * sizeof *index->v);
	}
	index->v[index->n] = (struct told){.at = at, .incarnation = incarnation};
	memcpy(index->v[index->n++].of, of, strlen(of) + 1);
}

/* The last message about @of, or NULL. */
static const struct told *find(const struct told_index *index, const char *of)
{
	const struct told *found = index->n ? bsearch(of, index->v, index->n, sizeof *found, compare_name) : NULL;

	while (found && found + 1 < index->v + index->n && strcmp(found[1].of, of) == 0)
		found++;
	return found;
}

static void made(struct told_index *index)
{
	if (index->n > 0)
		qsort(index->v, index->n, sizeof *index->v, compare_two);
	index->good = true;
}

static void index_volumes(struct told_index *index, const struct buf *b)
{
	struct engine_status s;
	struct engine_pool pool;
	size_t at = 0, used;

	for (; at < b->len && message_decode(&engine_status_type, b->data + at, b->len - at, &s, &used) == 0;
	     at += used)
		add(index, s.id, at, s.incarnation);
	for (size_t i = 0; i <= POOLS_MAX && at < b->len &&
			   message_decode(&engine_pool_type, b->data + at, b->len - at, &pool, &used) == 0;
	     i++, at += used) {
		add(index, pool.name[0] ? (char[]){(char)('0' + i), '\0'} : POOL_DEFAULT, at, 0);
		index->v[index->n - 1].pool = memcpy(xcalloc(1, sizeof pool), &pool, sizeof pool);
	}
	if (at < b->len)
		add(index, UNUSED_FILES, at, 0);
	made(index);
}

static void index_waits(struct told_index *index, const struct buf *b)
{
	struct peer_wait w;
	size_t at = 0, used;

	for (; at < b->len && message_decode(&peer_wait_type, b->data + at, b->len - at, &w, &used) == 0; at += used) {
		add(index, w.object, at, 0);
		index->v[index->n - 1].has_text = w.text[0] != '\0';
	}
	made(index);
}

static void forget(struct told_index *index)
{
	for (size_t i = 0; i < index->n; i++)
		free(index->v[i].pool);
	free(index->v);
	*index = (struct told_index){0};
}

void node_told_changed(struct node *n, node_id_t node)
{
	forget(&n->told[node]);
	forget(&n->told_waits[node]);
}

static const struct buf *volumes_of(const struct node *n, node_id_t node)
{
	return node == n->config.self ? &n->volumes_told : &n->leader_nodes[node].volumes;
}

static const struct told *find_volume(const struct node *n, node_id_t node, const char *id)
{
	struct told_index *index = &((struct node *)n)->told[node]; /* for who asks, nothing changes */

	CHECK(node <= NODES_MAX);
	if (!index->good)
		index_volumes(index, volumes_of(n, node));
	return find(index, id);
}

bool node_told_find(const struct node *n, node_id_t node, const char *id, struct engine_status *ret)
{
	const struct told *t = find_volume(n, node, id);
	const struct buf *b = volumes_of(n, node);

	return t && message_decode(&engine_status_type, b->data + t->at, b->len - t->at, ret, NULL) == 0;
}

const struct engine_pool *node_told_pool(const struct node *n, node_id_t node, size_t i)
{
	const struct told *t = i < POOLS_MAX ? find_volume(n, node, (char[]){(char)('0' + i), '\0'}) : NULL;

	return t ? t->pool : NULL;
}

bool node_told_unused(const struct node *n, node_id_t node, size_t *cursor, struct unused_files *ret)
{
	const struct told *t = find_volume(n, node, UNUSED_FILES);
	const struct buf *b = volumes_of(n, node);
	size_t at = t ? t->at + *cursor : b->len, used;

	if (at >= b->len || message_decode(&unused_files_type, b->data + at, b->len - at, ret, &used) < 0)
		return false;
	*cursor += used;
	return true;
}

bool node_default_is_unmounted(const struct node *n, node_id_t node)
{
	return find_volume(n, node, POOL_DEFAULT) != NULL;
}

uint64_t node_told_incarnation(const struct node *n, node_id_t node, const char *id)
{
	const struct told *t = find_volume(n, node, id);

	return t ? t->incarnation : 0;
}

static const struct buf *waits_of(const struct node *n, node_id_t node)
{
	return node == n->config.self ? &n->waits_told : &n->leader_nodes[node].waits;
}

static const struct told *find_wait(const struct node *n, node_id_t node, const char *object)
{
	struct told_index *index = &((struct node *)n)->told_waits[node];

	CHECK(node <= NODES_MAX);
	if (!index->good)
		index_waits(index, waits_of(n, node));
	return find(index, object);
}

struct peer_wait node_report_of(const struct node *n, node_id_t node, const char *object)
{
	const struct told *t = find_wait(n, node, object);
	const struct buf *b = waits_of(n, node);
	struct peer_wait w;

	if (t && message_decode(&peer_wait_type, b->data + t->at, b->len - t->at, &w, NULL) == 0)
		return w;
	return (struct peer_wait){0};
}

void node_wait(const struct node *n, node_id_t node, const char *object, char ret[REASON_BYTES_MAX])
{
	const struct told *t = find_wait(n, node, object);
	struct peer_wait w;

	memset(ret, 0, REASON_BYTES_MAX);
	if (!t || !t->has_text)
		return;
	w = node_report_of(n, node, object);
	memcpy(ret, w.text, sizeof w.text);
}
