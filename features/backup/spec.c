/* SPDX-License-Identifier: Apache-2.0
 * Encodes the parameters of backup jobs, and formats and parses the paths of repositories. */
#include "features/backup/spec.h"
#include "features/backup/subject.h"
#include "store/vms/rename.h"

#include <stdio.h>
#include <string.h>

#define UUID_LENGTH 36

#define F(kind, field) MESSAGE_FIELD(struct backup_job, kind, field)
static const struct message_field fields[] = {
	F(STR, source.key.target),
	F(STR, source.key.uuid),
	F(STR, source.cluster),
	F(STR, source.vm),
	F(STR, point),
	F(STR, name),
	F(STR, network),
	F(BOOL, freeze),
	F(BOOL, accept_loss),
	F(BOOL, is_restricted),
	F(U32, node),
	F(STR, console),
	F(U64, boot_timeout),
	F(U32, site_action),
	F(BOOL, no_start),
	F(U32, encryption),
	F(BOOL, with_access),
	F(BOOL, ignores_policies),
	F(STR, configuration),
	F(STR, configuration_target),
	F(STR, source.directory),
	F(STR, definitions),
	F(STR, disks),
	F(STR, stack),
	F(STR, drill),
	F(U32, instant),
	F(BOOL, is_crash_consistent),
	F(BOOL, awaits_peer),
	F(BOOL, gives_way),
	F(STR, disk),
};
static const struct message_type backup_job_type = {1, "backup_job", sizeof(struct backup_job), ARRAY_LEN(fields),
						    fields};

/* The fields of level 23 are left out unless one of them is set, because the previous release does not run a job that
 * has more fields than it supports. */
void backup_job_encode(const struct backup_job *job, struct buf *ret)
{
	struct message_type type = backup_job_type;

	CHECK(fields[type.n_fields - 4].offset == offsetof(struct backup_job, is_crash_consistent));
	if (!job->is_crash_consistent && !job->awaits_peer && !job->gives_way && !job->disk[0])
		type.n_fields -= 4;
	message_encode(&type, job, ret);
}

bool backup_job_load(struct store *store, const char *id, struct backup_job *ret)
{
	struct buf spec = {0};
	size_t used;
	bool is_known;

	store_job_spec(store, id, &spec);
	is_known = spec.len > 0 && message_decode_whole(&backup_job_type, spec.data, spec.len, ret, &used) == 0;
	buf_free(&spec);
	return is_known;
}

int backup_job_disk(const struct backup_job *job, size_t disk)
{
	if (!job->disks[0])
		return (int)disk;
	return disk < strlen(job->disks) && job->disks[disk] >= DISK_FIRST ? job->disks[disk] - DISK_FIRST : -1;
}

const char *backup_source_directory(const struct backup_source *source)
{
	return source->directory[0] ? source->directory : subject_bare_name(source->vm);
}

const char *backup_source_new_name(const struct backup_source *source)
{
	return source->directory[0] && strlen(source->vm) < sizeof source->vm - 1 ? subject_bare_name(source->vm) : "";
}

struct backup_source backup_source_of(struct store *store, const char *cluster, const struct store_repository *row)
{
	struct backup_source source = {.key = row->key};

	text_fit(source.cluster, sizeof source.cluster, cluster);
	memcpy(source.vm, row->vm, sizeof source.vm);
	store_repository_directory(store, &row->key, source.directory);
	return source;
}

void backup_source_rename(struct backup_source *source, const char *vm)
{
	const struct backup_source before = *source;

	if (strcmp(source->vm, vm) == 0)
		return;
	text_fit(source->directory, sizeof source->directory, backup_source_directory(&before));
	text_fit(source->vm, sizeof source->vm, vm);
}

void backup_source_adopt(struct backup_source *source, const struct backup_source *recorded)
{
	const struct backup_source parsed = *source;

	if (strcmp(backup_source_directory(source), backup_source_directory(recorded)) == 0)
		*source = *recorded;
	else
		text_fit(source->directory, sizeof source->directory, backup_source_directory(&parsed));
}

void backup_source_resolve(struct store *store, const char *cluster, struct backup_source *source)
{
	struct backup_source recorded;
	struct store_repository row;

	if (strcmp(source->cluster, cluster) != 0 || store_target_is_builtin(source->key.target) ||
	    !store_repository(store, &source->key, &row))
		return;
	recorded = backup_source_of(store, cluster, &row);
	backup_source_adopt(source, &recorded);
}

void backup_path_format(const struct backup_source *source, char ret[BACKUP_PATH_BYTES])
{
	(void)snprintf(ret, BACKUP_PATH_BYTES, "%.39s/%.63s.%.39s", source->cluster, backup_source_directory(source),
		       source->key.uuid);
}

static bool copy_name(const char *begin, const char *end, char *ret, size_t size)
{
	size_t n = (size_t)(end - begin);

	if (n >= size)
		return false;
	memcpy(ret, begin, n);
	ret[n] = '\0';
	return name_is_valid(ret);
}

bool backup_path_parse(const char *path, struct backup_source *ret)
{
	const char *slash = strchr(path, '/'), *dot = strrchr(path, '.');
	size_t n = (size_t)snprintf(ret->vm, sizeof ret->vm, "%s", dot ? subject_prefix(subject_kind(dot + 1)) : "");

	ret->directory[0] = '\0';
	return slash && dot && slash < dot && strlen(dot + 1) == UUID_LENGTH &&
	       copy_name(path, slash, ret->cluster, sizeof ret->cluster) &&
	       copy_name(slash + 1, dot, ret->vm + n, sizeof ret->vm - n) &&
	       copy_name(dot + 1, dot + 1 + UUID_LENGTH, ret->key.uuid, sizeof ret->key.uuid);
}

void backup_job_create(const char *id, const char *kind, const struct backup_job *job, struct buf *ret)
{
	bool is_copy = job->name[0] && strcmp(kind, BACKUP_JOB_RESTORE) == 0;
	struct command_job_create create = {0};
	struct buf spec = {0};

	text_fit(create.id, sizeof create.id, id);
	text_fit(create.kind, sizeof create.kind, kind);
	text_fit(create.object, sizeof create.object, is_copy ? job->name : job->source.vm);
	(void)snprintf(create.summary, sizeof create.summary, "%.63s%s%.12s%s%.63s on target %.63s", job->source.vm,
		       job->point[0] ? "@" : "", job->point, job->disk[0] ? " disk " : "", job->disk,
		       job->source.key.target);
	backup_job_encode(job, &spec);
	create.spec = (struct message_bin){spec.data, spec.len};
	message_encode(&command_job_create_type, &create, ret);
	buf_free(&spec);
}

bool backup_job_restores(const char *kind)
{
	return strcmp(kind, BACKUP_JOB_RESTORE) == 0 || strcmp(kind, BACKUP_JOB_ROLLBACK) == 0;
}

bool backup_job_has_target(const struct store_job *job, const char *target)
{
	const char *last_word = strrchr(job->summary, ' ');

	return last_word && strcmp(last_word + 1, target) == 0;
}
