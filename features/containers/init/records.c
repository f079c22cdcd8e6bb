/* SPDX-License-Identifier: Apache-2.0
 * Reads the settings of the VM and of its image. */
#include "features/containers/init/init.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define BYTES_MAX (2u << 20)

const char *records_read(const char *path)
{
	char *records = calloc(1, BYTES_MAX + 2);
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	size_t length = 0;
	ssize_t n = -1;

	while (records && fd >= 0 && (n = read(fd, records + length, BYTES_MAX - length)) > 0)
		length += (size_t)n;
	if (n < 0)
		fail("read %s", path);
	(void)close(fd);
	return records;
}

const char *records_with_check(const char *image, const char *settings)
{
	bool has_command = records_find(settings, "check", NULL) != NULL;
	char *records = calloc(2, BYTES_MAX + 2), *end = records;

	if (!records)
		fail("read the health check");
	for (const char *r = image; *r; r = record_next(r))
		if (!has_command || !record_value(r, "check"))
			end = mempcpy(end, r, strlen(r) + 1);
	for (const char *r = settings; *r; r = record_next(r))
		if (strncmp(r, "check", strlen("check")) == 0)
			end = mempcpy(end, r, strlen(r) + 1);
	return records;
}

const char *records_split(const char *records, const char *key, const char **ret)
{
	const char *end = *records ? record_next(records) : records;
	char *copy;

	while (*end && !record_value(end, key))
		end = record_next(end);
	copy = calloc(1, (size_t)(end - records) + 1);
	if (!copy)
		fail("read the settings");
	*ret = memcpy(copy, records, (size_t)(end - records));
	return end;
}

/* What precedes `idle` is a stand-in for earlier releases. */
const char *records_without_idle(const char *settings)
{
	const char *r = settings;
	char *copy, *end;

	while (*r && !record_value(r, "idle"))
		r = record_next(r);
	if (!*r)
		return settings;
	end = copy = calloc(1, BYTES_MAX + 2);
	if (!copy)
		fail("read the settings");
	for (; *r; r = record_next(r))
		end = stpcpy(end, record_value(r, "held") ? record_value(r, "held") : r) + 1;
	return copy;
}

const char *record_next(const char *record)
{
	return record + strlen(record) + 1;
}

const char *record_value(const char *record, const char *key)
{
	size_t n = strlen(key);

	return strncmp(record, key, n) == 0 && record[n] == '=' ? record + n + 1 : NULL;
}

const char *records_find(const char *records, const char *key, const char *otherwise)
{
	const char *found = otherwise;

	for (const char *r = records; *r; r = record_next(r))
		if (record_value(r, key))
			found = record_value(r, key);
	return found;
}
