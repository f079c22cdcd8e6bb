/* SPDX-License-Identifier: Apache-2.0
 * Runs the steps of a move on the source's host.
 *
 * One ssh master carries all commands and forwarded ports. It is never opened again, so a command that succeeds proves
 * that the ports have worked until then. Each step is a script for sh, which gets the VM and its arguments as quoted
 * positional parameters on its standard input: the login shell sees none of them. */
#include "cli/convert/qemu_host.h"

#include "base/spawn.h"
#include "cli/convert/machine.h"

#include <dirent.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#define OUTPUT_BYTES_MAX (8u << 20)
#define WORDS_MAX        24
#define UNBLOCK_LIBVIRT  "virsh detach-disk %s vdzz --config"

#define EVENTS "\"$HOME/.$2\"" /* QEMU's, in their order, up to the guest's power-off */

#define READ_FILE(path) \
	("f=$(mktemp); trap 'rm -f \"$f\"' EXIT; qemu-img convert -U -f \"$3\" -O raw " path " \"$f\"; cat \"$f\"")

static const char *const on_libvirt[HOST_ACTIONS] = {
	[HOST_DESCRIBE] = ("i=$(virsh dominfo --domain \"$1\")\n"
			   "echo \"$i\" | grep -q '^State: *running' || fail 'the VM does not run; start it, or import "
			   "its files'\n"
			   "echo \"$i\" | grep -q '^Persistent: *yes' || fail 'the VM is transient; define it first'\n"
			   "virsh dumpxml --domain \"$1\""),
	[HOST_READ_FILE] = READ_FILE("\"$2\""),
	[HOST_QMP] = "virsh qemu-monitor-command --domain \"$1\" \"$2\"",
	[HOST_WATCH] =
		("(virsh qemu-monitor-event --domain \"$1\" --loop --timeout 900 | sed '/event SHUTDOWN/q' >>" EVENTS
		 ") >/dev/null 2>&1 &\n"
		 "sleep 0.5"),
	[HOST_SHUT_DOWN] = "virsh shutdown --domain \"$1\"",
	[HOST_IS_OFF] = "s=$(virsh domstate --domain \"$1\"); [ \"$s\" != 'shut off' ] || echo off",
	[HOST_BLOCK] =
		("e=$(cat " EVENTS " || :); rm -f " EVENTS "\n"
		 "case $e in *BLOCK_JOB_[CE]*kedge-move*) fail 'the copy has ended before the guest'; esac\n"
		 "virsh attach-disk --domain \"$1\" " LIBVIRT_BLOCKER
		 " vdzz --config --sourcetype file --targetbus virtio\n"
		 "[ \"$(virsh domstate --domain \"$1\")\" = 'shut off' ] || fail 'the VM has been started again'"),
	[HOST_UNBLOCK] = "virsh detach-disk --domain \"$1\" vdzz --config",
	[HOST_START] = "[ \"$(virsh domstate --domain \"$1\")\" != 'shut off' ] || virsh start --domain \"$1\""};

/* qm takes a second to start, so what is repeated avoids it. */
static const char *const on_proxmox[HOST_ACTIONS] = {
	[HOST_DESCRIBE] =
		("s=$(qm status \"$1\")\n"
		 "[ \"$s\" = 'status: running' ] || fail 'the VM does not run; start it, or import its files'\n"
		 "c=$(qm config \"$1\" --current)\n"
		 "if printf '%s' \"$c\" | grep -q '^lock:'; then fail 'the VM is locked; wait for its task'; fi\n"
		 "printf '%s' \"$c\""),
	[HOST_READ_FILE] = READ_FILE("\"$(pvesm path \"$2\")\""),
	[HOST_QMP] =
		("perl -MIO::Socket::UNIX -e 'alarm 60; $s = IO::Socket::UNIX->new($ARGV[0]) or die \"QMP: $!\\n\";"
		 " for $c (q({\"execute\": \"qmp_capabilities\"}), $ARGV[1]) { print $s \"$c\\n\";"
		 " do { $_ = <$s> // die \"QMP has closed\\n\" } until /^\\{\"(return|error)\"/ } print'"
		 " \"/var/run/qemu-server/$1.qmp\" \"$2\""),
	[HOST_WATCH] = ":",
	[HOST_SHUT_DOWN] = "qm shutdown \"$1\" --timeout 60 >&2",
	[HOST_IS_OFF] =
		"p=$(cat \"/var/run/qemu-server/$1.pid\" 2>/dev/null || echo none); [ -d \"/proc/$p\" ] || echo off",
	[HOST_BLOCK] = ("n=0; until qm set \"$1\" --lock migrate; do [ $((n += 1)) -lt 5 ]; sleep 2; done\n"
			"[ \"$(qm status \"$1\")\" = 'status: stopped' ] || fail 'the VM has been started again'"),
	[HOST_UNBLOCK] = "if qm config \"$1\" --current | grep -qx 'lock: migrate'; then qm unlock \"$1\"; fi",
	[HOST_START] = "[ \"$(qm status \"$1\")\" != 'status: stopped' ] || qm start \"$1\""};

static void quote(const char *word, struct buf *ret)
{
	buf_printf(ret, "'");
	for (; *word; word++)
		buf_printf(ret, *word == '\'' ? "'\\'%c" : "%c", *word);
	buf_printf(ret, "'");
}

void qemu_host_way_back(const struct qemu_host *h, struct buf *ret)
{
	struct buf vm = {0};

	quote(h->vm, &vm);
	buf_append(&vm, "", 1);
	buf_printf(ret, h->is_proxmox ? "qm unlock %s" : UNBLOCK_LIBVIRT,
		   name_is_valid(h->vm) ? h->vm : (char *)vm.data);
	buf_free(&vm);
}

/* ---- ssh ---- */

static void read_back(int fd, struct buf *ret)
{
	off_t size = lseek(fd, 0, SEEK_END);
	size_t n = size > 0 && size <= OUTPUT_BYTES_MAX ? (size_t)size : 0;

	if (n > 0 && pread(fd, buf_reserve(ret, n), n, 0) == (ssize_t)n)
		ret->len += n;
}

static int report(const struct qemu_host *h, int status, int errors, struct err *e)
{
	struct buf text = {0};

	read_back(errors, &text);
	buf_append(&text, "", 1);
	for (char *c = (char *)text.data; (c = strpbrk(c, "\r\n"));)
		*c = ' ';
	if (status < 0)
		(void)err_set(e, PROTO_E_INVALID, "run ssh: %s; install the package openssh-client", strerror(-status));
	else
		(void)err_set(e, PROTO_E_INVALID, "%.100s: %.300s", h->destination,
			      text.len > 1 ? text_line((char *)text.data) : "the SSH connection is lost");
	buf_free(&text);
	return PROTO_E_INVALID;
}

static int finish(const struct qemu_host *h, struct qemu_host_call *call, struct buf *ret, struct err *e)
{
	int status = call->pid > 0 ? spawn_wait(call->pid) : call->pid;

	if (status == 0 && ret)
		read_back(call->fds[1], ret);
	status = status == 0 ? 0 : report(h, status, call->fds[2], e);
	for (size_t i = 0; i < ARRAY_LEN(call->fds); i++)
		(void)close(call->fds[i]);
	*call = (struct qemu_host_call){0};
	return status;
}

/* finish() reports a failure. Only the master belongs to the terminal, so that an interruption leaves the others to
 * clean up. */
static struct qemu_host_call start(const struct qemu_host *h, const char *const *options, const char *command,
				   const struct buf *input)
{
	const char *argv[WORDS_MAX] = {"ssh", "-T", "-S", h->control, "-o", "ForwardAgent=no"};
	struct qemu_host_call call = {.pid = -EIO};
	int *fds = call.fds;
	size_t n = 6;

	for (size_t i = 0; i < ARRAY_LEN(call.fds); i++)
		fds[i] = memfd_create("ssh", MFD_CLOEXEC);
	while (*options)
		argv[n++] = *options++;
	CHECK(n + 4 <= WORDS_MAX);
	argv[n++] = "--";
	argv[n++] = h->destination;
	argv[n] = command;
	if (fds[2] >= 0 && (!input || pwrite(fds[0], input->data, input->len, 0) == (ssize_t)input->len))
		call.pid = spawn_start(&(struct spawn){.argv = argv,
						       .fds = {SPAWN_FD(fds[0]), SPAWN_FD(fds[1]), SPAWN_FD(fds[2])},
						       .has_own_session = strcmp(argv[6], "-M") != 0});
	return call;
}

static int ssh(const struct qemu_host *h, const char *const *options, const char *command, struct buf *ret,
	       struct err *e)
{
	struct qemu_host_call call = start(h, options, command, NULL);

	return finish(h, &call, ret, e);
}

int qemu_host_open(struct qemu_host *h, struct err *e)
{
	const char *const options[] = {"-M",
				       "-o",
				       "ControlPersist=15m",
				       "-o",
				       "ServerAliveInterval=10",
				       "-o",
				       "ConnectTimeout=30",
				       "-o",
				       "Compression=no",
				       h->port[0] ? "-p" : NULL,
				       h->port,
				       NULL};

	text_fit(h->directory, sizeof h->directory, "/tmp/kedge-move-XXXXXX");
	if (!mkdtemp(h->directory)) {
		h->directory[0] = '\0';
		return err_set(e, PROTO_E_INVALID, "create a directory in /tmp: %s", strerror(errno));
	}
	(void)snprintf(h->control, sizeof h->control, "%s/ssh", h->directory);
	return ssh(h, options, "true", NULL, e);
}

void qemu_host_close(struct qemu_host *h)
{
	DIR *all = h->directory[0] ? opendir(h->directory) : NULL;
	const struct dirent *entry;

	if (!all)
		return;
	(void)ssh(h, (const char *const[]){"-O", "exit", NULL}, NULL, NULL, &(struct err){0});
	while ((entry = readdir(all)))
		(void)unlinkat(dirfd(all), entry->d_name, 0);
	(void)closedir(all);
	(void)rmdir(h->directory);
	h->directory[0] = '\0';
}

int qemu_host_forward(const struct qemu_host *h, const char *path, struct err *e)
{
	char forward[PATH_BYTES_MAX];
	struct buf port = {0};
	long rc;

	(void)snprintf(forward, sizeof forward, "127.0.0.1:0:%s", path);
	rc = ssh(h, (const char *const[]){"-O", "forward", "-R", forward, NULL}, NULL, &port, e);
	buf_append(&port, "", 1);
	rc = rc < 0 ? 0 : strtol((const char *)port.data, NULL, 10);
	buf_free(&port);
	if (rc <= 0 || rc > UINT16_MAX)
		return err_set(e, PROTO_E_INVALID,
			       "%.100s forwards no port; set AllowTcpForwarding yes in its sshd_config",
			       h->destination);
	return (int)rc;
}

static struct qemu_host_call start_action(const struct qemu_host *h, enum qemu_host_action action, const char *first,
					  const char *second)
{
	const char *const words[] = {first, second, NULL};
	struct qemu_host_call call;
	struct buf script = {0};

	buf_printf(&script, "export LC_ALL=C PATH=\"$PATH:/usr/sbin\" "
			    "LIBVIRT_DEFAULT_URI=\"${LIBVIRT_DEFAULT_URI:-qemu:///system}\"\n"
			    "fail() { echo \"$1\" >&2; exit 1; }\nset -e -- ");
	quote(h->vm, &script);
	for (size_t i = 0; words[i]; i++) {
		buf_printf(&script, " ");
		quote(words[i], &script);
	}
	buf_printf(&script, "\n{\n%s\n} </dev/null\n", (h->is_proxmox ? on_proxmox : on_libvirt)[action]);
	call = start(h, (const char *const[]){"-o", "ControlMaster=no", "-o", "ProxyCommand=false", NULL}, "sh",
		     &script);
	buf_free(&script);
	return call;
}

int qemu_host_run(const struct qemu_host *h, enum qemu_host_action action, const char *first, const char *second,
		  struct buf *ret, struct err *e)
{
	struct qemu_host_call call = start_action(h, action, first, second);

	return finish(h, &call, ret, e);
}

int qemu_host_begin(const struct qemu_host *h, enum qemu_host_action action, struct qemu_host_call *ret, struct err *e)
{
	*ret = start_action(h, action, NULL, NULL);
	return ret->pid > 0 ? 0 : finish(h, ret, NULL, e);
}

int qemu_host_poll(const struct qemu_host *h, struct qemu_host_call *call, struct err *e)
{
	siginfo_t info = {0};

	CHECK(call->pid > 0);
	if (waitid(P_PID, (id_t)call->pid, &info, WEXITED | WNOHANG | WNOWAIT) == 0 && info.si_pid == 0)
		return 0;
	return finish(h, call, NULL, e) < 0 ? PROTO_E_INVALID : 1;
}

void qemu_host_abandon(const struct qemu_host *h, struct qemu_host_call *call)
{
	if (call->pid <= 0)
		return;
	(void)kill(call->pid, SIGKILL);
	(void)finish(h, call, NULL, &(struct err){0});
}

int qemu_host_qmp(const struct qemu_host *h, const char *command, json_t *arguments, json_t **ret, struct err *e)
{
	json_t *request = json_pack("{ss so*}", "execute", command, "arguments", arguments), *response;
	char *text = json_dumps(request, JSON_COMPACT);
	struct buf output = {0};
	const char *reason;
	int rc;

	CHECK(text != NULL);
	rc = qemu_host_run(h, HOST_QMP, text, NULL, &output, e);
	response = output.len ? json_loadb((const char *)output.data, output.len, 0, NULL) : NULL;
	reason = json_string_value(json_object_get(json_object_get(response, "error"), "desc"));
	if (rc == 0 && !json_object_get(response, "return"))
		rc = err_set(e, PROTO_E_INVALID, "the source's QEMU refuses %s: %.200s", command,
			     reason ? reason : "no response");
	if (rc == 0 && ret)
		*ret = json_incref(json_object_get(response, "return"));
	json_decref(response);
	json_decref(request);
	buf_free(&output);
	free(text);
	return rc;
}
