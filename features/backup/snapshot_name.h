/* SPDX-License-Identifier: Apache-2.0
 * Finds out whether a snapshot's name is taken, which only its repository shows. */
#ifndef KEDGE_BACKUP_SNAPSHOT_NAME_H
#define KEDGE_BACKUP_SNAPSHOT_NAME_H

struct api;
struct backup_job;
struct backups;
struct request;
struct task;

/* Looks for an existing snapshot @name. Returns 0 if there is none, 1 if an earlier attempt of this job has taken it,
 * and -EINVAL if the name is otherwise in use. */
int take_find_snapshot(struct task *t, const char *name);

/* [loop] Refuses @r if the name of the snapshot @job is taken. If the repository cannot be read, @r proceeds. */
void backups_check_snapshot_name(struct backups *b, struct request *r, const struct backup_job *job);

/* [loop] Makes that check before the dry run of backup.run. */
void method_backup_check_run(struct api *api, struct request *r);

#endif
