/* SPDX-License-Identifier: Apache-2.0
 * The registry of Kedge's nftables tables. Debian 12's libnftables needs a newline before each closing brace. */
#include "net/lan/tables.h"

#include "net/lan/holder.h"
#include "net/lan/nft.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define YIELD_US 200 /* between two tables, so that a starting VM gets the lock */

struct table {
	struct table *next;
	char family[8], name[32], locked_name[64];
	char *body;
	unsigned index; /* of a netdev table's device when it was written */
	bool is_suspect;
};

struct lan_tables {
	pthread_mutex_t lock;
	struct nft nft;
	char root[PATH_BYTES_MAX];
	char suffix[32]; /* of the locked copies; unique to the node */
	struct table *list;
	uint32_t generation; /* up to which all changes are accounted for */
	int holder;          /* the connection to it, or -1 */
	bool has_inherited;
};

static struct lan_tables own = {.lock = PTHREAD_MUTEX_INITIALIZER, .holder = -1};
static struct lan_tables *all = &own;

struct lan_tables *lan_tables(void)
{
	return all;
}

void lan_share_tables(struct lan_tables *tables)
{
	all = tables ? tables : &own;
}

/* ---- the list ---- */

/* 0 if the table's device is gone. Tables of other families have no device and never lose it. */
static unsigned device_index(const char *family, const char *name)
{
	char device[IFNAMSIZ];
	unsigned index;

	if (strcmp(family, "netdev") != 0)
		return UINT32_MAX;
	(void)snprintf(device, sizeof device, "%.*s", (int)strcspn(name, "_"), name);
	index = if_nametoindex(device);
	return index || errno == ENODEV ? index : UINT32_MAX; /* a failed lookup must not remove a firewall */
}

static struct table *new_table(const char *family, const char *name)
{
	struct table *t = xcalloc(1, sizeof *t);

	text_fit(t->family, sizeof t->family, family);
	text_fit(t->name, sizeof t->name, name);
	(void)snprintf(t->locked_name, sizeof t->locked_name, "%.31s%s", name, all->suffix);
	t->index = device_index(family, name);
	return t;
}

/* The link to the table, or the end of the list. */
static struct table **find(const char *family, const char *name)
{
	struct table **at = &all->list;

	while (*at && (strcmp((*at)->family, family) != 0 || strcmp((*at)->name, name) != 0))
		at = &(*at)->next;
	return at;
}

static void forget(struct table **at)
{
	struct table *t = *at;

	if (!t)
		return;
	*at = t->next;
	free(t->body);
	free(t);
}

/* Take over the locked copies of the previous kedged. */
static void inherit(void)
{
	int fd = holder_fetch(all->root, &all->holder);
	struct table **end = &all->list;
	const char *line;

	if (fd < 0)
		return;
	nft_use_socket(&all->nft, fd);
	for (line = nft_execute(&all->nft, "list tables\n", NULL); line && *line; line = strchr(line + 1, '\n')) {
		char family[8], name[64];
		char *suffix = sscanf(line, " table %7s %63s", family, name) == 2 ? strstr(name, all->suffix) : NULL;

		if (!suffix)
			continue;
		*suffix = '\0';
		*end = new_table(family, name);
		end = &(*end)->next;
	}
	for (struct table *t = all->list; t; t = t->next)
		t->body = nft_table_body(&all->nft, t->family, t->locked_name);
}

static void lock(void)
{
	CHECK(pthread_mutex_lock(&all->lock) == 0);
	if (all->nft.ctx && !all->has_inherited)
		inherit();
	all->has_inherited = true;
}

static void unlock(void)
{
	CHECK(pthread_mutex_unlock(&all->lock) == 0);
}

/* ---- writing ---- */

/* The table is created first, because deleting a missing table is an error. */
static void add_copy(struct buf *text, const struct table *t, const char *name, const char *flags)
{
	buf_printf(text, "table %s %s {\n%s}\ndelete table %s %s\n", t->family, name, flags, t->family, name);
	if (t->body)
		buf_printf(text, "table %s %s {\n%s%s}\n", t->family, name, flags, t->body);
}

/* A table without a body is deleted. */
static int commit(struct nft *nft, const struct table *t, bool with_locked, struct err *e)
{
	struct buf text = {0};
	bool is_done;

	add_copy(&text, t, t->name, "");
	if (with_locked)
		add_copy(&text, t, t->locked_name, "flags owner\n");
	buf_append(&text, "", 1);
	is_done = nft_execute(nft, (const char *)text.data, e) != NULL;
	buf_free(&text);
	if (!is_done)
		return err_wrap(e, -EIO, "cannot write nftables table %s", t->name);
	if (all->generation && nft_generation(nft) == all->generation + 1)
		all->generation++;
	return 0;
}

static int commit_untracked(const struct table *t, struct err *e)
{
	struct nft nft = {0};
	int rc = nft_open(&nft, e);

	if (rc == 0)
		rc = commit(&nft, t, false, e);
	nft_close(&nft);
	return rc;
}

/* A VM must be able to start even if the locked copy cannot be written. tables_reconcile() retries and reports it. */
static int commit_tracked(struct table *t, struct err *e)
{
	if (commit(&all->nft, t, true, NULL) == 0)
		return 0;
	all->generation = 0;
	return commit(&all->nft, t, false, e);
}

static int replace(const char *family, const char *name, const char *body, struct err *e)
{
	struct table *t = new_table(family, name), **at = find(family, name);
	int rc;

	t->body = body ? xstrdup(body) : NULL;
	rc = all->nft.ctx ? commit_tracked(t, e) : commit_untracked(t, e);
	if (rc == 0 || !body)
		forget(at);
	if (rc == 0 && body && all->nft.ctx) {
		t->next = *at;
		*at = t;
	} else {
		forget(&t);
	}
	return rc;
}

int tables_set(const char *family, const char *name, const char *body, struct err *e)
{
	const struct table *t;
	int rc = 0;

	lock();
	t = *find(family, name);
	if (!t || !t->body || strcmp(t->body, body) != 0 || t->index != device_index(family, name))
		rc = replace(family, name, body, e);
	unlock();
	return rc;
}

/* Deleting costs an RCU grace period, and every VM start removes tables that usually do not exist. */
static bool may_exist(const char *family, const char *name)
{
	char *body;
	bool exists;

	if (!all->nft.ctx || *find(family, name))
		return true;
	body = nft_generation(&all->nft) ? nft_table_body(&all->nft, family, name) : NULL;
	exists = body != NULL;
	free(body);
	return exists;
}

void tables_remove(const char *family, const char *name)
{
	lock();
	if (may_exist(family, name))
		(void)replace(family, name, NULL, NULL);
	unlock();
}

bool tables_has(const char *family, const char *name)
{
	bool found;

	lock();
	found = *find(family, name) != NULL;
	unlock();
	return found;
}

/* Whichever copy sees a packet first counts and drops it. */
bool tables_add_packets(const char *name, const char *counter, uint64_t *sum)
{
	const struct table *t;
	bool found = false;

	lock();
	t = *find("netdev", name);
	if (t && t->body && strstr(t->body, counter)) {
		found = nft_add_packets(&all->nft, t->name, counter, sum);
		found |= nft_add_packets(&all->nft, t->locked_name, counter, sum);
	}
	unlock();
	return found;
}

bool tables_run_on_set(const char *family, const char *name, const char *verb, const char *set, const char *elements,
		       void (*each)(void *ctx, const char *json), void *ctx)
{
	char command[256], declaration[48];
	const struct table *t;
	bool succeeded = false;

	(void)snprintf(declaration, sizeof declaration, "set %s {", set);
	lock();
	t = *find(family, name);
	for (int i = 0; i < 2 && t && t->body && strstr(t->body, declaration); i++) {
		const char *output;

		(void)snprintf(command, sizeof command, "%s %s %s %s %s\n", verb, family, i ? t->locked_name : t->name,
			       set, elements);
		output = each ? nft_execute_json(&all->nft, command) : nft_execute(&all->nft, command, NULL);
		if (output && each)
			each(ctx, output);
		succeeded |= output != NULL;
	}
	unlock();
	return succeeded;
}

uint32_t tables_generation(void)
{
	uint32_t generation;

	lock();
	generation = all->nft.ctx ? nft_generation(&all->nft) : 0;
	unlock();
	return generation;
}

int tables_run(const char *commands, char **ret_output, struct err *e)
{
	const char *output = NULL;

	lock();
	if (all->nft.ctx)
		output = nft_execute(&all->nft, commands, e);
	else
		(void)err_set(e, -EIO, "this kernel does not support nftables");
	if (output && ret_output)
		*ret_output = xstrdup(output);
	else if (output && all->generation && nft_generation(&all->nft) == all->generation + 1)
		all->generation++;
	unlock();
	return output ? 0 : -EIO;
}

/* ---- reconciling ---- */

/* The locked copy is the reference. Returns 1 if the table was restored. */
static int restore(const struct table *t, struct err *e)
{
	char *plain = nft_table_body(&all->nft, t->family, t->name);
	char *locked = nft_table_body(&all->nft, t->family, t->locked_name);
	bool is_intact = plain && locked && strcmp(plain, locked) == 0;
	int rc = 0;

	if (!is_intact && t->body && t->index == device_index(t->family, t->name)) {
		if (!plain || locked)
			rc = commit(&all->nft, t, false, e);
		if (rc == 0 && !locked)
			rc = commit(&all->nft, t, true, e);
		rc = rc < 0 ? rc : 1;
	}
	free(plain);
	free(locked);
	return rc;
}

static void mark_suspects(void)
{
	uint32_t generation = all->list ? nft_generation(&all->nft) : 0;
	bool has_changed = generation == 0 || generation != all->generation;

	all->generation = generation;
	for (struct table *t = all->list, *next; t; t = next) {
		next = t->next;
		t->is_suspect = has_changed;
		if (device_index(t->family, t->name) == 0)
			(void)replace(t->family, t->name, NULL, NULL);
	}
}

static struct table *take_suspect(void)
{
	struct table *t = all->list;

	while (t && !t->is_suspect)
		t = t->next;
	if (t)
		t->is_suspect = false;
	return t;
}

int tables_reconcile(struct err *e)
{
	int restored = 0, failure = 0;

	lock();
	mark_suspects();
	for (const struct table *t = take_suspect(); t; t = take_suspect()) {
		int rc = restore(t, e);

		restored += rc > 0;
		if (rc < 0) {
			failure = rc;
			all->generation = 0;
		}
		unlock();
		(void)usleep(YIELD_US);
		lock();
	}
	nft_drop_cache(&all->nft);
	unlock();
	return failure < 0 ? failure : restored;
}

/* Starting a program reads the disk, so the lock is not held. Once inherited, only this thread uses the holder. */
int tables_hold(struct err *e)
{
	bool is_needed;

	lock();
	is_needed = all->list != NULL;
	unlock();
	if (is_needed)
		return holder_keep(all->root, all->nft.fd, &all->holder, e);
	holder_stop(&all->holder);
	return 0;
}

/* The socket is opened on the loop, which also starts the guard and the engine: they cannot inherit it. */
bool tables_open(const char *root)
{
	bool is_open;

	lock();
	if (!all->nft.ctx && nft_open(&all->nft, NULL) == 0) {
		text_fit(all->root, sizeof all->root, root);
		(void)snprintf(all->suffix, sizeof all->suffix, "_locked_%08x", holder_id(root));
		all->has_inherited = false;
		all->generation = 0;
	}
	is_open = all->nft.ctx != NULL;
	unlock();
	return is_open;
}

void tables_close(void)
{
	lock();
	if (!all->list)
		holder_stop(&all->holder);
	if (all->holder >= 0)
		(void)close(all->holder);
	all->holder = -1;
	while (all->list)
		forget(&all->list);
	nft_close(&all->nft);
	unlock();
}

int tables_set_buf(const char *family, const char *name, struct buf *body, struct err *e)
{
	int rc;

	buf_append(body, "", 1);
	rc = tables_set(family, name, (const char *)body->data, e);
	buf_free(body);
	return rc;
}
