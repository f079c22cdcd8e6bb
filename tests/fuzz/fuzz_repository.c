/* SPDX-License-Identifier: Apache-2.0
 * What a backup target returns: listings, and the documents of a repository as they are after decryption. */
#include "features/backup/repository/index_file.h"
#include "features/backup/repository/ledger_page.h"
#include "features/backup/repository/target.h"
#include "tests/fuzz/fuzz.h"

#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#define ID "\"0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef\""

bool fuzz_seed(unsigned i, struct buf *ret)
{
	static const char *const seeds[] = {
		"<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>"
		"<Contents><Key>p/a</Key><Size>1</Size></Contents><CommonPrefixes><Prefix>p/b/</Prefix></"
		"CommonPrefixes>"
		"</ListBucketResult>",
		"<EnumerationResults><Blobs><Blob><Name>p/a</Name><Properties><Content-Length>1</Content-Length>"
		"</Properties></Blob><BlobPrefix><Name>p/b/</Name></BlobPrefix></Blobs><NextMarker/></"
		"EnumerationResults>",
		"<ListVersionsResult><IsTruncated>false</IsTruncated><Version><Key>p/a</Key><VersionId>1</VersionId>"
		"<LastModified>2026-01-02T03:04:05.678Z</LastModified></Version></ListVersionsResult>",
		"<Error><Code>NoSuchKey</Code></Error>",
		"{\"kedge\":{\"point\":1,\"written\":2},\"packs\":[{\"id\":" ID ",\"blobs\":[{\"id\":" ID
		",\"type\":\"tree\",\"offset\":0,\"length\":40,\"uncompressed_length\":9}]}]}\n",
		"{\"nodes\":[{\"name\":\"a\",\"type\":\"dir\",\"subtree\":" ID
		"},{\"name\":\"b\",\"type\":\"file\",\"size\":1,\"content\":[" ID "]}]}",
		"{\"time\":\"2026-01-02T03:04:05.678+01:00\",\"tree\":" ID
		",\"hostname\":\"vm\",\"tags\":[\"kedge\",\"point=1\",\"name=a\",\"frozen\"]}",
		"{\"format\":1,\"disks\":[{\"name\":\"vda\",\"bytes\":4096,\"data_bytes\":0,\"chunk_bytes\":65536}]}",
	};

	if (i < ARRAY_LEN(seeds))
		buf_printf(ret, "%s", seeds[i]);
	if (i == ARRAY_LEN(seeds)) {
		struct ledger_entry branch = {.level = 1, .branch = {.level = 1, .points = 1, .prefixes = "0123"}};
		struct ledger_entry point = {.point = {.number = 2, .time = 3, .name = "a"}};

		memcpy(branch.branch.page, &ID[1], 2 * sizeof(struct id));
		memcpy(point.point.id, &ID[1], 2 * sizeof(struct id));
		ledger_entry_print(&branch, ret);
		ledger_entry_print(&point, ret);
	}
	return i <= ARRAY_LEN(seeds);
}

void fuzz_begin(void)
{
}

static void count_cb(void *ctx, const char *name, uint64_t bytes)
{
	(void)bytes;
	CHECK(strlen(name) < PATH_BYTES_MAX);
	++*(unsigned *)ctx;
}

static void parse_versions(const struct buf *input, bool is_azure, bool wants_directories)
{
	struct version_marker marker = {0};
	struct buf found = {0};
	int rc = listing_parse_versions(input, is_azure, "p/", wants_directories, &marker, &found);

	CHECK(rc == 0 || rc == -EBADMSG);
	for (size_t i = 0; i < COUNT(struct target_version, &found); i++)
		free(ITEMS(struct target_version, &found)[i].id);
	buf_free(&found);
}

static void parse_listings(const struct buf *input)
{
	struct buf next = {0};
	char code[64];

	for (int variant = 0; variant < 4; variant++) {
		unsigned found = 0;

		if (listing_parse(input, variant & 1, "p/", variant & 2, count_cb, &found, &next) < 0)
			CHECK(found == 0);
		parse_versions(input, variant & 1, variant & 2);
	}
	listing_parse_lifecycle(input, "p/", &(struct bucket_rules){0});
	listing_error_code(input, code, sizeof code);
	CHECK(text_mistake(code) == NULL);
	buf_free(&next);
}

static void parse_point(json_t *json)
{
	struct point point;

	if (point_parse(json, &point) == 0)
		CHECK(point.info.number < UINT32_MAX);
}

static void parse_index(const struct buf *input)
{
	struct buf parsed = {0}, scanned = {0};
	struct index_file f = {0};

	if (index_file_parse(input, &f)) {
		index_file_print(&f, &parsed);
		CHECK(index_file_parse(&parsed, &f));
	}
	if (index_file_scan(input, &f)) {
		index_file_print(&f, &scanned);
		CHECK(parsed.len > 0 && parsed.len == scanned.len &&
		      memcmp(parsed.data, scanned.data, parsed.len) == 0);
	}
	index_file_free(&f);
	buf_free(&parsed);
	buf_free(&scanned);
}

static void parse_ledger(const struct buf *input)
{
	struct buf entries = {};

	if (ledger_page_parse(input, LEDGER_LEVELS, &entries) == 0) {
		const struct ledger_branch all = ledger_page_describe(&entries);

		CHECK(all.level <= LEDGER_LEVELS);
		for (size_t i = 0; i < COUNT(struct ledger_entry, &entries); i++) {
			const struct ledger_entry *entry = ITEMS(struct ledger_entry, &entries) + i;

			if (entry->level)
				(void)ledger_branch_may_have(&entry->branch, "01234567");
			else
				CHECK(ledger_branch_may_have(&all, entry->point.id));
		}
	}
	buf_free(&entries);
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	static const struct key key = {{1}, {2}, {3}};
	struct buf input = {0}, sealed = {0}, tree = {0};
	struct manifest manifest;
	json_t *json;

	buf_append(&input, n ? p : (const uint8_t *)" ", n ? n : 1);
	parse_listings(&input);
	key_seal(&key, input.data, input.len, &sealed);
	json = document_open(&key, &sealed);
	parse_point(json);
	json_decref(json);
	parse_index(&input);
	parse_ledger(&input);
	if (pack_header_parse(&input, &sealed) == 0)
		CHECK(COUNT(struct blob, &sealed) <= input.len / 37);
	if (tree_parse(&input, &tree) < 0)
		CHECK(tree.len == 0);
	if (manifest_parse(&input, &manifest) == 0)
		for (const struct disk *d = manifest.disks; d < manifest.disks + manifest.n_disks; d++)
			CHECK(disk_chunks(d) <= 1ULL << 32 && disk_chunk_length(d, disk_chunks(d) - 1) > 0);
	tree_free(&tree);
	buf_free(&sealed);
	buf_free(&input);
	return 0;
}
