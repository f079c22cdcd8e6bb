/* SPDX-License-Identifier: Apache-2.0
 * kedge-init, the first process of a container's VM (docs/internals/containers.md). It stays in the initial RAM disk,
 * and runs each service's program below its root. Memory is never freed, and a failure powers the VM off. */
#ifndef KEDGE_CONTAINER_INIT_INIT_H
#define KEDGE_CONTAINER_INIT_INIT_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

struct mount;

#define PATH_BYTES   1024
#define OUTPUT_BYTES 320

enum health { STARTING, HEALTHY, UNHEALTHY };

/* Times are in seconds since the boot. */
struct check {
	bool exists;
	enum health state;
	pid_t probe;      /* 0: none is running */
	int pipe;         /* with its output, or -1 */
	long due;         /* the next probe, or the timeout of the current one */
	long counts_from; /* while it is starting, an earlier failure does not count */
	long failures, logged_at;
	char output[OUTPUT_BYTES], last[OUTPUT_BYTES]; /* the end of what the current and the last probe have printed */
};

enum service_state { WAITING, RUNNING, RESTARTING, COMPLETED, FAILED, DISABLED };

/* A program with its root. A container has one, or several with names. */
struct service {
	const char *name; /* "": it is alone */
	const char *settings, *image;
	const char *root;
	const char *layer; /* the directory of its writes; NULL: they change the image's disk */
	bool is_fresh;     /* that layer is new */
	struct mount *mounts;
	int log; /* -1: the console */

	enum service_state state;
	pid_t pid;
	int status;      /* of its last exit */
	long since, due; /* @due: its next start, or while it stops the end of its time, or 0 */
	long failures, restarts;
	bool is_signalled;
	struct check check;
};

/* The first one has the settings of the whole container. */
extern struct service services[];
extern size_t n_services;

/* NOLINTNEXTLINE(bugprone-macro-parentheses): the argument is declared */
#define FOR_EACH_SERVICE(s) for (struct service *s = services; s < services + n_services; s++)

/* ---- main.c ---- */

void say(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Adds the text of errno, unless that is 0. */
[[noreturn]] void fail(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Logs each kill for lack of memory. Returns whether one was recent. */
bool watch_memory(void);
/* A new string. */
char *text(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Run an applet of busybox; the arguments end with NULL. Returns whether it has succeeded. */
bool busybox(const char *applet, ...) __attribute__((sentinel));

/* ---- records.c: strings KEY=VALUE, one after the other, up to an empty one ---- */

const char *records_read(const char *path);
const char *record_next(const char *record);
/* The value of @record if it has @key, else NULL. */
const char *record_value(const char *record, const char *key);
/* The last value of @key, or @otherwise. */
const char *records_find(const char *records, const char *key, const char *otherwise);
/* A copy of the records from @records up to the next one after it with @key. Returns that one, or the empty record. */
const char *records_split(const char *records, const char *key, const char **ret);
/* The real settings of a container that boots without its program, or @settings. */
const char *records_without_idle(const char *settings);
/* A copy of @image in which the records of the health check in @settings take precedence. */
const char *records_with_check(const char *image, const char *settings);

/* ---- devices.c ---- */

void devices_begin(void);
/* The path of the disk with this serial number. */
char *devices_find_disk(const char *serial);
/* The name of the NIC with this MAC address, or NULL. */
char *devices_find_nic(const char *mac);
/* A descriptor that becomes readable when the power button is pressed, or -1. */
int devices_open_button(void);
/* The channel of the guest agent, or -1. */
int devices_open_channel(void);

/* ---- blank.c ---- */

/* Create a file system on the disk @name if it is blank. */
void blank_format(const char *name);

/* ---- disks.c ---- */

/* Mount the disk once, and return its directory. Reports name it by the first @shown path that is not NULL. */
const char *disks_mount(const char *serial, const char *shown);
/* Follow disks that have grown, and hold back the writers of one that is about to. True: call it again soon. */
bool disks_step(void);
/* Whether the node has frozen the file systems. It thaws them once the node is overdue. */
bool disks_stay_frozen(void);
/* No writer waits from now on, until the next step. */
void disks_thaw(void);
/* Make the file systems clean. No other process may be left. */
void disks_close(void);

/* ---- root.c ---- */

/* Mount the file systems of all services, and read the records of their images. */
void roots_mount(void);
/* Bind the file @name of the RAM disk's /run over @path, which is in /etc. */
void root_bind_file(const struct service *s, const char *name, const char *path);

/* ---- log.c ---- */

/* Start the process that prefixes the service's output with its name. */
void log_begin(struct service *s);
/* Wait briefly for the last lines of all. */
void logs_end(void);
void service_say(const struct service *s, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* ---- services.c ---- */

void services_read(const char *settings);
/* NULL or "" selects the first. NULL: there is none. */
struct service *services_find(const char *name);
/* Whether the container has booted without its programs. */
bool services_are_idle(void);
/* Start what is due, or stop what may stop. False: nothing runs any more, and the reason is logged. */
bool services_step(bool is_stopping);
void services_child_exited(pid_t pid, int status);
enum health service_health(const struct service *s);

/* ---- network.c ---- */

void network_begin(void);

/* ---- resolver.c ---- */

#define RESOLVER_ADDRESS "127.0.0.11"
#define RESOLVER_DEVICE  "kedge-dns"

/* Create the device, and start a process that answers the queries that are routed to it. */
bool resolver_start(void);

/* ---- program.c ---- */

pid_t program_start(const struct service *s);
/* Fork into the PID namespace of the program, if that runs. */
pid_t program_fork_beside(const struct service *s);
/* How many processes the kernel has killed for lack of memory. */
unsigned long long program_oom_kills(void);
/* The number after @key at the start of a line of @path, or 0. */
unsigned long long read_number(const char *path, const char *key, int base);
/* Give a new process the program's root, environment and user, or exit. @settings may differ from the service's. */
void program_enter(const struct service *s, const char *settings);
/* The entry point, followed by @words, or without any by the command. It ends with NULL. */
char **program_arguments(const struct service *s, const char *const *words);
/* Send it the stop signal. */
void program_stop(const struct service *s);
/* A first process gets only the signals that it catches or waits for. */
bool program_can_stop(const struct service *s);
/* Run the health check beside the program, in a process group of its own. -1 on failure. */
pid_t program_start_check(const struct service *s, int output);

/* ---- clock.c ---- */

/* Seconds since the boot. */
long clock_uptime(void);
/* Correct the time of day by the node's. */
void clock_follow_node(void);

/* ---- health.c ---- */

extern const char *const health_names[];

/* At each start of the program. */
void health_begin(struct service *s);
/* Call it every second while the program runs. */
void health_step(struct service *s);
void health_child_exited(struct service *s, pid_t pid, int status);

#endif
