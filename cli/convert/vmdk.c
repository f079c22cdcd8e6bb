/* SPDX-License-Identifier: Apache-2.0
 * Parses VMDK descriptors (VMware's Virtual Disk Format 5.0). */
#include "cli/convert/vmdk.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define SECTORS_MAX (VOLUME_BYTES_MAX / SECTOR_BYTES)

bool vmdk_has_parent(const char *text)
{
	return strstr(text, "parentFileNameHint") != NULL;
}

static char *next_word(char **rest)
{
	char *word = *rest + strspn(*rest, " \t"), *end = word + strcspn(word, " \t");

	*rest = *end ? end + 1 : end;
	*end = '\0';
	return word;
}

static bool read_sectors(const char *word, uint64_t *ret)
{
	char *end;

	*ret = strtoull(word, &end, 10);
	return isdigit((unsigned char)word[0]) && *end == '\0' && *ret <= SECTORS_MAX;
}

static int read_type(const char *word, enum vmdk_extent_type *ret, struct err *e)
{
	if (strcmp(word, "FLAT") == 0 || strcmp(word, "VMFS") == 0)
		*ret = EXTENT_FLAT;
	else if (strcmp(word, "SPARSE") == 0)
		*ret = EXTENT_SPARSE;
	else if (strcmp(word, "ZERO") == 0)
		*ret = EXTENT_ZERO;
	else if (strcmp(word, "VMFSSPARSE") == 0 || strcmp(word, "SESPARSE") == 0)
		return err_set(e, PROTO_E_INVALID, VMDK_SNAPSHOT);
	else
		return err_set(e, PROTO_E_INVALID,
			       "unsupported VMDK extent type '%.20s'; clone the disk to a regular VMDK in VMware",
			       word);
	return 0;
}

/* SECTORS TYPE ["FILE" [START]] */
static int read_extent(char *rest, struct vmdk_extent *ret, struct err *e)
{
	char *open, *close, *start;
	int rc;

	if (!read_sectors(next_word(&rest), &ret->sectors) || ret->sectors == 0)
		return err_set(e, PROTO_E_INVALID, "invalid extent size in the VMDK descriptor");
	rc = read_type(next_word(&rest), &ret->type, e);
	if (rc < 0 || ret->type == EXTENT_ZERO)
		return rc;
	open = strchr(rest, '"');
	close = open ? strchr(open + 1, '"') : NULL;
	if (!close)
		return err_set(e, PROTO_E_INVALID, "an extent in the VMDK descriptor has no file name");
	*close = '\0';
	ret->file = open + 1;
	rest = close + 1;
	start = next_word(&rest);
	if (start[0] && !read_sectors(start, &ret->start))
		return err_set(e, PROTO_E_INVALID, "invalid extent offset in the VMDK descriptor");
	rc = package_check_name(ret->file, e);
	return rc < 0 ? err_wrap(e, rc, "%.100s", ret->file) : 0;
}

int vmdk_parse(char *text, struct vmdk *ret, struct err *e)
{
	if (vmdk_has_parent(text))
		return err_set(e, PROTO_E_INVALID, VMDK_SNAPSHOT);
	if (strstr(text, "encryption.keySafe"))
		return err_set(e, PROTO_E_INVALID, "the VMDK is encrypted; decrypt the VM in VMware first");
	while (text) {
		char *line = strsep(&text, "\r\n"), *access = next_word(&line);
		int rc;

		if (strcmp(access, "RW") != 0 && strcmp(access, "RDONLY") != 0 && strcmp(access, "NOACCESS") != 0)
			continue;
		if (ret->n_extents == VMDK_EXTENTS_MAX)
			return err_set(e, PROTO_E_INVALID, "the VMDK has more than %d extents", VMDK_EXTENTS_MAX);
		rc = read_extent(line, &ret->extents[ret->n_extents], e);
		if (rc < 0)
			return rc;
		ret->sectors += ret->extents[ret->n_extents++].sectors;
	}
	if (ret->sectors == 0 || ret->sectors > SECTORS_MAX)
		return err_set(e, PROTO_E_INVALID, "the VMDK descriptor has no extents, or exceeds 64 TiB");
	return 0;
}
