/* SPDX-License-Identifier: Apache-2.0
 * Opens the groups of DIR/unlock in order, each with the first provider that responds. */
#include "features/encryption/opener.h"

#include "base/backoff.h"
#include "features/encryption/slot.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define RETRY_MIN     (500 * USEC_PER_MS)
#define RETRY_MAX     (10 * USEC_PER_SEC)
#define RETRY_REFUSED (30 * USEC_PER_SEC)
#define NAP           (20 * USEC_PER_MS)
#define READ_EVERY    USEC_PER_SEC
#define ERRORS_BYTES  240 /* shared by the providers of a group */

struct asker {
	struct opener *opener;
	struct unlock_slot *slot;
	pthread_t thread;
	_Atomic bool has_key; /* then slot->key is set, and the thread is ending */
	struct err error;     /* under the opener's lock */
};

struct opener {
	const char *dir;
	struct keys_options options;
	struct buf file;
	struct unlock_reader reader;
	struct err error; /* why no group is being opened */
	usec_t next_read;
	struct unlock_group group;
	struct asker askers[ENCRYPTION_CHOICES_MAX];
	pthread_mutex_t lock;
	_Atomic bool is_cancelled;
};

/* ---- one provider ---- */

static void set_error(struct asker *a, const struct err *e)
{
	CHECK(pthread_mutex_lock(&a->opener->lock) == 0);
	a->error = *e;
	CHECK(pthread_mutex_unlock(&a->opener->lock) == 0);
}

static void *ask_cb(void *ctx)
{
	struct asker *a = ctx;

	for (usec_t retry = RETRY_MIN; !a->opener->is_cancelled; retry = backoff_next(RETRY_MIN, RETRY_MAX, retry)) {
		struct err e = {0};
		int rc = slot_ask(a->opener->dir, a->slot, &a->opener->options, a->slot->key, &e);
		usec_t next = clock_boottime() + (rc == -EINVAL ? RETRY_REFUSED : retry);

		set_error(a, &e);
		a->has_key = rc == 0;
		if (rc == 0)
			break;
		while (!a->opener->is_cancelled && clock_boottime() < next)
			(void)usleep(NAP);
	}
	return NULL;
}

/* ---- groups ---- */

static void start_group(struct opener *o)
{
	o->is_cancelled = false;
	unlock_reader_slots(&o->reader, &o->group);
	for (size_t i = 0; i < o->group.n; i++) {
		struct asker *a = &o->askers[i];

		*a = (struct asker){.opener = o, .slot = &o->group.slots[i]};
		CHECK(pthread_create(&a->thread, NULL, ask_cb, a) == 0);
	}
}

static void end_group(struct opener *o)
{
	o->is_cancelled = true;
	for (size_t i = 0; i < o->group.n; i++)
		CHECK(pthread_join(o->askers[i].thread, NULL) == 0);
	unlock_group_free(&o->group);
}

static void read_file(struct opener *o)
{
	o->next_read = clock_boottime() + READ_EVERY;
	o->error = (struct err){0};
	unlock_reader_close(&o->reader);
	buf_free(&o->file);
	if (unlock_read(o->dir, &o->file, &o->error) < 0 || unlock_reader_open(&o->reader, &o->file, &o->error) < 0)
		return;
	start_group(o);
	if (o->group.n == 0)
		(void)err_set(&o->error, -ENOKEY, "no key provider has wrapped this node's key yet");
}

static bool advance(struct opener *o)
{
	for (size_t i = 0; i < o->group.n; i++) {
		struct err e = {0};

		if (!atomic_exchange(&o->askers[i].has_key, false))
			continue;
		if (unlock_reader_advance(&o->reader, i, o->group.slots[i].key))
			return true;
		(void)err_set(&e, -EBADMSG, "the slot of key provider %s is damaged", o->group.slots[i].provider);
		set_error(&o->askers[i], &e);
	}
	return false;
}

bool opener_poll(struct opener *o, uint8_t ret[UNLOCK_KEY_BYTES])
{
	if (o->group.n == 0 && clock_boottime() >= o->next_read)
		read_file(o);
	if (!advance(o))
		return false;
	end_group(o);
	if (o->reader.group < o->reader.n_groups) {
		start_group(o);
		return false;
	}
	memcpy(ret, o->reader.key, UNLOCK_KEY_BYTES);
	o->next_read = clock_boottime() + RETRY_REFUSED; /* if the caller cannot use the key */
	return true;
}

bool opener_describe(struct opener *o, struct buf *ret)
{
	bool has_failed = o->error.code < 0;

	buf_printf(ret, "%s", o->error.text);
	CHECK(pthread_mutex_lock(&o->lock) == 0);
	for (size_t i = 0; i < o->group.n; i++) {
		const struct asker *a = &o->askers[i];
		char text[ERRORS_BYTES];

		text_fit(text, sizeof text / o->group.n, a->error.text);
		has_failed |= a->error.code < 0;
		if (a->error.code < 0)
			buf_printf(ret, "%s%s", i ? "; " : "", text);
		else
			buf_printf(ret, "%swaiting for key provider %s", i ? "; " : "", a->slot->provider);
	}
	CHECK(pthread_mutex_unlock(&o->lock) == 0);
	return has_failed;
}

const char *opener_remedy(const struct opener *o)
{
	if (o->error.code == -ENOKEY)
		return "Enter the recovery key on this node: kedge encryption unlock";
	if (o->error.code == -EPROTONOSUPPORT)
		return "Install the release that wrote the file";
	if (o->error.code < 0)
		return OPENER_FILE_REMEDY;
	return "Restore a key provider, or enter the recovery key on this node: kedge encryption unlock";
}

struct opener *opener_new(const char *dir, const struct keys_options *options)
{
	struct opener *o = xcalloc(1, sizeof *o);

	o->dir = dir;
	o->options = *options;
	o->options.cancel = &o->is_cancelled;
	CHECK(pthread_mutex_init(&o->lock, NULL) == 0);
	return o;
}

struct opener *opener_free(struct opener *o)
{
	end_group(o);
	unlock_reader_close(&o->reader);
	buf_free(&o->file);
	CHECK(pthread_mutex_destroy(&o->lock) == 0);
	free(o);
	return NULL;
}
