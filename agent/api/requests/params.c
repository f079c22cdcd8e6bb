/* SPDX-License-Identifier: Apache-2.0
 * The parameter tables of the public methods. */
#include "agent/api/requests/params.h"

#include "agent/api/vms/shutdown.h"

#define NAME             "name", PARAM_STRING, "the object's name", .required = true
#define KIND             "kind", PARAM_STRING, "a resource kind", .required = true
#define AFTER            "after", PARAM_STRING, .help = "the value of 'next' from the previous page"
#define LIMIT            "limit", PARAM_INTEGER, .help = "the maximum number of objects in the page"
#define LAST_ADMIN       "remove_last_admin", PARAM_BOOLEAN, .help = "proceed although no admin could log in afterwards"
#define SHUTDOWN_TIMEOUT "shutdown_timeout_sec", PARAM_INTEGER, .help = "replaces the VM's shutdown-timeout this time"

const struct param params_name[] = {
	{NAME},
	{0},
};

const struct param params_stop[] = {
	{NAME},
	{SHUTDOWN_TIMEOUT},
	{0},
};

const struct param params_restart[] = {
	{NAME},
	{"hard", PARAM_BOOLEAN, .help = "kill the guest instead of shutting it down"},
	{"if_fenced", PARAM_BOOLEAN, .help = "refuse unless its reason_code is fenced; 0.11.0 ignores this"},
	{SHUTDOWN_TIMEOUT},
	{0},
};

const struct param params_console[] = {
	{NAME},
	{"node", PARAM_INTEGER, .help = "the node that served the previous call"},
	{"after", PARAM_INTEGER, .help = "the output offset to continue from"},
	{"input", PARAM_BINARY, .help = "bytes to send to the guest"},
	{"wait_ms", PARAM_INTEGER, .help = "how long to wait for output"},
	{"log", PARAM_BOOLEAN,
	 .help = "begin with all output that the node has kept; for a stopped VM, node says which"},
	{"pinned", PARAM_BOOLEAN, .help = "with log: node answers even if the VM runs elsewhere"},
	{0},
};

const struct param params_agent[] = {
	{NAME},
	{"command", PARAM_STRING, .help = "a QEMU guest agent command", .required = true},
	{0},
};

const struct param params_verify[] = {
	{NAME},
	{"primary_wins", PARAM_BOOLEAN, .help = "repair differences from the primary"},
	{"accept_data_loss", PARAM_BOOLEAN, .help = "overwrite lost sectors with zeroes"},
	{0},
};

const struct param params_export[] = {
	{NAME},
	{"node", PARAM_STRING, .help = "the node that serves the volume", .required = true},
	{0},
};

const struct param params_force[] = {
	{NAME},
	{"node", PARAM_STRING, .help = "the node whose replica becomes the primary"},
	{"accept_data_loss", PARAM_BOOLEAN, .help = "confirm that newer writes are discarded"},
	{0},
};

const struct param params_node[] = {
	{"node", PARAM_STRING, .help = "the node's name; by default, the node that receives the request"},
	{0},
};

const struct param params_drain[] = {
	{"node", PARAM_STRING, .help = "the node's name; by default, the node that receives the request"},
	{"deadline_sec", PARAM_INTEGER, .help = "shut down the guests that have not migrated after so many seconds"},
	{"force", PARAM_BOOLEAN, .help = "drain although VMs stay down, or the quorum is lost while the node is off"},
	{0},
};

const struct param params_address[] = {
	{NAME},
	{"address", PARAM_STRING, .help = "IP:PORT", .required = true},
	{0},
};

const struct param params_have[] = {
	{"digests", PARAM_ARRAY, .help = "SHA-256 digests of files"},
	{0},
};

const struct param params_upload_begin[] = {
	{"expected_bytes", PARAM_INTEGER, .help = "refuse at once unless the node has this much disk space for it"},
	{0},
};

const struct param params_upload_data[] = {
	{"offset", PARAM_INTEGER, .help = "the number of bytes sent so far"},
	{"data", PARAM_BINARY, .help = "the next chunk", .required = true},
	{"zeroes", PARAM_INTEGER, .help = "the number of zero bytes before the chunk"},
	{0},
};

const struct param params_upload_end[] = {
	{"digest", PARAM_STRING, .help = "the SHA-256 that the file must have"},
	{"name", PARAM_STRING, .help = "register the file as an image of this name"},
	{"copies", PARAM_INTEGER, .help = "the number of nodes that store the image"},
	{0},
};

const struct param params_events[] = {
	{"after", PARAM_INTEGER, .help = "the last event id that the client has"},
	{"before", PARAM_INTEGER, .help = "only events with a lower id, to page backwards; a stream ignores it"},
	{"limit", PARAM_INTEGER, .help = "the maximum number of events"},
	{"kind", PARAM_STRING, .help = "only events about objects of this kind"},
	{"name", PARAM_STRING, .help = "only about the object that has this name, or else about all that had it"},
	{"uid", PARAM_INTEGER, .help = "instead, about the object of this name with this uid; 0: about all of them"},
	{"since", PARAM_STRING, .help = "only events from this UTC time on"},
	{"until", PARAM_STRING, .help = "only events before this UTC time"},
	{0},
};

const struct param params_token[] = {
	{"expires_sec", PARAM_INTEGER, .help = "the lifetime in seconds"},
	{"role", PARAM_STRING, .help = "node (the default) or witness"},
	{"replace", PARAM_STRING, .help = "the dead node whose place the joining machine takes"},
	{0},
};

const struct param params_object[] = {
	{KIND},
	{NAME},
	{0},
};

const struct param params_list[] = {
	{KIND}, {"label", PARAM_STRING, .help = "only objects with this label: NAME or NAME=VALUE"}, {AFTER}, {LIMIT},
	{0},
};

const struct param params_get[] = {
	{KIND}, {"name", PARAM_STRING, .help = "only this object"}, {AFTER}, {LIMIT}, {0},
};

const struct param params_delete[] = {
	{KIND},       {NAME}, {"revision", PARAM_INTEGER, .help = "fail unless the object has this revision"},
	{LAST_ADMIN}, {0},
};

const struct param params_apply[] = {
	{"documents", PARAM_ARRAY, .help = "resource documents (kedge schema)", .required = true},
	{"dry_run", PARAM_BOOLEAN, .help = "report the changes without making them"},
	{"directory", PARAM_STRING,
	 .help = "with dry_run: plan as the source of these objects would; their path in its repository, or empty"},
	{"repository", PARAM_STRING,
	 .help = "with directory: the last component of the repository's URL, without .git"},
	{"files", PARAM_OBJECT,
	 .help = "cloud-init files and the mounted files of containers, by path: a text, or {content, mode, uid, gid}"},
	{"prefetch", PARAM_BOOLEAN, .help = "with dry_run: download the images, and respond with not-yet until then"},
	{"replaces", PARAM_OBJECT,
	 .help = "with dry_run: only check that the one document could be created once the object {name} of its kind "
		 "and its {erased_volumes} are deleted; {reuse_disks}: as leftover_disks reuse"},
	{"system_disks", PARAM_STRING,
	 .help = "replace a first disk whose image differs; keep: keep all earlier ones; replace: only the last"},
	{"leftover_disks", PARAM_STRING, .level = FEATURE_SERVER_RULES,
	 .help = "if the volume VM.DISK of a new disk exists: refuse, reuse its data, or set-aside a deleted VM's"},
	{"preset", PARAM_STRING, .level = FEATURE_SERVER_RULES,
	 .help = "windows: give each VM the hardware, vcpus and memory that Windows needs, where it omits them"},
	{"restart_stacks", PARAM_BOOLEAN,
	 .help = "for a converted Compose file: restart the changed services, in order"},
	{"start_stacks", PARAM_BOOLEAN,
	 .help = "likewise: start the stopped services and jobs even if nothing changes"},
	{"unmount", PARAM_BOOLEAN, .help = "likewise: accept that a volume's data is no longer mounted"},
	{"digests", PARAM_OBJECT, .help = "the SHA-256 of uploaded kernels and initrds, by path"},
	{"preconditions", PARAM_ARRAY, .help = "{kind, name, revision} each; revision 0: must not exist"},
	{LAST_ADMIN},
	{0},
};

const struct param params_project[] = {
	{"project", PARAM_STRING, .help = "limit the request to this project, which also owns what it creates"},
	{0},
};

const struct param params_any_read[] = {
	{"stale", PARAM_BOOLEAN, .help = "respond from the local state, without the leader"},
	{0},
};

const struct param params_any_change[] = {
	{"session", PARAM_INTEGER, .help = "a random client id, for safe retries", .required = true},
	{"num", PARAM_INTEGER, .help = "the request number in the session, from 1", .required = true},
	{0},
};
