/* SPDX-License-Identifier: Apache-2.0
 * Reads the responses of a guest agent and the end of a console, and packs the result. */
#include "features/guest_metrics/sample.h"

#include "base/codec.h"
#include "proto/result.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define GIB    (1ULL << 30)
#define ESCAPE '\033'

static const char *const fullness_names[] = {"fine", "low", "full"};

/* ---- text ---- */

/* Whole characters that fit. Control characters and invalid bytes become question marks. */
static void copy_printable(const char *text, size_t n, char *ret, size_t size)
{
	size_t length = 0;

	for (size_t at = 0, bytes; at < n; at += bytes ? bytes : 1) {
		bytes = text_character(text + at, n - at);
		if (length + (bytes ? bytes : 1) >= size)
			break;
		if (bytes == 0 || (unsigned char)text[at] < ' ' || text[at] == '\177') {
			ret[length++] = '?';
		} else {
			memcpy(ret + length, text + at, bytes);
			length += bytes;
		}
	}
	ret[length] = '\0';
	text_mask_c1(ret, length, NULL);
}

static void copy_string(const json_t *of, const char *key, char *ret, size_t size)
{
	const json_t *value = json_object_get(of, key);

	copy_printable(json_string_value(value), json_string_length(value), ret, size);
}

static uint64_t number_in(const json_t *of, const char *key)
{
	json_int_t value = json_integer_value(json_object_get(of, key));

	return value > 0 ? (uint64_t)value : 0;
}

/* The caller releases it. */
static json_t *result_of(const char *response)
{
	json_t *all = response ? json_loads(response, 0, NULL) : NULL;
	json_t *result = json_incref(json_object_get(all, "return"));

	json_decref(all);
	return result;
}

void sample_read_os(const char *response, struct guest_sample *s)
{
	json_t *os = result_of(response);

	copy_string(os, "pretty-name", s->os, sizeof s->os);
	copy_string(os, "kernel-release", s->kernel, sizeof s->kernel);
	if (os && !s->os[0])
		text_fit(s->os, sizeof s->os, "unknown");
	json_decref(os);
}

/* ---- file systems ---- */

static double share_used(const struct file_system *fs)
{
	return (double)fs->used_bytes / (double)fs->total_bytes;
}

/* A large file system has much free space at 90%. One that was low must clearly recover. */
static enum fullness judge(const struct file_system *fs, const struct file_system *before)
{
	bool was_low = before && before->fullness != FULLNESS_FINE;
	uint64_t free_bytes = fs->total_bytes - fs->used_bytes;

	if (share_used(fs) >= 0.98 && free_bytes < GIB)
		return FULLNESS_FULL;
	return share_used(fs) >= (was_low ? 0.87 : 0.9) && free_bytes < (was_low ? 25 : 20) * GIB ? FULLNESS_LOW
												  : FULLNESS_FINE;
}

/* These are always full. */
static bool is_read_only(const char *type)
{
	static const char *const types[] = {"squashfs", "iso9660", "udf", "erofs", "cramfs", "romfs", "cdfs"};

	for (size_t i = 0; i < ARRAY_LEN(types); i++)
		if (strcasecmp(types[i], type) == 0)
			return true;
	return false;
}

const struct file_system *sample_file_system(const struct guest_sample *s, const char *mount)
{
	for (size_t i = 0; s && i < s->n_file_systems; i++)
		if (strcmp(s->file_systems[i].mount, mount) == 0)
			return &s->file_systems[i];
	return NULL;
}

static void keep(struct guest_sample *s, const struct file_system *fs)
{
	struct file_system *emptiest = s->file_systems;

	if (s->n_file_systems < SAMPLE_FILE_SYSTEMS_MAX) {
		s->file_systems[s->n_file_systems++] = *fs;
		return;
	}
	for (size_t i = 1; i < s->n_file_systems; i++)
		if (share_used(&s->file_systems[i]) < share_used(emptiest))
			emptiest = &s->file_systems[i];
	if (share_used(fs) > share_used(emptiest))
		*emptiest = *fs;
}

void sample_read_file_systems(const char *response, const struct guest_sample *previous, struct guest_sample *s)
{
	json_t *all = result_of(response);

	s->n_file_systems = 0;
	for (size_t i = 0; i < json_array_size(all); i++) {
		const json_t *entry = json_array_get(all, i);
		struct file_system fs = {.used_bytes = number_in(entry, "used-bytes"),
					 .total_bytes = number_in(entry, "total-bytes")};

		copy_string(entry, "mountpoint", fs.mount, sizeof fs.mount);
		copy_string(entry, "type", fs.type, sizeof fs.type);
		copy_string(json_array_get(json_object_get(entry, "disk"), 0), "serial", fs.serial, sizeof fs.serial);
		if (!fs.mount[0] || !fs.total_bytes || fs.used_bytes > fs.total_bytes || is_read_only(fs.type) ||
		    sample_file_system(s, fs.mount))
			continue;
		fs.fullness = judge(&fs, sample_file_system(previous, fs.mount));
		keep(s, &fs);
	}
	json_decref(all);
}

/* ---- memory ---- */

int64_t sample_read_handle(const char *response)
{
	json_t *handle = result_of(response);
	int64_t value = json_is_integer(handle) ? json_integer_value(handle) : -1;

	json_decref(handle);
	return value;
}

static uint64_t meminfo_bytes(const char *meminfo, const char *key)
{
	const char *at = strstr(meminfo, key);
	uint64_t kib = at ? strtoull(at + strlen(key), NULL, 10) : 0;

	return kib < (1ULL << 52) ? kib << 10 : 0;
}

void sample_read_memory(const char *response, struct guest_sample *s)
{
	json_t *result = result_of(response);
	const char *encoded = json_string_value(json_object_get(result, "buf-b64"));
	uint64_t total = number_in(result, "total-bytes"), available = number_in(result, "available-bytes");
	struct buf meminfo = {0};

	if (encoded && base64_decode(encoded, strlen(encoded), &meminfo)) {
		buf_append(&meminfo, "", 1);
		available = meminfo_bytes((const char *)meminfo.data, "MemAvailable:");
		total = available ? meminfo_bytes((const char *)meminfo.data, "MemTotal:") : 0;
	}
	s->memory_bytes = available <= total ? total : 0;
	s->memory_available_bytes = available <= total ? available : 0;
	buf_free(&meminfo);
	json_decref(result);
}

/* ---- the console ---- */

/* The length of the escape sequence at @text. */
static size_t escape_length(const char *text, size_t n)
{
	size_t at = 2;

	if (n < 2 || text[1] != '[')
		return n < 2 || text[1] == '\n' ? 1 : 2;
	while (at < n && text[at] >= ' ' && text[at] < '@')
		at++;
	return at < n && text[at] >= '@' ? at + 1 : at;
}

/* As a terminal shows it: a carriage return lets what follows replace the line. */
static void render_line(const char *text, size_t n, char ret[SAMPLE_LINE_BYTES])
{
	struct buf shown = {0};
	bool has_returned = false;

	for (size_t at = 0; at < n; at += text[at] == ESCAPE ? escape_length(text + at, n - at) : 1) {
		has_returned |= text[at] == '\r';
		if ((unsigned char)text[at] < ' ' && text[at] != '\t')
			continue;
		if (has_returned)
			shown.len = 0;
		has_returned = false;
		buf_append(&shown, text[at] == '\t' ? " " : text + at, 1);
	}
	while (shown.len > 0 && shown.data[shown.len - 1] == ' ')
		shown.len--;
	copy_printable((const char *)shown.data, shown.len, ret, SAMPLE_LINE_BYTES);
	buf_free(&shown);
}

void sample_read_console(const char *bytes, size_t n, struct guest_sample *s)
{
	char lines[SAMPLE_CONSOLE_LINES][SAMPLE_LINE_BYTES];
	size_t count = 0, length = 0;

	while (n > 0 && count < SAMPLE_CONSOLE_LINES) {
		const char *end = memrchr(bytes, '\n', n);
		size_t start = end ? (size_t)(end - bytes) + 1 : 0;

		render_line(bytes + start, n - start, lines[count]);
		count += lines[count][0] != '\0';
		n = start ? start - 1 : 0;
	}
	while (count-- > 0) {
		memcpy(s->console + length, lines[count], strlen(lines[count]));
		length += strlen(lines[count]);
		s->console[length++] = '\n';
	}
	CHECK(length < sizeof s->console);
	s->console[length] = '\0';
}

/* ---- packing ---- */

static void put_space(const void *row, struct result_out *out)
{
	result_put_text(out, fullness_names[((const struct file_system *)row)->fullness]);
}

#define S struct file_system
static const struct result_key file_system_keys[] = {
	{"mount", RESULT_STRING, FROM(mount)},
	{"type", RESULT_STRING | OR_NULL, FROM(type)},
	{"serial", RESULT_STRING | OR_NULL, FROM(serial), .help = "of its first disk"},
	{"used_bytes", RESULT_INTEGER, FROM(used_bytes)},
	{"total_bytes", RESULT_INTEGER, FROM(total_bytes)},
	{"space", RESULT_STRING, .put = put_space, .values = "fine|low|full"},
	{0},
};
#undef S
static const struct result file_system_result = {"GuestFileSystem", file_system_keys};

#define S struct guest_sample
static const struct result_key sample_keys[] = {
	{"os", RESULT_STRING | OR_NULL, FROM(os)},
	{"kernel", RESULT_STRING | OR_NULL, FROM(kernel)},
	{"memory_bytes", RESULT_INTEGER | OR_ABSENT, FROM(memory_bytes)},
	{"memory_available_bytes", RESULT_INTEGER, FROM(memory_available_bytes), WHEN(memory_bytes)},
	{"file_systems", RESULT_OBJECT | AS_LIST, EACH(file_systems, n_file_systems), .of = &file_system_result},
	{"console", RESULT_STRING | OR_NULL, FROM(console),
	 .help = "the last lines of a guest that is not responding; only for operators"},
	{0},
};
#undef S
const struct result sample_result = {"GuestSample", sample_keys};

static bool unpack_file_system(const struct msgpack_object *map, struct file_system *ret)
{
	char space[8] = "";

	*ret = (struct file_system){0};
	(void)unpack_str(unpack_key(map, "mount"), ret->mount, sizeof ret->mount);
	(void)unpack_str(unpack_key(map, "type"), ret->type, sizeof ret->type);
	(void)unpack_str(unpack_key(map, "serial"), ret->serial, sizeof ret->serial);
	(void)unpack_u64(unpack_key(map, "used_bytes"), &ret->used_bytes);
	(void)unpack_u64(unpack_key(map, "total_bytes"), &ret->total_bytes);
	(void)unpack_str(unpack_key(map, "space"), space, sizeof space);
	for (size_t i = 0; i < ARRAY_LEN(fullness_names); i++)
		if (strcmp(space, fullness_names[i]) == 0)
			ret->fullness = (enum fullness)i;
	return ret->total_bytes > 0 && ret->used_bytes <= ret->total_bytes;
}

void sample_unpack(const struct msgpack_object *map, struct guest_sample *ret)
{
	const struct msgpack_object *all = unpack_key(map, "file_systems");

	*ret = (struct guest_sample){0};
	(void)unpack_str(unpack_key(map, "os"), ret->os, sizeof ret->os);
	(void)unpack_str(unpack_key(map, "kernel"), ret->kernel, sizeof ret->kernel);
	(void)unpack_str(unpack_key(map, "console"), ret->console, sizeof ret->console);
	(void)unpack_u64(unpack_key(map, "memory_bytes"), &ret->memory_bytes);
	(void)unpack_u64(unpack_key(map, "memory_available_bytes"), &ret->memory_available_bytes);
	for (size_t i = 0; i < unpack_count(all) && ret->n_file_systems < SAMPLE_FILE_SYSTEMS_MAX; i++)
		ret->n_file_systems += unpack_file_system(unpack_at(all, i), &ret->file_systems[ret->n_file_systems]);
}
