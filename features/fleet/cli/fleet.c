/* SPDX-License-Identifier: Apache-2.0
 * kedge fleet token, kedge fleet enrol and --site. */
#include "cli/feature.h"
#include "base/features.h"
#include "cli/client/follow.h"
#include "cli/client/release.h"
#include "cli/arguments/input.h"
#include "cli/arguments/size.h"
#include "features/fleet/cli/fleet.h"
#include "features/fleet/kinds/fleet.h"
#include "proto/resource/write.h"

#include <stdio.h>
#include <string.h>

#define POLL_EVERY (200 * USEC_PER_MS)
#define ENROL_TIME (60 * USEC_PER_SEC)

int fleet_select_site(const struct command *c, const struct args *args, struct err *e)
{
	/* These act on this machine, connect elsewhere, or move whole disks. */
	static const char *const direct[] = {"init",
					     "join",
					     "seed",
					     "recover",
					     "ui",
					     "logout",
					     "context",
					     "import",
					     "export",
					     "cert issue",
					     "node reset",
					     "vm ssh",
					     "encryption unlock",
					     "fleet offer",
					     "fleet revoke",
					     "fleet host-witnesses"};
	bool is_direct = option_value(args, "--from") || args->address || strcmp(c->words, "login") == 0;

	for (size_t i = 0; i < ARRAY_LEN(direct); i++) {
		size_t n = strlen(direct[i]);

		is_direct |= strncmp(c->words, direct[i], n) == 0 && (c->words[n] == ' ' || !c->words[n]);
	}
	if (!name_is_valid(args->site))
		return err_set(e, PROTO_E_INVALID, "--site: invalid name '%.64s' (kedge fleet status)", args->site);
	if (is_direct)
		return err_set(e, PROTO_E_INVALID, "kedge %s does not work through a hub: run it at the site",
			       c->words);
	rpc_relay_to(args->site);
	return 0;
}

static int command_fleet_token(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	char token[PATH_BYTES_MAX];
	uint64_t seconds = 0;
	int rc;

	if (args->expires && !duration_parse(args->expires, &seconds))
		return err_set(e, PROTO_E_INVALID, "--expires: invalid duration '%.40s': use a value such as 1h or 30d",
			       args->expires);
	rc = ask_call(args, ASK_CHANGE, "fleet-site.token",
		      ARGS(ARG_STR("name", args->words[0]), ARG_IF(args->expires, ARG_U64("expires_sec", seconds)),
			   ARG_STR("address", args->address)),
		      &answer, e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("%s\n", text_of(answer.result, "token", token, sizeof token));
	rpc_free(&answer);
	return rc;
}

int fleet_parse_token(const char *token, struct fleet_link_spec *ret, struct err *e)
{
	if (fleet_token_parse(token, ret))
		return 0;
	return err_set(e, PROTO_E_INVALID,
		       "invalid enrolment token: copy the whole line that 'kedge fleet token' printed");
}

int fleet_parse_proxy(const char *proxy, struct fleet_link_spec *ret, struct err *e)
{
	struct fleet_address addresses[FLEET_ADDRESSES_MAX];
	const char *at = strrchr(proxy, '@'), *address = at ? at + 1 : proxy;

	if (strlen(proxy) >= sizeof ret->proxy || strstr(proxy, "://") ||
	    fleet_addresses_parse(address, addresses) != 1)
		return err_set(e, PROTO_E_INVALID, "invalid proxy: use HOST:PORT or USER:PASSWORD@HOST:PORT");
	text_fit(ret->proxy, sizeof ret->proxy, address);
	(void)snprintf(ret->proxy_login, sizeof ret->proxy_login, "%.*s", at ? (int)(at - proxy) : 0, proxy);
	return 0;
}

#define LINK_ARGS ARG_STR("kind", FLEET_LINK_KIND), ARG_STR("name", FLEET_LINK_NAME)

int fleet_create_link(const struct args *args, const struct fleet_link_spec *link, struct err *e)
{
	struct rpc_answer answer = {0};
	struct buf params = {0};
	int rc = ask_call(args, ASK_READ, "resource.get", ARGS(LINK_ARGS), &answer, e);
	struct pack p;

	rpc_free(&answer);
	if (rc == 0)
		return err_set(e, PROTO_E_EXISTS,
			       "this cluster already has a hub: first run kedge fleet-link rm " FLEET_LINK_NAME);
	if (rc != PROTO_E_NOT_FOUND)
		return rc;
	ask_begin(&p, &params);
	pack_key(&p, "documents");
	pack_array(&p);
	pack_map(&p);
	call_pack(&p, ARGS(LINK_ARGS, ARG_STR("where", "enrol"), ARG_STR("site", link->site),
			   ARG_STR("addresses", link->addresses), ARG_STR("token", link->token),
			   ARG_STR("role", link->role), ARG_IF(link->proxy[0], ARG_STR("proxy", link->proxy)),
			   ARG_IF(link->proxy_login[0], ARG_STR("proxy-login", link->proxy_login)),
			   ARG_IF(link->witness, ARG_BOOL("witness", true)),
			   ARG_IF(link->delegate_identity, ARG_BOOL("delegate-identity", true)),
			   ARG_IF(link->delegate_secrets, ARG_BOOL("delegate-secrets", true))));
	pack_end(&p);
	pack_end(&p);
	rc = ask_change(args, "resource.apply", &p, &answer, e);
	rpc_free(&answer);
	return rc;
}

static int look_at_link(struct follow *f, struct err *e)
{
	const struct msgpack_object *status = unpack_key(f->result, "status");
	char text[REASON_BYTES_MAX];

	if (strcmp(text_of(status, "state", text, sizeof text), "connected") == 0)
		return 0;
	if (text_of(status, "error", text, sizeof text)[0] && strcmp(text, f->progress) != 0 && !f->args->json)
		print_warning("%s; retrying", text);
	return err_set(e, PROTO_E_NOT_YET, "%s", text[0] ? text : "the hub has not responded");
}

static int await_hub(const struct args *args, struct err *e)
{
	struct follow f = FOLLOW(args, look_at_link, .method = "resource.get", .params = ARGS(LINK_ARGS),
				 .every = POLL_EVERY, .pauses_first = true, .end = wait_end(args, ENROL_TIME));
	int rc = cli_follow(&f, e);

	if (rc == PROTO_E_NOT_YET)
		(void)err_set(e, rc, "%s; the site keeps trying (kedge fleet-link show " FLEET_LINK_NAME ")",
			      f.progress);
	return rc;
}

static int command_fleet_enrol(const struct args *args, struct err *e)
{
	struct fleet_link_spec link = {0};
	char line[PATH_BYTES_MAX];
	int rc;

	if (strcmp(args->words[0], "-") != 0 || !input_read_line(line, sizeof line))
		text_fit(line, sizeof line, args->words[0]);
	text_fit(link.role, sizeof link.role, args->role ? args->role : "viewer");
	link.witness = option_value(args, "--witness") != NULL;
	link.delegate_identity = option_value(args, "--delegate-identity") != NULL;
	link.delegate_secrets = option_value(args, "--delegate-secrets") != NULL;
	if (fleet_delegation_mistake(&link))
		return err_set(e, PROTO_E_INVALID, "--%s (--role)", fleet_delegation_mistake(&link));
	rc = fleet_parse_token(text_line(line), &link, e);
	if (rc == 0 && option_value(args, "--proxy"))
		rc = fleet_parse_proxy(option_value(args, "--proxy"), &link, e);
	if (rc == 0)
		rc = fleet_create_link(args, &link, e);
	if (rc == 0 && !args->no_wait)
		rc = await_hub(args, e);
	if (rc == 0)
		(void)printf(args->json ? "{\"site\": \"%s\", \"state\": \"%s\", \"role\": \"%s\"}\n"
					: "site %s is %s; the hub has the role %s\n",
			     link.site, args->no_wait ? "connecting" : "connected", link.role);
	return rc;
}

static int write_line(const char *dir, const char *name, const char *line, struct err *e)
{
	char path[PATH_BYTES_MAX];

	(void)snprintf(path, sizeof path, "%s/%s", dir, name);
	return file_replace(path, line, strlen(line), 0600, e);
}

static int command_fleet_host_witnesses(const struct args *args, struct err *e)
{
	const char *dir = args->dir ? args->dir : FLEET_HOST_DIR, *listen = args->listen ? args->listen : "0.0.0.0";
	char line[PATH_BYTES_MAX], address[PATH_BYTES_MAX];
	struct fleet_link_spec link = {0};

	if (strcmp(args->words[0], "-") != 0 || !input_read_line(line, sizeof line))
		text_fit(line, sizeof line, args->words[0]);
	(void)snprintf(address, sizeof address, strchr(listen, ':') ? "[%s]:1" : "%s:1", listen);
	if (net_address_check(address, NULL) < 0)
		return err_set(e, PROTO_E_INVALID, "--listen: expected an IP address without a port");
	if (fleet_parse_token(text_line(line), &link, e) < 0 || file_make_folder(dir, 0700, e) < 0 ||
	    write_line(dir, FLEET_HOST_LISTEN_FILE, listen, e) < 0 ||
	    write_line(dir, FLEET_HOST_TOKEN_FILE, line, e) < 0)
		return e->code;
	(void)printf(args->json
			     ? "{\"site\": \"%s\"}\n"
			     : "witness host %s is set up; start it with: systemctl enable --now kedge-witness-host\n",
		     link.site);
	return 0;
}

static const struct command fleet_commands[] = {
	{"fleet status", "[SITE] [--label NAME=VALUE] [--problem PROBLEM] [--csv]",
	 "show the sites and rollouts of this hub",
	 "For an offline site, the last report is shown. PROBLEM is any, offline, critical, nodes, rollout,\n"
	 "drift, witness, revocation, replaced, backups, failover, update, version or address. To run a\n"
	 "command at a site:\n"
	 "  kedge --site shop-12 vm ls",
	 "--label --problem --csv", 1 | MAY_LACK_LAST, command_fleet_status},
	{"fleet availability", "[SITE] [--label NAME=VALUE] [--csv]",
	 "show the availability and incidents of each site",
	 "LOWEST is the availability of the site's worst VM, in this and the previous month. For all VMs:\n"
	 "  kedge --site shop-12 availability",
	 "--label --csv", 1 | MAY_LACK_LAST, command_fleet_availability},
	{"fleet plan", "-f FILE [SITE]", "show what the rollouts in a file would do at their sites",
	 "Each selected site makes a dry run. Sites in the file take precedence over the stored ones.\n"
	 "Exits with 2 if a site refuses the documents, or if all are offline.",
	 "-f", 1 | MAY_LACK_LAST, command_fleet_plan},
	{"fleet revert", "ROLLOUT [--wait] [--dry-run]", "return to the last earlier documents that completed",
	 "Sets revert: true, which lasts until the rollout gets new documents, or revert: false.", "--wait --dry-run",
	 1, command_fleet_revert},
	{"fleet approve", "ROLLOUT", "open the ring that awaits approval",
	 "The approval covers the present documents. Rings are listed in the rollout's approve-rings.", "", 1,
	 command_fleet_approve},
	{"fleet retry", "ROLLOUT SITE", "apply a rollout again at one site",
	 "Also corrects drift, and resumes a rollout that this site has stopped.", "", 2, command_fleet_retry},
	{"fleet resume", "SITE", "send a replaced site its rollouts without restoring its data",
	 "The rollouts then create blank VMs. A site that is rebuilt from its backups needs no such command.", "", 1,
	 command_fleet_resume},
	{"fleet revoke", "USER [--cancel] [--dry-run]",
	 "end a person's sessions, logins and tokens at the hub and at every site",
	 "  kedge fleet revoke corp/anna.adler@example.com\n"
	 "A site that is offline gets it when it returns. A site must have given the hub the role admin.\n"
	 "Disable the account first, or the person can log in again. --cancel sends it to no further site.",
	 "--cancel --dry-run", 1 | PREVIEWS, command_fleet_revoke},
	{"fleet revocations", "[USER]", "show which sites have ended the access of people",
	 "With USER, as it was typed in kedge fleet revoke, it lists the sites.", "", 1 | MAY_LACK_LAST,
	 command_fleet_revocations},
	{"fleet offer", "DIRECTORY [VERSION]", "give the sites of this hub an update of the host image",
	 "DIRECTORY is a copy of the build's directory updates. The newest version is the default, and\n"
	 "replaces the earlier offer. Sites use it if they cannot reach their update server. To withdraw it:\n"
	 "  kedge image rm fleet-update-list",
	 "", 2 | MAY_LACK_LAST, command_fleet_offer},
	{"fleet offered", "", "show the version of the host image that this site's hub offers",
	 "With --json, it adds the signed list of files, which each node verifies.", "", 0, command_fleet_offered},
	{"fleet token", "SITE [--address HOST:PORT,...] [--expires 7d]", "print a token for enrolling one site",
	 "Creates the site if necessary. The token can be used once; treat it like a password. Specify\n"
	 "--address if sites reach the hub by DNS names or through NAT. To revoke a site or its token:\n"
	 "  kedge fleet-site rm shop-12",
	 "--address --expires", 1, command_fleet_token},
	{"fleet enrol",
	 "[--role viewer|auditor|operator|admin] [--delegate-identity] [--delegate-secrets] [--proxy HOST:PORT] "
	 "[--witness] [--no-wait] TOKEN|-",
	 "connect this cluster to a hub",
	 "The role is the most that the hub may do here; the default is viewer. With - the token is read\n"
	 "from standard input. --witness takes a witness from a host of the hub. --delegate-identity lets\n"
	 "the hub's admins define identity providers here, and --delegate-secrets lets them run containers\n"
	 "with secrets under the role operator. To leave the fleet:\n"
	 "  kedge fleet-link rm hub",
	 "--role --delegate-identity --delegate-secrets --proxy --witness --no-wait", 1, command_fleet_enrol},
	{"fleet host-witnesses", "[--dir DIR] [--listen IP] TOKEN|-", "make this machine a host of witnesses for a hub",
	 "The token is that of a fleet-site with a witness-address. The machine needs only the package\n"
	 "kedge-witness.",
	 "--dir --listen", 1, command_fleet_host_witnesses},
	{"seed", "[--dir DIR] [--name NODE] [--dry-run] FILE", "form or join a cluster, and enrol it, from a seed file",
	 "Use the same file on every machine of a site, in any order. Each finds its entry by its IP address,\n"
	 "or by --name. The command waits for the first node, and can be repeated. --dry-run only checks the\n"
	 "file. The package runs it at boot if /etc/kedge/seed.yaml exists.",
	 "--dir --name --dry-run", 1, command_seed},
	{0},
};

static const struct cli_group cli_groups[] = {{fleet_commands, .before = "cert issue"}, {0}};

static const struct cli_option cli_options[] = {{.name = "--proxy", .has_value = true},
						{.name = "--problem", .has_value = true},
						{.name = "--csv"},
						{.name = "--witness"},
						{.name = "--delegate-identity"},
						{.name = "--delegate-secrets"},
						{0}};

static const struct cli_section cli_sections[] = {{"Fleet", " fleet seed fleet-site fleet-rollout fleet-link "}, {0}};

/* A hub of the previous release replaces all secrets of a site with those of the document. It lists no names. */
static int check_secrets_merge(const struct args *args, void *spec, struct err *e)
{
	const struct fleet_site_spec *site = spec;
	struct rpc_answer answer = {0};
	int rc;

	if (!site->secrets[0] || strcmp(site->secrets, VALUE_KEPT) == 0 || strcmp(site->secrets, "none") == 0 ||
	    release_check(args, e) >= FEATURE_FLEET_RUNS)
		return 0;
	rc = ask_call(args, ASK_READ, "resource.get",
		      ARGS(ARG_STR("kind", FLEET_SITE_KIND), ARG_STR("name", site->name)), &answer, e);
	if (unpack_is_str(unpack_key(unpack_key(answer.result, "spec"), "secrets")) &&
	    !unpack_key(unpack_key(answer.result, "status"), "secrets"))
		rc = release_require(args, FEATURE_FLEET_RUNS, "changing the secrets of a site by name", e);
	rpc_free(&answer);
	return rc == PROTO_E_NOT_FOUND ? 0 : rc;
}

static const struct cli_kind cli_kinds[] = {
	{&fleet_site_kind, .complete = check_secrets_merge},
	{&fleet_rollout_kind, .complete = rollout_warn, .is_awaited = true, .wait_sec = 86400},
	{0}};

const struct cli_feature fleet_cli[] = {{
	.groups = cli_groups,
	.options = cli_options,
	.sections = cli_sections,
	.kinds = cli_kinds,
	.select_site = fleet_select_site,
}};
