/* SPDX-License-Identifier: Apache-2.0
 * Reads the firewall of a Proxmox VE VM, as pve-firewall(8) describes its .fw file.
 *
 * Each direction has a policy, and rules that are exceptions to it. That is Kedge's model: a rule that allows something
 * blocks the rest. The firewall is converted as a whole or not at all, because a missing rule could block a service
 * or open one. */
#include "cli/convert/proxmox.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

constexpr uint64_t PORT_MAX = 65535;

struct direction {
	const char *field;
	bool drops; /* its policy */
	bool has_exception, repeats_policy;
};

struct firewall {
	struct direction in, out;
	enum { SECTION_OTHER, SECTION_OPTIONS, SECTION_RULES } section;
	bool is_enabled, has_rules;
	size_t n_nics, n;
	struct buf yaml;
};

struct rule {
	char *peers, *ports; /* lists with commas, or nullptr */
	const char *protocol;
};

/* ---- values ---- */

static bool is_subnet(const char *text)
{
	size_t n = strcspn(text, "/");
	bool is_v6 = strchr(text, ':');
	char address[INET6_ADDRSTRLEN];
	uint64_t bits = 0;

	(void)snprintf(address, sizeof address, "%.*s", (int)n, text);
	return strlen(text) < sizeof address &&
	       inet_pton(is_v6 ? AF_INET6 : AF_INET, address, &(struct in6_addr){0}) == 1 &&
	       (!text[n] || (machine_number(text + n + 1, 1, &bits) && bits <= (is_v6 ? 128U : 32U)));
}

static bool is_listed(const char *word, const char *const *words)
{
	while (*words && strcmp(word, *words) != 0)
		words++;
	return *words != nullptr;
}

/* Appends the field `ports` for a list such as "80,8000:8100". */
static bool write_ports(char *list, struct buf *ret)
{
	for (size_t n = 0; list; n++) {
		char *end = strsep(&list, ",");
		const char *start = strsep(&end, ":");
		uint64_t first = 0, last = 0;

		if (n == FIREWALL_PORTS_MAX || !machine_number(start, 1, &first) ||
		    !machine_number(end ? end : start, 1, &last) || first == 0 || first > last || last > PORT_MAX)
			return false;
		buf_printf(ret, "%s%u", n ? ", " : ", ports: [", (unsigned)first);
		if (last > first)
			buf_printf(ret, "-%u", (unsigned)last);
	}
	buf_printf(ret, "]");
	return true;
}

/* Appends the fields that select the traffic of @r. */
static bool write_traffic(const struct rule *r, struct buf *ret)
{
	static const char *const with_ports[] = {"tcp", "udp", nullptr};
	static const char *const others[] = {"icmp", "gre", "esp", "ah", "ospf", "pim", "vrrp", "sctp", nullptr};

	if (!r->protocol)
		return !r->ports;
	buf_printf(ret, ", protocol: %s", r->protocol);
	if (is_listed(r->protocol, with_ports))
		return !r->ports || write_ports(r->ports, ret);
	return !r->ports && is_listed(r->protocol, others);
}

/* Appends the same for a macro. */
static bool write_macro(const char *name, struct buf *ret)
{
	static const char *const macros[][2] = {
		{"DNS", "ports: [53, 53/udp]"}, {"HTTP", "ports: [80]"},         {"HTTPS", "ports: [443]"},
		{"IMAPS", "ports: [993]"},      {"MSSQL", "ports: [1433]"},      {"MySQL", "ports: [3306]"},
		{"NTP", "ports: [123/udp]"},    {"PostgreSQL", "ports: [5432]"}, {"Ping", "protocol: icmp"},
		{"RDP", "ports: [3389]"},       {"SMTP", "ports: [25]"},         {"SSH", "ports: [22]"},
		{"Web", "ports: [80, 443]"}};

	for (size_t i = 0; i < ARRAY_LEN(macros); i++)
		if (strcasecmp(name, macros[i][0]) == 0) {
			buf_printf(ret, ", %s", macros[i][1]);
			return true;
		}
	return false;
}

/* ---- lines ---- */

/* Reads options such as "-p tcp" from the words that strtok_r() has left in @save. */
static bool read_options(const struct firewall *f, const struct direction *d, char **save, struct rule *ret)
{
	for (const char *name; (name = strtok_r(nullptr, " \t", save));) {
		char *value = strtok_r(nullptr, " \t", save);

		name += strspn(name, "-");
		if (!value)
			return false;
		if (strcmp(name, d == &f->in ? "source" : "dest") == 0)
			ret->peers = value;
		else if (strcmp(name, "dport") == 0)
			ret->ports = value;
		else if (strcmp(name, "p") == 0 || strcmp(name, "proto") == 0)
			ret->protocol = value;
		else if (strcmp(name, "log") != 0 && (strcmp(name, "i") != 0 || f->n_nics > 1))
			return false;
	}
	return true;
}

/* Adds a rule for each of the @peers, as an exception to the policy of @d. */
static bool add_exceptions(struct firewall *f, struct direction *d, char *peers, const struct buf *traffic)
{
	do {
		const char *peer = strsep(&peers, ",");

		if (peer && !is_subnet(peer))
			return false;
		buf_printf(&f->yaml, "- {%s: \"%s\"", d->field, peer ? peer : "any");
		buf_append(&f->yaml, traffic->data, traffic->len);
		buf_printf(&f->yaml, "%s}\n", d->drops ? "" : ", deny: true");
		f->n++;
	} while (peers);
	d->has_exception = true;
	return true;
}

/* @action is a word such as "ACCEPT" or "SSH(ACCEPT)". A rule that repeats the policy has no effect unless an
 * exception follows it. */
static bool add_rule(struct firewall *f, struct direction *d, char *action, char **save)
{
	static const char *const drops[] = {"DROP", "REJECT", nullptr};
	const char *macro = strchr(action, '(') ? strsep(&action, "(") : nullptr;
	struct buf traffic = {0};
	struct rule r = {0};
	bool is_converted;

	action[strcspn(action, ")")] = '\0';
	if (!is_listed(action, drops) && strcmp(action, "ACCEPT") != 0)
		return false;
	if (is_listed(action, drops) == d->drops) {
		d->repeats_policy = true;
		return true;
	}
	is_converted =
		!d->repeats_policy && read_options(f, d, save, &r) &&
		(macro ? !r.protocol && !r.ports && write_macro(macro, &traffic) : write_traffic(&r, &traffic)) &&
		add_exceptions(f, d, r.peers, &traffic);
	buf_free(&traffic);
	return is_converted;
}

static bool read_rule(struct firewall *f, char *line)
{
	char *save = nullptr, *action;
	const char *direction = strtok_r(line, " \t", &save);

	f->has_rules = true;
	action = direction ? strtok_r(nullptr, " \t", &save) : nullptr;
	if (!action || (strcasecmp(direction, "in") != 0 && strcasecmp(direction, "out") != 0))
		return false;
	return add_rule(f, strcasecmp(direction, "in") == 0 ? &f->in : &f->out, action, &save);
}

static bool read_option(struct firewall *f, char *line)
{
	const char *key = strsep(&line, ":"), *value = line ? text_line(line) : "";
	struct direction *d = strcmp(key, "policy_in") == 0    ? &f->in
			      : strcmp(key, "policy_out") == 0 ? &f->out
							       : nullptr;

	if (strcmp(key, "enable") == 0)
		f->is_enabled = proxmox_is_true(value);
	if (d)
		d->drops = strcasecmp(value, "ACCEPT") != 0;
	return !d || !f->has_rules;
}

/* False: Kedge has no counterpart of @line. A rule that begins with '|' is disabled. */
static bool read_line(struct firewall *f, char *line)
{
	line = text_line(strsep(&line, "#\r"));
	if (line[0] == '[')
		f->section = strcasecmp(line, "[OPTIONS]") == 0 ? SECTION_OPTIONS
			     : strcasecmp(line, "[RULES]") == 0 ? SECTION_RULES
								: SECTION_OTHER;
	if (!line[0] || line[0] == '[' || line[0] == '|' || f->section == SECTION_OTHER)
		return true;
	return f->section == SECTION_OPTIONS ? read_option(f, line) : read_rule(f, line);
}

/* ---- the file ---- */

/* Returns the number of the first line that Kedge has no counterpart of, or 0. */
static size_t convert(char *text, struct firewall *f)
{
	size_t failed = 0;

	for (size_t line = 1; text; line++)
		if (!read_line(f, strsep(&text, "\n")) && !failed)
			failed = line;
	for (size_t i = 0; i < 2; i++) {
		const struct direction *d = i ? &f->out : &f->in;

		if (d->drops && !d->has_exception) {
			buf_printf(&f->yaml, "- {%s: any, deny: true}\n", d->field);
			f->n++;
		}
	}
	buf_append(&f->yaml, "", 1);
	return failed;
}

static void take_rules(const struct firewall *f, size_t failed, size_t n_filtered, struct appliance *a,
		       struct machine *m)
{
	static const char lost[] = "the firewall, so nothing is blocked (kedge vm firewall)";

	if (failed) {
		appliance_leave_out(a, "%s: %s: line %zu of its .fw file has no counterpart", m->name, lost, failed);
	} else if (n_filtered < m->n_nics) {
		appliance_leave_out(a, "%s: %s: it applies only to some NICs", m->name, lost);
	} else if (f->n > FIREWALL_RULES_MAX || f->yaml.len > sizeof m->settings.firewall) {
		appliance_leave_out(a, "%s: %s: it has too many rules", m->name, lost);
	} else if (f->n > 0) {
		memcpy(m->settings.firewall, f->yaml.data, f->yaml.len);
		appliance_note_change(a, "%s: its firewall applies even if the datacenter's was off, and ping may pass",
				      m->name);
	}
}

void proxmox_read_firewall(char *text, struct appliance *a, struct machine *m)
{
	struct firewall f = {.in = {.field = "from", .drops = true}, .out = {.field = "to"}, .n_nics = m->n_nics};
	size_t n_filtered = 0, failed;

	for (size_t i = 0; i < m->n_nics; i++)
		n_filtered += m->nics[i].is_filtered;
	if (n_filtered == 0)
		return;
	if (!text) {
		appliance_leave_out(a, "%s: any firewall rules, which are in /etc/pve/firewall/VMID.fw", m->name);
		return;
	}
	failed = convert(text, &f);
	if (f.is_enabled)
		take_rules(&f, failed, n_filtered, a, m);
	buf_free(&f.yaml);
}
