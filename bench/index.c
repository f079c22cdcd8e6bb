/* SPDX-License-Identifier: Apache-2.0
 * Pads the index of a repository for instant_restore.py: bench_index DIRECTORY BLOBS CHUNK_BYTES < MASTER_KEY
 *
 * The entries have random IDs, and their packs are holes of the right size. No point needs them. */
#include "features/backup/repository/index_file.h"
#include "features/backup/repository/target.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILE_BLOBS 20000

static int create(const char *directory, const char *name)
{
	char path[PATH_BYTES_MAX];
	int fd;

	(void)mkdir(directory, 0755);
	CHECK(chown(directory, TARGET_USER, TARGET_USER) == 0);
	(void)snprintf(path, sizeof path, "%s/%s", directory, name);
	fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
	CHECK(fd >= 0);
	return fd;
}

static void add_pack(struct index_file *f, uint32_t blobs, uint32_t length)
{
	struct index_pack *pack = index_file_add(f);
	struct id *ids = xcalloc(blobs, sizeof *ids);
	char directory[16];
	int fd;

	random_bytes(&pack->name, sizeof pack->name);
	random_bytes(ids, blobs * sizeof *ids);
	for (uint32_t i = 0; i < blobs; i++)
		buf_append(&pack->blobs, &(struct blob){.id = ids[i], .offset = i * length, .length = length},
			   sizeof(struct blob));
	free(ids);
	(void)snprintf(directory, sizeof directory, "data/%02x", pack->name.bytes[0]);
	fd = create(directory, id_format(&pack->name).text);
	CHECK(ftruncate(fd, (off_t)pack_bytes(&pack->blobs)) == 0 && close(fd) == 0);
}

static void write_file(const struct key *key, struct index_file *f)
{
	struct buf text = {0}, sealed = {0};
	struct id name;
	int fd;

	index_file_print(f, &text);
	document_seal(key, &text, &sealed);
	name = id_of(sealed.data, sealed.len);
	fd = create("index", id_format(&name).text);
	CHECK(write(fd, sealed.data, sealed.len) == (ssize_t)sealed.len && close(fd) == 0);
	buf_free(&text);
	buf_free(&sealed);
	index_file_free(f);
}

int main(int argc, char **argv)
{
	struct index_file f = {0};
	struct key key;
	uint32_t length, per_pack;

	CHECK(argc == 4 && chdir(argv[1]) == 0 && fread(&key, sizeof key, 1, stdin) == 1);
	length = (uint32_t)strtoul(argv[3], NULL, 10) + SEAL_BYTES;
	per_pack = TARGET_PACK_BYTES / length;
	for (long long left = strtoll(argv[2], NULL, 10); left > 0;) {
		add_pack(&f, per_pack, length);
		left -= per_pack;
		if (left <= 0 || index_file_blobs(&f) >= FILE_BLOBS)
			write_file(&key, &f);
	}
	return 0;
}
