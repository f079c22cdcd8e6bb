/* SPDX-License-Identifier: Apache-2.0
 * Pads the index of a repository: bench_index DIRECTORY BLOBS CHUNK_BYTES [POINT [COUNT]] < MASTER_KEY
 *
 * The entries have random IDs, and their packs are holes of the right size. With the number POINT, it also writes a
 * point with real trees, whose disk "root" consists of these blobs. Otherwise no point needs them. With COUNT, it
 * writes that many points, five minutes apart, of a disk with real data in which each point changes one chunk. */
#include "features/backup/repository/index_file.h"
#include "features/backup/repository/target.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILE_BLOBS      20000
#define PACK_BLOBS      8192
#define APART           (300 * USEC_PER_SEC)
#define TREE_PACK_BYTES (4u << 20)

/* The state for writing a point. */
struct generator {
	struct key key;
	struct codec codec;
	struct disk disk;
	struct buf chunks;            /* struct id */
	struct buf pack[2], blobs[2]; /* the packs that are being filled: [0] with data, [1] with trees */
	struct index_file index;
};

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

static int create_pack(const struct id *name)
{
	char directory[16];

	(void)snprintf(directory, sizeof directory, "data/%02x", name->bytes[0]);
	return create(directory, id_format(name).text);
}

static void fill(int fd, const struct buf *content)
{
	CHECK(write(fd, content->data, content->len) == (ssize_t)content->len && close(fd) == 0);
}

static void add_pack(struct index_file *f, uint32_t blobs, uint32_t length, struct buf *ret_ids)
{
	struct index_pack *pack = index_file_add(f);
	struct id *ids = xcalloc(blobs, sizeof *ids);
	int fd;

	random_bytes(&pack->name, sizeof pack->name);
	random_bytes(ids, blobs * sizeof *ids);
	for (uint32_t i = 0; i < blobs; i++)
		buf_append(&pack->blobs, &(struct blob){.id = ids[i], .offset = i * length, .length = length},
			   sizeof(struct blob));
	buf_append(ret_ids, ids, blobs * sizeof *ids);
	free(ids);
	fd = create_pack(&pack->name);
	CHECK(ftruncate(fd, (off_t)pack_bytes(&pack->blobs)) == 0 && close(fd) == 0);
}

/* Seals the document @text, writes it into @directory, and frees it. */
static void write_document(const struct key *key, const char *directory, struct buf *text)
{
	struct buf sealed = {0};
	struct id name;

	document_seal(key, text, &sealed);
	name = id_of(sealed.data, sealed.len);
	fill(create(directory, id_format(&name).text), &sealed);
	buf_free(text);
	buf_free(&sealed);
}

static void write_index(struct generator *g)
{
	struct buf text = {0};

	index_file_print(&g->index, &text);
	write_document(&g->key, "index", &text);
	index_file_free(&g->index);
}

static void write_pack(struct generator *g, bool is_tree)
{
	struct index_pack *pack = index_file_add(&g->index);
	struct buf *content = &g->pack[is_tree];

	pack_header_seal(&g->key, &g->blobs[is_tree], content);
	*pack = (struct index_pack){.name = id_of(content->data, content->len), .blobs = g->blobs[is_tree]};
	fill(create_pack(&pack->name), content);
	g->blobs[is_tree] = (struct buf){0};
	buf_free(content);
	if (index_file_blobs(&g->index) >= FILE_BLOBS)
		write_index(g);
}

/* Adds the blob @json to the current pack, frees it, and returns its ID. */
static struct id add_blob(struct generator *g, bool is_tree, struct buf *json)
{
	struct blob b = {.id = id_of(json->data, json->len), .is_tree = is_tree};

	if (g->pack[is_tree].len > TREE_PACK_BYTES || COUNT(struct blob, &g->blobs[is_tree]) == PACK_BLOBS)
		write_pack(g, is_tree);
	b.offset = (uint32_t)g->pack[is_tree].len;
	blob_seal(&g->key, &g->codec, json->data, json->len, &b, &g->pack[is_tree]);
	buf_append(&g->blobs[is_tree], &b, sizeof b);
	buf_free(json);
	return b.id;
}

static struct id add_tree(struct generator *g, const struct tree_node *nodes, size_t n)
{
	struct buf tree = {0}, json = {0};

	buf_append(&tree, nodes, n * sizeof *nodes);
	tree_print(&tree, &json);
	tree_free(&tree);
	return add_blob(g, true, &json);
}

/* Adds the disk's tree at @level that starts at the chunk @first, and all trees below it. */
static struct id add_chunks(struct generator *g, int level, uint64_t first)
{
	uint64_t left = disk_chunks(&g->disk) - first, step = 1ULL << 8 * level;
	struct tree_node nodes[DISK_FANOUT] = {{.name = "data"}};
	uint8_t last = (uint8_t)(left > step * DISK_FANOUT ? DISK_FANOUT - 1 : (left - 1) / step);

	if (level == 0) {
		nodes->bytes = (last + 1ULL) * g->disk.chunk_bytes;
		buf_append(&nodes->content, ITEMS(struct id, &g->chunks) + first, (last + 1U) * sizeof(struct id));
		return add_tree(g, nodes, 1);
	}
	for (unsigned i = 0; i <= last; i++) {
		nodes[i] =
			(struct tree_node){.is_directory = true, .subtree = add_chunks(g, level - 1, first + i * step)};
		(void)snprintf(nodes[i].name, sizeof nodes[i].name, "%02x", i);
	}
	return add_tree(g, nodes, last + 1U);
}

/* Adds a chunk that begins with the text of @number, and is zeroes otherwise. */
static struct id add_chunk(struct generator *g, uint64_t number)
{
	struct buf chunk = {.data = xcalloc(1, g->disk.chunk_bytes), .len = g->disk.chunk_bytes};

	(void)snprintf((char *)chunk.data, chunk.len, "%llu", (unsigned long long)number);
	return add_blob(g, false, &chunk);
}

/* Writes @count points from the number @first. With @changes, each one has a new chunk. */
static void write_points(struct generator *g, uint64_t first, uint64_t count, bool changes)
{
	const usec_t now = clock_wall();
	struct buf json = {0};
	struct id manifest, files = add_tree(g, &(struct tree_node){0}, 0);
	size_t manifest_bytes;

	manifest_print(&(struct manifest){.disks = {g->disk}, .n_disks = 1}, &json);
	manifest_bytes = json.len;
	manifest = add_blob(g, false, &json);
	for (uint64_t i = 0; i < count; i++) {
		struct tree_node disk = {.name = "root", .is_directory = true};
		struct tree_node root[] = {{.name = "disks", .is_directory = true},
					   {.name = "files", .is_directory = true, .subtree = files},
					   {.name = "point.json", .bytes = manifest_bytes}};
		struct point p = {.info = {.number = first + i,
					   .time = now - (count - 1 - i) * APART,
					   .vm = "web",
					   .bytes = g->disk.bytes,
					   .keep.last = changes}};

		if (changes)
			ITEMS(struct id, &g->chunks)
		[p.info.number % disk_chunks(&g->disk)] = add_chunk(g, p.info.number);
		buf_append(&root[2].content, &manifest, sizeof manifest);
		disk.subtree = add_chunks(g, DISK_LEVELS, 0);
		root[0].subtree = add_tree(g, &disk, 1);
		p.tree = add_tree(g, root, ARRAY_LEN(root));
		CHECK(point_print(&p, &json) == 0);
		write_document(&g->key, "snapshots", &json);
	}
	write_pack(g, false);
	write_pack(g, true);
	write_index(g);
}

/* Writes @count points of a disk whose chunks are all the same at first. */
static void write_history(struct generator *g, uint64_t first, uint64_t count)
{
	const struct id initial = add_chunk(g, 0);

	for (uint64_t i = 0; i < disk_chunks(&g->disk); i++)
		buf_append(&g->chunks, &initial, sizeof initial);
	write_points(g, first, count, true);
}

int main(int argc, char **argv)
{
	static struct generator g = {.disk.name = "root"};
	uint32_t length, per_pack;

	CHECK(argc >= 4 && argc <= 6 && chdir(argv[1]) == 0 && fread(&g.key, sizeof g.key, 1, stdin) == 1);
	g.disk.chunk_bytes = (uint32_t)strtoul(argv[3], NULL, 10);
	g.disk.bytes = g.disk.data_bytes = strtoull(argv[2], NULL, 10) * g.disk.chunk_bytes;
	if (argc == 6) {
		write_history(&g, strtoull(argv[4], NULL, 10), strtoull(argv[5], NULL, 10));
		return 0;
	}
	length = g.disk.chunk_bytes + SEAL_BYTES;
	per_pack = TARGET_PACK_BYTES / length;
	for (uint64_t left = disk_chunks(&g.disk); left > 0;) {
		uint32_t blobs = left < per_pack ? (uint32_t)left : per_pack;

		add_pack(&g.index, blobs, length, &g.chunks);
		left -= blobs;
		if (left == 0 || index_file_blobs(&g.index) >= FILE_BLOBS)
			write_index(&g);
	}
	if (argc == 5)
		write_points(&g, strtoull(argv[4], NULL, 10), 1, false);
	return 0;
}
