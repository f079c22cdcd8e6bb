/* SPDX-License-Identifier: Apache-2.0
 * What the commands share: the options that every command knows, and how it asks and shows. */
#ifndef KEDGE_CLI_COMMAND_H
#define KEDGE_CLI_COMMAND_H

#include "cli/arguments/deadline.h"
#include "cli/client/rpc.h"

#define ARGS_MAX      512 /* a command for a guest may be long */
#define MAY_LACK_LAST 0x100
#define MAY_LACK_REST 0x200  /* one is needed */
#define FOR_EACH      0x400  /* the first word may be several names, or --label; see command_run_all() */
#define WAITS_LAST    0x800  /* with FOR_EACH: --wait begins when all VMs have got the request */
#define ERASES        0x1000 /* on a terminal, its last word must be typed again */
#define ASKS_FIRST    0x2000 /* with FOR_EACH: it runs with --no-wait for all VMs, and then again for each */
#define PREVIEWS      0x4000 /* --dry-run is that of cli/objects/dry_run.h */
#define WORDS_MASK    0xff
#define LABELS_ASKED  16

/* As monitoring plugins answer: one line that counts, the rest below it, and the state as the exit code. */
enum { CHECK_OK, CHECK_WARNING, CHECK_CRITICAL, CHECK_UNKNOWN };

/* The values of an option that may be given several times. */
struct repeated {
	const char *v[32];
	size_t n;
};

/* The command line, taken apart. */
struct args {
	const char *words[ARGS_MAX]; /* after the command's own words */
	size_t n_words;
	bool json, stale, check, wait, dry_run, hard, follow, primary_wins, yes, force, accept_data_loss, detach;
	const char *dir, *context, *name, *listen, *zone, *cluster, *file, *expires, *role, *timeout, *limit, *node,
		*copies, *image, *disk, *memory, *vcpus, *network, *ssh_key, *sha256, *download, *user;
	const char *project; /* sent with every request */
	const char *site;    /* the hub relays every request to it */
	bool freeze;
	bool encrypt, decrypt;
	const char *output; /* the file or directory to write; @file is one to read */
	const char *to, *deadline, *replace, *skip_entry;
	bool no_wait, cancel;
	bool insists_on_waiting; /* --wait, even if that is the default */
	bool all, keep_on, power_failure;
	const char *address; /* of a witness */
	bool windows;
	bool forecast;
	const char *size;
	const char *cdroms[VM_CDROMS_MAX];
	size_t n_cdroms; /* as given; may exceed VM_CDROMS_MAX */
	const char *entrypoint;
	struct repeated env, secrets, volumes;
	bool pull; /* resolve the tag of a container, or of @image instead, again */
	const char *configuration, *fingerprint;
	struct repeated option_names, option_values; /* of features: see option_value() */
	char **argv;                                 /* as given to main() */
	bool is_quiet;                               /* apply_text() neither prints nor waits */
	bool previews;                               /* --dry-run, for a command with PREVIEWS */
	bool must_be_new;                            /* apply_text() refuses to change an existing resource */
	const struct arg *apply_params;              /* apply_text() adds them to its request */
	struct buf *apply_result;                    /* it gets the result, and the caller reports the health */
	const char *labels[LABELS_ASKED];
	size_t n_labels;
	const struct kind *kind;   /* named by the first word of the command, or NULL */
	uint64_t revision;         /* apply_text() requires this revision of its first document; 0: any */
	const uint64_t *revisions; /* or these of all documents; 0: it must be new */
	bool merge;
};

struct command {
	const char *words;   /* "vm start" */
	const char *usage;   /* what follows the words */
	const char *summary; /* one line */
	const char *help;    /* more, with an example; may be "" */
	const char *options; /* those that it knows besides the common ones, "--x --y" */
	size_t n_words;      /* how many words must follow; with MAY_LACK_LAST, the last one may be left out */
	/* 0, a PROTO_E_* with the text in @e, or a positive exit code of the command's own. */
	int (*run)(const struct args *args, struct err *e);
};

/* Ends with an empty row. Help, the manual page, docs/reference/cli.md and shell completion are generated from this
 * table and those of the features. */
extern const struct command core_commands[];

/* kinds.c: the fixed commands and those generated for each kind. Call commands_init() first. */
extern const struct command *commands;
extern size_t n_commands;
void commands_init(void);
/* Read every page of a list of @kind into {@key: [...]}, filtered by --label. */
int ask_all_pages(const struct args *args, const char *method, const char *kind, const char *key,
		  struct rpc_answer *ret, struct err *e);

/* options.c: the name of option number @i of all commands; NULL: there are no more. */
const char *option_at(size_t i, bool *ret_has_value);
bool option_is_accepted(const struct command *c, size_t option);
/* The value of an option that a feature declares, or NULL; and whether it was given. */
const char *option_value(const struct args *args, const char *name);
bool option_flag(const struct args *args, const char *name);
/* False: there are too many options. */
bool option_set(struct args *args, const char *name, const char *value);

/* help.c: help for all commands, for one, and for a group such as "vm". */
extern const char help_options[]; /* those of every command */
extern const char help_conventions[];
/* Commands are listed in sections. The title is NULL past the last one. */
const char *help_section_title(size_t section);
size_t help_section_of(const struct command *c);
void help_exit_codes(struct buf *ret);
void help_print(void); /* on one screen */
void help_print_all(void);
void help_print_command(const struct command *c);
bool help_is_group(const char *word);
void help_print_group(const char *group);

/* markdown.c: print the command reference. */
void markdown_print(void);

/* context.c: the folder of the node that the options name. Without any it is the machine's own, where its package has
 * it. */
#define NODE_DIR "/var/lib/kedge"
const char *context_dir(const struct args *args);
/* Whom the options name. */
int context_find(const struct args *args, struct rpc_target *t, struct err *e);
/* The name or file of the selected context; NULL: the local node. @saved may hold the result. */
const char *context_selected(const struct args *args, char saved[NAME_BYTES_MAX]);
bool context_is_remote(const struct args *args);
/* Parse the context file @path. */
int context_read(const char *path, struct rpc_target *t, struct err *e);

/* context_store.c: the file of a named context, or PROTO_E_NOT_FOUND; and the name of the default context. */
#define CONTEXT_LOCAL "local"
int context_store_find(const char *name, char ret[PATH_BYTES_MAX], struct err *e);
void context_store_default(char ret[NAME_BYTES_MAX]);
[[nodiscard]] int context_store_save(const char *name, const struct buf *text, struct err *e);
[[nodiscard]] int context_store_select(const char *name, struct err *e);

/* edit.c: append a resource's YAML to @ret; apply YAML whose paths are relative to the current directory. */
int edit_fetch(struct args *args, const char *kind, const char *name, struct buf *ret, struct err *e);
int edit_apply(const struct args *args, const char *label, const struct buf *text, struct err *e);

/* force.c: true with --yes, or if the user types @word at a prompt. */
bool confirmed(const struct args *args, const char *word);

/* confirm.c: prompts that scripts never see. 0, or PROTO_E_INVALID if the user does not type @word. */
bool confirm_is_wanted(const struct args *args);
int confirm_on_terminal(const struct args *args, const char *word, struct err *e);
/* Only if the dry run @plan erases data or detaches a disk. */
int confirm_plan(const struct args *args, const struct msgpack_object *plan, const char *word, struct err *e);

/* each.c: run @c, with FOR_EACH once for each object. */
int command_run_all(const struct command *c, const struct args *args, struct err *e);
/* Run it once. The caller frees @ret_output, which is what it has printed, also on failure. */
int command_capture(const struct command *c, const struct args *args, char **ret_output, struct err *e);

/* ask.c */

enum ask_mode {
	ASK_READ,    /* adds `stale` */
	ASK_CHANGE,  /* adds a session; with --dry-run it is dry_run_finish() */
	ASK_ACTION,  /* ASK_READ for a method that acts; with --dry-run it is dry_run_finish() */
	ASK_DRY_RUN, /* dry_run_ask() */
	ASK_SLOW,    /* adds nothing, and may take an hour */
};
/* Ask the agent that the options name. @params is ARGS(...), or NULL. 0 or a negative code. */
int ask_call(const struct args *args, enum ask_mode mode, const char *method, const struct arg *params,
	     struct rpc_answer *ret, struct err *e);

/* The same in steps, for nested parameters. @p stands inside the map that ask_begin() has begun. */
void ask_begin(struct pack *p, struct buf *params);
int ask_read(const struct args *args, const char *method, struct pack *p, struct rpc_answer *ret, struct err *e);
int ask_change(const struct args *args, const char *method, struct pack *p, struct rpc_answer *ret, struct err *e);
/* Like those, but it adds neither stale nor a session, and @timeout is the default. */
int ask_within(const struct args *args, const char *method, struct pack *p, usec_t timeout, struct rpc_answer *ret,
	       struct err *e);

/* Has a request succeeded, since the start or since ask_lose_contact()? */
bool ask_has_contact(void);
void ask_lose_contact(void);

/* The status as the contacted node knows it. Needs no quorum. */
int ask_local_status(const struct args *args, struct rpc_answer *ret, struct err *e);

/* apply.c: what `kedge apply` does with @text, of the file called @file in @folder. */
int apply_text(const struct args *args, const char *file, const char *folder, const struct buf *text, bool *ret_changed,
	       struct err *e);

/* wait.c: --wait, or somebody looks on without --no-wait. */
bool wait_is_wanted(const struct args *args);
/* Until when to wait: as --timeout says, without it for @usual. */
usec_t wait_end(const struct args *args, usec_t usual);
/* Wait until the "vm" or "volume" @name is as it is wanted, with progress on a terminal. PROTO_E_NOT_YET: not in time.
 */
int wait_until_so(const struct args *args, const char *kind, const char *name, struct err *e);

/* move.c: read --deadline; 0 if it was not given. */
int parse_deadline(const struct args *args, uint64_t *ret_sec, struct err *e);
#define ARG_DEADLINE(sec) ARG_IF(sec, ARG_U64("deadline_sec", sec))

/* guest_files.c */
/* Append a file of a guest to @ret as a string, through its agent. */
int guest_read_file(const struct args *args, const char *vm, const char *path, size_t bytes_max, struct buf *ret,
		    struct err *e);

/* A connection to the agent that the options name, for rpc_exchange(). */
int ask_connect(const struct args *args, struct net_client **ret, struct err *e);
/* The same for an upload. */
int ask_connect_bulk(const struct args *args, struct net_client **ret, struct err *e);

/* Print @o as JSON. */
void print_json(const struct msgpack_object *o, int indent);

/* Print one line to stderr, without control characters. */
void print_warning(const char *fmt, ...) KEDGE_PRINTF(1, 2);

/* Make it fit for a terminal, in its place. */
char *text_plain(char *ret);

/* Copies of values for printing: "" or 0 for what is not there. Long strings are truncated. */
const char *text_copy(const struct msgpack_object *string, char *ret, size_t size);
const char *text_of(const struct msgpack_object *map, const char *key, char *ret, size_t size);
uint64_t number_of(const struct msgpack_object *map, const char *key);
bool flag_of(const struct msgpack_object *map, const char *key);

/* Ask @method, with the first word as its name; with --json print the whole result and be done: 0. 1: the caller shows
 * it. Or a negative code. */
int ask_and_maybe_print(const struct args *args, const char *method, struct rpc_answer *answer, struct err *e);

/* labels.c: is each --label NAME or NAME=TEXT? */
int labels_check(const struct args *args, struct err *e);
/* Does @item have all labels of the command line? */
bool labels_match(const struct args *args, const struct msgpack_object *item);
/* Leave in the lists of an answer only what has all labels of the command line, and is on its --node. */
void labels_narrow(const struct args *args, struct rpc_answer *answer);

/* Every field of @map on its own line. */
void print_fields(const struct msgpack_object *map);
/* Append @value as print_fields() shows it. */
void describe_value(const struct msgpack_object *value, bool is_size, struct buf *ret);
/* The same as print_fields() with --all, else without what is internal or does not apply. */
void print_details(const struct args *args, const struct msgpack_object *map);
/* PROTO_E_NOT_FOUND unless the method @noun.list has an item @name. */
int check_listed(const struct args *args, const char *noun, const char *name, struct err *e);
/* Show the item that the first word names, from the list @noun.list. */
int show_listed(const struct args *args, const char *noun, struct err *e);
/* The disks of the VM named by the first word, in the same layout. */
int print_vm_disks(const struct args *args, struct err *e);

/* "n1*, n3 (syncing, 12 MiB behind, 5 s)": the primary has the star, what is in sync says no more. Ends with a zero. */
void describe_replicas(const struct msgpack_object *replicas, struct buf *ret);

/* The table of volumes, or that there are none. */
void print_volumes(const struct msgpack_object *volumes, const char *indent);

/* A table: columns are as wide as they must be. */
#define TABLE_COLUMNS_MAX 16
#define CELL_BYTES        200
struct table {
	size_t columns, rows, cap;
	char (*cells)[CELL_BYTES];
	size_t at;
};
void table_begin(struct table *t, size_t columns, const char *const *titles);
void table_cell(struct table *t, const char *fmt, ...) KEDGE_PRINTF(2, 3);
/* Insert the column PROJECT, unless all @items, one for each row, belong to the default project. */
void table_add_projects(struct table *t, const struct msgpack_object *items);
void table_print(struct table *t, const char *indent);

/* the commands */
int command_init(const struct args *args, struct err *e);
int command_cert_issue(const struct args *args, struct err *e);
int command_join(const struct args *args, struct err *e);
int command_token(const struct args *args, struct err *e);
int command_status(const struct args *args, struct err *e);
int command_node_ls(const struct args *args, struct err *e);
int command_node_show(const struct args *args, struct err *e);
int command_apply(const struct args *args, struct err *e);
int command_diff(const struct args *args, struct err *e);
int command_validate(const struct args *args, struct err *e);
int command_get(const struct args *args, struct err *e);
int command_delete(const struct args *args, struct err *e);
int command_network_ls(const struct args *args, struct err *e);
int command_vm_ls(const struct args *args, struct err *e);
int command_vm_show(const struct args *args, struct err *e);
int command_vm_create(const struct args *args, struct err *e);
int command_vm_exec(const struct args *args, struct err *e);
int command_vm_ssh(const struct args *args, struct err *e);
int command_vm_console(const struct args *args, struct err *e);
int command_vm_start(const struct args *args, struct err *e);
int command_vm_stop(const struct args *args, struct err *e);
int command_vm_kill(const struct args *args, struct err *e);
int command_vm_restart(const struct args *args, struct err *e);
int command_vm_move(const struct args *args, struct err *e);
int command_volume_ls(const struct args *args, struct err *e);
int command_volume_show(const struct args *args, struct err *e);
int command_volume_attach(const struct args *args, struct err *e);
int command_volume_detach(const struct args *args, struct err *e);
int command_volume_export(const struct args *args, struct err *e);
int command_volume_unexport(const struct args *args, struct err *e);
int command_volume_force(const struct args *args, struct err *e);
int command_node_fence_ack(const struct args *args, struct err *e);
int command_node_address(const struct args *args, struct err *e);
int command_node_remove(const struct args *args, struct err *e);
int command_recover(const struct args *args, struct err *e);
int command_node_drain(const struct args *args, struct err *e);
int command_node_undrain(const struct args *args, struct err *e);
int command_volume_resync(const struct args *args, struct err *e);
int command_volume_verify(const struct args *args, struct err *e);
int command_image_add(const struct args *args, struct err *e);
int command_image_show(const struct args *args, struct err *e);
int command_image_ls(const struct args *args, struct err *e);
int command_image_rm(const struct args *args, struct err *e);
int command_explain(const struct args *args, struct err *e);
int command_schema(const struct args *args, struct err *e);
int command_events(const struct args *args, struct err *e);
int command_list(const struct args *args, struct err *e);
int command_edit(const struct args *args, struct err *e);
int command_create(const struct args *args, struct err *e);
int command_set(const struct args *args, struct err *e);
int command_vm_disk(const struct args *args, struct err *e);
int command_vm_nic(const struct args *args, struct err *e);
int command_vm_firewall(const struct args *args, struct err *e);
int command_vm_cp(const struct args *args, struct err *e);
int command_rm(const struct args *args, struct err *e);
int command_node_reset(const struct args *args, struct err *e);
int command_context_add(const struct args *args, struct err *e);
int command_context_ls(const struct args *args, struct err *e);
int command_context_use(const struct args *args, struct err *e);
int command_context_rm(const struct args *args, struct err *e);
int command_version(const struct args *args, struct err *e);
int command_completion(const struct args *args, struct err *e);
int command_manual(const struct args *args, struct err *e);

/* project.c */
int command_project_ls(const struct args *args, struct err *e);
int command_project_show(const struct args *args, struct err *e);
/* Add --project to a request. Fails if the cluster would ignore it. */
int project_pack(const struct args *args, struct pack *p, struct err *e);

/* witness.c */
#define TOKEN_PREFIX         "kedge-join:"
#define TOKEN_PREFIX_RELAYED "kedge-witness:" /* the address is the witness's own, and the nodes cannot be dialled */
int command_timing_show(const struct args *args, struct err *e);
int command_timing_set(const struct args *args, struct err *e);
/* Check --address before a token is created. */
int witness_check_address(const struct args *args, struct err *e);
/* Print the token in @created for the witness at --address, and relay its join for at most @seconds. */
int witness_invite(const struct args *args, const struct msgpack_object *created, uint64_t seconds, struct err *e);
/* Is @status the response of a witness? */
bool witness_answered(const struct msgpack_object *status);
void witness_print_status(const struct msgpack_object *status);

/* node_files.c: the files of a node, by init and join. */
struct node_files {
	const char *dir, *name, *listen, *zone, *cluster;
	node_id_t id;
	const struct buf *ca_cert, *ca_key, *cert, *key; /* ca_key may be NULL */
};
/* PROTO_E_EXISTS: DIR is a node already. */
int node_files_absent(const char *dir, struct err *e);
/* Look whether DIR may become a node with this name and address, and make DIR/pki. */
int node_files_check(const struct node_files *f, struct err *e);
/* Write all; kedge.conf last: with it the node is whole. */
int node_files_write(const struct node_files *f, struct err *e);
/* Undo what a refused init or join left. */
void node_files_remove(const char *dir);

#endif
