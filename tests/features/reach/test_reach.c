/* SPDX-License-Identifier: Apache-2.0
 * The diagnosis against real packets: generated rules and flows, and a fault at each step. */
#include "features/reach/diagnosis.h"

#include "net/lan/drops.h"
#include "net/lan/filter.h"
#include "net/lan/tables.h"
#include "tests/unit/net/lan_fixture.h"

#include <errno.h>
#include <netinet/in.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "stage.h"

#define ROUNDS     12
#define FLOWS      12
#define LONG_MS    60000
#define ANY(array) ((array)[next_random() % ARRAY_LEN(array)])

static bool is_tap;
static uint64_t seed, random_state;
static struct reach_nic nic;
static struct reach_peer peer;
static struct reach_report report;

static uint32_t next_random(void)
{
	random_state = random_state * 6364136223846793005u + 1442695040888963407u;
	return (uint32_t)(random_state >> 33);
}

static bool describe_rule(void *, bool, unsigned index, struct buf *ret)
{
	buf_printf(ret, "#%u", index);
	return true;
}

static void guard(void)
{
	struct err e = {0};

	if (filter_guest(STAGE_DEVICE, is_tap, MAC, &nic.limits, &e) < 0)
		fail_msg("%s", e.text);
}

static void reset_nic(void)
{
	nic = (struct reach_nic){
		.device = STAGE_DEVICE, .mac = MAC, .network = "lan", .addresses = "fd07::57, 10.7.0.57"};
}

static const struct reach_step *diagnose(const char *host, const struct lan_flow *flow, usec_t patience)
{
	static struct reach_question q;
	const struct reach_step *step = report.steps;

	q = (struct reach_question){.vm = "web",
				    .in = flow->in,
				    .protocol = flow->protocol,
				    .port = flow->port,
				    .patience = patience,
				    .n_nics = 1,
				    .nics = &nic,
				    .describe_rule = describe_rule};
	q.peer = peer;
	text_fit(q.host, sizeof q.host, host);
	reach_diagnose(&q, &report);
	while (step->result != report.result)
		step++;
	return report.result == REACH_PASSED ? &report.steps[report.n - 1] : step;
}

/* ---- generated ---- */

static void generate_rules(void)
{
	static const char *const nets[] = {
		"",          "",        "10.7.0.0/24", "10.7.0.9", "10.7.0.129/25", "0.0.0.0/0", "198.51.100.0/25",
		"fd07::/64", "fd09::9", "fd00::/12"};
	static const uint16_t ranges[][2] = {{0, 0}, {0, 0}, {0, 0}, {22, 22}, {23, 443}, {8000, 8100}, {1, 65535}};
	static const uint8_t protocols[] = {0, 0, IPPROTO_TCP, IPPROTO_UDP, IPPROTO_ICMP, IPPROTO_ESP};

	reset_nic();
	nic.limits.filters_ping = next_random() % 2;
	nic.limits.n = 1 + next_random() % 8;
	if (next_random() % 2)
		text_fit(nic.limits.address, sizeof nic.limits.address, "10.7.0.57");
	for (size_t i = 0; i < nic.limits.n; i++) {
		struct lan_rule *rule = &nic.limits.rules[i];
		const uint16_t *range = ANY(ranges);

		*rule = (struct lan_rule){.first = range[0], .last = range[1], .index = (uint16_t)i};
		rule->in = next_random() % 2;
		rule->denies = next_random() % 5 < 2;
		rule->is_udp = range[0] && next_random() % 2;
		rule->protocol = range[0] ? 0 : ANY(protocols);
		text_fit(rule->net, sizeof rule->net, ANY(nets));
	}
	guard();
}

static struct lan_flow generate_flow(void)
{
	static const char *const hosts[] = {"10.7.0.9",       "10.7.0.130", "198.51.100.9",
					    "198.51.100.200", "fd07::9",    "fd09::9"};
	static const uint8_t protocols[] = {IPPROTO_TCP, IPPROTO_TCP, IPPROTO_UDP, IPPROTO_ICMP};
	struct lan_flow flow = {.in = next_random() % 2};

	flow.protocol = ANY(protocols);
	assert_true(lan_ip_parse(ANY(hosts), &flow.peer));
	if (flow.protocol != IPPROTO_ICMP)
		flow.port = next_random() % 4 ? ANY(stage_ports) : CLOSED_PORT;
	return flow;
}

static bool find_drop(const char *host, const struct lan_flow *flow, struct drop *ret)
{
	const uint8_t protocol = flow->protocol == IPPROTO_ICMP && flow->peer.is_v6 ? IPPROTO_ICMPV6 : flow->protocol;
	struct buf drops = {0};
	bool is_found = false;

	filter_read_drops(STAGE_DEVICE, &drops);
	for (size_t i = 0; i < drops.len / sizeof *ret && !is_found; i++) {
		memcpy(ret, drops.data + i * sizeof *ret, sizeof *ret);
		is_found = strcmp(flow->in ? ret->from : ret->to, host) == 0 && ret->protocol == protocol &&
			   ret->port == flow->port;
	}
	buf_free(&drops);
	return is_found;
}

/* The kernel must have dropped the real packet, for the reason that the diagnosis gives. */
static bool is_dropped_so(const char *host, const struct lan_flow *flow, const char *text)
{
	const usec_t end = clock_boottime() + LONG_MS * USEC_PER_MS;
	const int fd = stage_send(flow);
	char expected[64];
	struct drop d = {0};

	while (!find_drop(host, flow, &d) && clock_boottime() < end)
		(void)usleep(2000);
	if (d.reason == (flow->in ? DROP_DENIED_IN : DROP_DENIED_OUT))
		(void)snprintf(expected, sizeof expected, "rule %u of web (#%u) denies", d.rule, d.rule);
	else
		(void)snprintf(expected, sizeof expected, "no %s rule of web allows",
			       filter_directions[d.reason == DROP_UNMATCHED_IN]);
	return stage_finish(fd, 0) == -ETIMEDOUT && clock_boottime() < end && strstr(text, expected);
}

static bool agrees(const char *host, const struct lan_flow *flow, const struct reach_step *step)
{
	if (strcmp(step->name, "rule") == 0)
		return is_dropped_so(host, flow, step->text);
	if (step->result == REACH_UNVERIFIED && !(flow->in && strstr(step->text, "routers on its way")))
		return false;
	if (step->result == REACH_FAILED && !strstr(step->text, "refuses"))
		return false;
	return stage_finish(stage_send(flow), LONG_MS) == (step->result == REACH_FAILED ? -ECONNREFUSED : 0);
}

/* A slow machine can only make a response late, so a result that rests on silence gets more time until it is right. */
static const struct reach_step *diagnose_until(const char *host, const struct lan_flow *flow, enum reach_result result,
					       const char *name, const char *text)
{
	const struct reach_step *step = NULL;

	for (usec_t patience = 40 * USEC_PER_MS; patience < 20 * USEC_PER_SEC; patience *= 3) {
		step = diagnose(host, flow, patience);
		if (step->result == result && strcmp(step->name, name) == 0 && strstr(step->text, text))
			break;
	}
	return step;
}

static void generated_flows(void **)
{
	unsigned results[REACH_FAILED + 1] = {0};

	for (int round = 0; round < ROUNDS; round++) {
		generate_rules();
		for (int i = 0; i < FLOWS; i++) {
			const struct lan_flow flow = generate_flow();
			char host[LAN_ADDRESS_BYTES_MAX];
			const bool is_routed =
				!lan_ip_within(&flow.peer, "10.0.0.0/8") && !lan_ip_within(&flow.peer, "fd07::/16");
			const bool is_silent =
				flow.in && is_routed && flow.port != CLOSED_PORT &&
				lan_rules_judge(nic.limits.rules, nic.limits.n, nic.limits.filters_ping, &flow).passes;
			const struct reach_step *step =
				is_silent ? diagnose_until(lan_ip_format(&flow.peer, host), &flow, REACH_UNVERIFIED,
							   "host", "routers")
					  : diagnose(lan_ip_format(&flow.peer, host), &flow, LONG_MS * USEC_PER_MS);

			if (!agrees(host, &flow, step))
				fail_msg("seed %llu, round %d: %s %s protocol %u port %u: %s: %s",
					 (unsigned long long)seed, round, flow.in ? "from" : "to", host, flow.protocol,
					 flow.port, step->name, step->text);
			results[step->result]++;
		}
	}
	assert_true(results[REACH_PASSED] > 0 && results[REACH_FAILED] > 0);
}

/* ---- faults ---- */

#define GUEST_FIREWALL \
	"nft 'table inet f { chain i { type filter hook input priority 0; meta l4proto { 1, 6 } drop; }; }'"
#define PEER_DROPS  "nft 'table inet f { chain i { type filter hook input priority 0; th dport { 53, 443 } drop; }; }'"
#define NO_FIREWALL "nft delete table inet f"
#define DEFAULT_ROUTE "ip route replace default via 10.7.0.254"

static const struct fault {
	const char *plant, *repair;
	enum side side;
	const char *host;
	enum reach_result result;
	bool in;
	const char *step, *text;
} faults[] = {
	{"ip route del default", DEFAULT_ROUTE, GUEST, "198.51.100.9", REACH_FAILED, false, "route", "no route"},
	{"ip route del default", DEFAULT_ROUTE, GUEST, "198.51.100.9", REACH_FAILED, true, "route", "no route"},
	{"ip route add unreachable 10.7.0.9", "ip route del 10.7.0.9", GUEST, "10.7.0.9", REACH_FAILED, false, "route",
	 "no route"},
	{"ip route replace default via 10.7.0.253", DEFAULT_ROUTE, GUEST, "198.51.100.9", REACH_FAILED, false, "route",
	 "nothing responds at 10.7.0.253"},
	{"true", "true", GUEST, "10.7.0.77", REACH_FAILED, false, "route", "expects 10.7.0.77 in network lan"},
	{"true", "true", GUEST, "fd07::77", REACH_FAILED, false, "route", "expects fd07::77 in network lan"},
	{GUEST_FIREWALL, NO_FIREWALL, GUEST, "10.7.0.9", REACH_UNVERIFIED, false, "route", "hides its routes"},
	{GUEST_FIREWALL, NO_FIREWALL, GUEST, "10.7.0.9", REACH_FAILED, true, "service", "its own firewall"},
	{PEER_DROPS, NO_FIREWALL, PEERS, "198.51.100.9", REACH_FAILED, false, "host", "does not respond"},
	{"sysctl -qw net.ipv4.ip_forward=1; ip route add prohibit 203.0.113.9", "ip route del 203.0.113.9", PEERS,
	 "203.0.113.9", REACH_FAILED, false, "host", "10.7.0.254 reports"},
	{"true", "true", GUEST, "shop.example", REACH_PASSED, false, "host", "198.51.100.9 accepts"},
	{"true", "true", GUEST, "typo.example", REACH_FAILED, false, "dns", "has no address for typo.example"},
	{PEER_DROPS, NO_FIREWALL, PEERS, "shop.example", REACH_FAILED, false, "dns", "10.7.0.254 does not respond"},
	{"ip addr del 10.7.0.57/24 dev eth0", "ip addr add 10.7.0.57/24 dev eth0; " DEFAULT_ROUTE, GUEST, "10.7.0.9",
	 REACH_FAILED, false, "address", "does not respond at 10.7.0.57"},
};

static void expect(const char *host, bool in, enum reach_result result, const char *name, const char *text)
{
	const struct lan_flow flow = {.in = in, .protocol = IPPROTO_TCP, .port = 443};
	const struct reach_step *step = diagnose_until(host, &flow, result, name, text);

	if (step->result != result || strcmp(step->name, name) != 0 || !strstr(step->text, text))
		fail_msg("%s: expected %s: %s, not %s: %s", host, name, text, step->name, step->text);
}

/* The inbound rule would drop the DNS server's response, if it did not count as one. */
static void faults_beyond_the_nic(void **)
{
	reset_nic();
	text_fit(nic.dns, sizeof nic.dns, "10.7.0.254");
	nic.limits.n = 1;
	nic.limits.rules[0] = (struct lan_rule){.in = true, .first = 443, .last = 443};
	guard();
	for (const struct fault *f = faults; f < faults + ARRAY_LEN(faults); f++) {
		stage_run(f->side, f->plant);
		expect(f->host, f->in, f->result, f->step, f->text);
		stage_run(f->side, f->repair);
		stage_run(GUEST, "ip neigh flush all");
	}
}

static void the_peer_is_another_host(void **)
{
	reset_nic();
	guard();
	peer = (struct reach_peer){.name = "plc", .macs = OTHER};
	expect("10.7.0.9", false, REACH_FAILED, "route", "and not to VM plc");
	expect("10.7.0.9", true, REACH_FAILED, "route", "and not to VM plc");
	peer = (struct reach_peer){0};
}

static void faults_at_the_nic(void **)
{
	struct err e = {0};

	reset_nic();
	text_fit(nic.limits.address, sizeof nic.limits.address, "10.7.0.58");
	guard();
	expect("10.7.0.9", false, REACH_FAILED, "anti-spoofing", "uses 10.7.0.57, but the NIC has 10.7.0.58");
	nic.limits.options.n_extra = 1;
	text_fit(nic.limits.options.extra[0], sizeof nic.limits.options.extra[0], "10.7.0.56/30");
	guard();
	expect("10.7.0.9", false, REACH_PASSED, "host", "accepts");
	assert_int_equal(filter_foreign(STAGE_DEVICE, is_tap, (const char *const[]){"10.7.0.48/28", "10.7.0.57", NULL},
					false, &e),
			 0);
	expect("10.7.0.9", false, REACH_FAILED, "anti-spoofing", "assigned to another VM");
	assert_int_equal(filter_foreign(STAGE_DEVICE, is_tap, (const char *const[]){NULL}, false, &e), 0);

	reset_nic();
	nic.limits.n = 1;
	nic.limits.rules[0] = (struct lan_rule){.first = 443, .last = 443};
	guard();
	text_fit(nic.dns, sizeof nic.dns, "10.7.0.254");
	expect("shop.example", false, REACH_FAILED, "dns", "to=10.7.0.254 ports=53/udp");
	nic.limits.options.is_unplugged = true;
	expect("10.7.0.9", false, REACH_FAILED, "link", "unplugged");
}

/* ---- multicast, and other guests' traffic ---- */

static void multicast_behind_rules(void **)
{
	static const uint8_t query[8] = {0x11, 1, 0xee, 0xfe};
	struct lan_frame f = {.kind = FRAME_UDP,
			      .sender = {{2, 0, 0, 0, 0, 9}},
			      .receiver = {{1, 0, 0x5e, 0, 0, 1}},
			      .to_port = 3671};
	struct buf drops = {0};
	uint64_t counts[FILTER_DIRECTIONS] = {0};

	reset_nic();
	nic.limits.n = 2;
	nic.limits.rules[0] = (struct lan_rule){.in = true, .denies = true};
	nic.limits.rules[1] = (struct lan_rule){.denies = true, .index = 1};
	guard();
	stage_run(GUEST, "ip addr add 224.0.23.12 dev eth0 autojoin");
	assert_true(lan_ip_parse("10.7.0.9", &f.from) && lan_ip_parse("224.0.0.1", &f.to));
	stage_send_frame(&f);
	f.kind = FRAME_IP;
	f.protocol = IPPROTO_IGMP;
	f.payload = query;
	f.payload_bytes = sizeof query;
	assert_true(stage_await_igmp_report(&f));
	for (int i = 0; i < LAN_POLLS && filter_add_drops(STAGE_DEVICE, counts) && counts[1] == 0; i++)
		(void)usleep(20000);
	assert_true(counts[1] > 0);
	filter_read_drops(STAGE_DEVICE, &drops);
	assert_null(drops.len ? memmem(drops.data, drops.len, "224.0.0.1", 10) : NULL);
	buf_free(&drops);
}

static int open_stage(void **)
{
	stage_open(is_tap);
	return tables_open("/nonexistent") ? 0 : -1;
}

static int close_stage(void **)
{
	stage_close();
	tables_close();
	return 0;
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(generated_flows), cmocka_unit_test(faults_beyond_the_nic),
					   cmocka_unit_test(the_peer_is_another_host),
					   cmocka_unit_test(faults_at_the_nic),
					   cmocka_unit_test(multicast_behind_rules)};
	const char *given = getenv("KEDGE_TEST_SEED");
	int failed;

	random_state = seed = given ? strtoull(given, NULL, 10) : 1;
	failed = cmocka_run_group_tests_name("macvtap", tests, open_stage, close_stage);
	is_tap = true;
	return failed + cmocka_run_group_tests_name("tap", tests, open_stage, close_stage);
}
