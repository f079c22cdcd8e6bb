/* SPDX-License-Identifier: Apache-2.0
 * What a feature adds to kedge. features/NAME/cli/ defines NAME_cli[1]. Each table ends with an empty row, or is NULL.
 */
#ifndef KEDGE_CLI_FEATURE_H
#define KEDGE_CLI_FEATURE_H

#include "cli/command.h"

#define CLI_RECOVERY_KEY_BYTES 128 /* for prepare_join() */

struct cli_group {
	const struct command *commands;
	const char *before; /* help lists them before this command of the core or an earlier feature; NULL: last */
};

/* Several features may declare the same option. Its value is read with option_value() or option_flag(). */
struct cli_option {
	const char *name;
	bool has_value;
	const char *before; /* its place in the completion script, likewise */
};

/* The first word of every command and the name of every kind must be in a section. */
struct cli_section {
	const char *title;       /* from cli/output/help.c */
	const char *first_words; /* " backup restore " */
};

/* How the commands for all kinds treat one. All but @kind is optional. */
struct cli_kind {
	const struct kind *kind;
	const char *columns[5]; /* at most four keys of its status, for `ls` */
	const char *added[3];   /* further keys, after the fields, so that released columns keep their places */
	const char *deleted;    /* follows "deleted" */
	int (*complete)(const struct args *args, void *spec, struct err *e); /* before it is applied */
	bool is_awaited;   /* on a terminal, apply waits until it is ready, also without --wait */
	unsigned wait_sec; /* how long apply --wait waits; 0: as for a VM */
};

/* A method without parameters, whose result a support bundle holds. It must show no secret. */
struct cli_report {
	const char *file, *method;
};

struct cli_feature {
	const struct cli_group *groups;
	const struct cli_option *options;
	const struct cli_section *sections;
	const struct cli_kind *kinds;
	const struct cli_report *reports;
	const struct cli_containers *containers; /* cli/vms/container.h; it has one provider */

	/* Optional parts of the core's commands. Each has one provider. Errors are PROTO_E_*. */
	int (*select_site)(const struct command *c, const struct args *args, struct err *e); /* --site */
	int (*forecast)(const struct args *args, struct err *e);                             /* capacity --forecast */
	int (*import_template)(const struct args *args, struct err *e);                      /* import FILE.json */
	int (*import_stack)(const struct args *args, struct err *e);                         /* import FILE.yaml */
	/* No node could be reached. Returns the error to report. @was_refused: a TLS handshake failed. */
	int (*explain_failure)(const struct rpc_target *target, bool was_refused, struct err *e);
	/* Pack the documents of a directory as an array. Returns their number. */
	int (*read_directory)(const char *path, struct buf *ret, char ret_below[PATH_BYTES_MAX], struct err *e);
	/* The name of the repository that @path is a checkout of, or empty. */
	void (*name_checkout)(const char *path, char ret[PATH_BYTES_MAX]);
	/* Before and after the files of a node that joins an encrypted cluster are written. */
	int (*prepare_join)(const char *dir, const char *recovery_public_key, struct err *e);
	void (*confirm_join)(const struct args *args, bool is_running);
};

/* Generated from features/CMakeLists.txt; ends with NULL. */
extern const struct cli_feature *const registered_cli[];

/* These call the hook of the same name. Without a provider, those with a result fail. */
int cli_select_site(const struct command *c, const struct args *args, struct err *e);
int cli_forecast(const struct args *args, struct err *e);
int cli_import_template(const struct args *args, struct err *e);
int cli_import_stack(const struct args *args, struct err *e);
int cli_explain_failure(const struct rpc_target *target, bool was_refused, struct err *e);
int cli_read_directory(const char *path, struct buf *ret, char ret_below[PATH_BYTES_MAX], struct err *e);
void cli_name_checkout(const char *path, char ret[PATH_BYTES_MAX]);
int cli_prepare_join(const char *dir, const char *recovery_public_key, struct err *e);
void cli_confirm_join(const struct args *args, bool is_running);

/* An empty row if no feature has one for @kind. */
const struct cli_kind *cli_kind_of(const struct kind *kind);

bool cli_section_has(const char *title, const char *first_word);

/* Append the commands of the core and of the features to @ret, in the order of help. */
void cli_collect_commands(struct buf *ret);

#endif
