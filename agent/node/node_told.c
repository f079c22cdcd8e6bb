/* SPDX-License-Identifier: Apache-2.0
 * Finding what a node told of one volume, or of one VM. Whoever lists all of them asks for each, so the place of each
 * is noted when the first is asked for. */
#include "agent/node/node_internal.h"

#include <stdlib.h>
#include <string.h>

struct told {
	char of[NAME_BYTES_MAX]; /* a volume's id, or a VM's name */
	size_t at;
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

static void add(struct told_index *index, const char *of, size_t at)
{
	if (index->n == index->cap) {
		index->cap = index->cap ? 2 * index->cap : 64;
		index->v = xrealloc(index->v, index->cap * sizeof *index->v);
	}
	index->v[index->n] = (struct told){.at = at};
	memcpy(index->v[index->n++].of, of, strlen(of) + 1);
}

/* The last message about @of, which begins at *@ret. */
static bool find(const struct told_index *index, const char *of, size_t *ret)
{
	const struct told *found = index->n ? bsearch(of, index->v, index->n, sizeof *found, compare_name) : NULL;

	while (found && found + 1 < index->v + index->n && strcmp(found[1].of, of) == 0)
		found++;
	if (found)
		*ret = found->at;
	return found != NULL;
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
	size_t at = 0, used;

	for (; at < b->len && message_decode(&engine_status_type, b->data + at, b->len - at, &s, &used) == 0;
	     at += used)
		add(index, s.id, at);
	made(index);
}

static void index_waits(struct told_index *index, const struct buf *b)
{
	struct peer_wait w;
	size_t at = 0, used;

	for (; at < b->len && message_decode(&peer_wait_type, b->data + at, b->len - at, &w, &used) == 0; at += used)
		add(index, w.object, at);
	made(index);
}

static void forget(struct told_index *index)
{
	free(index->v);
	*index = (struct told_index){0};
}

void node_told_changed(struct node *n, node_id_t node)
{
	forget(&n->told[node]);
	forget(&n->told_waits[node]);
}

bool node_told_find(const struct node *n, node_id_t node, const char *id, struct engine_status *ret)
{
	const struct buf *b = node == n->config.self ? &n->volumes_told : &n->leader_nodes[node].volumes;
	struct told_index *index = &((struct node *)n)->told[node]; /* for who asks, nothing changes */
	size_t at, used;

	CHECK(node <= NODES_MAX);
	if (!index->good)
		index_volumes(index, b);
	return find(index, id, &at) && message_decode(&engine_status_type, b->data + at, b->len - at, ret, &used) == 0;
}

void node_wait(const struct node *n, node_id_t node, const char *object, char ret[REASON_BYTES_MAX])
{
	const struct buf *b = node == n->config.self ? &n->waits_told : &n->leader_nodes[node].waits;
	struct told_index *index = &((struct node *)n)->told_waits[node];
	struct peer_wait w;
	size_t at, used;

	CHECK(node <= NODES_MAX);
	ret[0] = '\0';
	if (!index->good)
		index_waits(index, b);
	if (find(index, object, &at) && message_decode(&peer_wait_type, b->data + at, b->len - at, &w, &used) == 0)
		memcpy(ret, w.text, sizeof w.text);
}
