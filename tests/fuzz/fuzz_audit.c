/* SPDX-License-Identifier: Apache-2.0
 * The files of the audit trail. Whatever one contains, the chain continues after it, a copy accepts only valid entries,
 * and the same bytes as a user's text stay within one field. */
#include "features/audit/files.h"
#include "tests/fuzz/fuzz.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static char dir[] = "/dev/shm/kedge-fuzz-audit-XXXXXX";

static void remove_files(void)
{
	struct segments all;

	CHECK(segments_list(dir, NULL, &all, NULL) == 0);
	for (size_t i = 0; i < all.n; i++)
		segment_remove(dir, &all.v[i]);
	free(all.v);
}

static void remove_dir(void)
{
	remove_files();
	(void)rmdir(dir);
}

void fuzz_begin(void)
{
	CHECK(mkdtemp(dir) && atexit(remove_dir) == 0);
}

static void draft(const char *user, struct buf *ret)
{
	struct buf description = {0};

	entry_describe(&(struct audit_event){{[AUDIT_USER] = user, [AUDIT_ACTION] = "fuzz"}}, &description);
	entry_draft(0, "n1", &description, 0, ret);
	buf_free(&description);
}

bool fuzz_seed(unsigned i, struct buf *ret)
{
	struct entry_link head = {0};
	struct buf text = {0};

	draft("anna", &text);
	for (unsigned n = 0; n <= i && i < 3; n++)
		entry_seal((struct message_bin){text.data, text.len - 1}, &head, ret);
	buf_free(&text);
	return i < 3;
}

static void append_as_text(const uint8_t *p, size_t n)
{
	struct writer w = {.end.number = 1};
	struct buf user = {0}, text = {0};
	struct entry e;

	buf_append(&user, p, n);
	buf_append(&user, "", 1);
	draft((const char *)user.data, &text);
	CHECK(writer_append(dir, &w, &text, NULL) == 0 && segment_read(dir, &w.end, &text, NULL) == 0);
	CHECK(entry_parse((struct message_bin){text.data, text.len - 1}, &e) && entry_hash_matches(&e));
	CHECK(entry_text_is(&e, AUDIT_ACTION, "fuzz"));
	buf_free(&user);
	buf_free(&text);
}

static void list(void)
{
	struct search search = {.limit = 2};
	struct buf packed = {0};
	struct entry e;

	CHECK(search_files(dir, &search, NULL) == 0 && search.n_hits > 0);
	for (size_t i = 0; i < search.n_hits; i++) {
		CHECK(entry_parse(bytes_of(&search.hits[i].line), &e));
		entry_pack(&e, &(struct pack){.out = &packed});
	}
	buf_free(&packed);
	search_free(&search);
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct segment own = {.number = 1, .order = 1}, copy = {.number = 2, .order = 1};
	struct check_result copies = {0}, chain = {0};
	int fd;

	if (n == 0 || n > SEGMENT_BATCH_BYTES)
		return 0;
	remove_files();
	fd = segment_open(dir, &own, O_WRONLY | O_CREAT, NULL);
	CHECK(fd >= 0 && write(fd, p, n) == (ssize_t)n && close(fd) == 0);
	append_as_text(p, n);
	CHECK(copy_append(dir, 1, &copy, (struct message_bin){p, n}, 0, NULL) == 0);
	check_copies(dir, 1, &copies);
	CHECK(copies.problems.len == 0);
	check_own(dir, 1, NULL, 0, &chain);
	list();
	check_result_free(&copies);
	check_result_free(&chain);
	return 0;
}
