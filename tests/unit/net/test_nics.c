/* SPDX-License-Identifier: Apache-2.0
 * The agent's watch over the NICs of a guest. The test plays the hypervisor. */
#include "agent/host/cards.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <uv.h>

#include <cmocka.h>

#include "lan_fixture.h"

#define TRIES    3000
#define PAUSE_US 20000

static void no_addresses(void *, const char *, uint64_t, char ret[REASON_BYTES_MAX])
{
	ret[0] = '\0';
}

static void one_nic(void *, const char *, struct hypervisor_cards *ret)
{
	static const struct hypervisor_cards nics = {.n = 1, .v = {{.mac = MAC}}};

	*ret = nics;
}

static uint64_t one_change(void *)
{
	return 1;
}

static void await_request(uv_loop_t *loop, struct cards *c, struct hypervisor_vm *ret)
{
	for (int i = 0; !cards_due(c, "web", 1, true, ret); i++) {
		assert_true(i < TRIES);
		(void)usleep(PAUSE_US);
		(void)uv_run(loop, UV_RUN_NOWAIT);
	}
}

/* The hypervisor reports a new device, but it is gone when the agent reads the report. */
static void a_device_deleted_right_after_its_creation_is_requested_again(void **)
{
	static struct hypervisor_event plugged = {.kind = HYPERVISOR_CARDS, .vm = "web", .gen = 1, .slots = 1};
	static struct hypervisor_vm request;
	char root[] = "/tmp/kt-nics-XXXXXX";
	struct cards *c;
	uv_loop_t loop;

	assert_non_null(mkdtemp(root));
	assert_int_equal(uv_loop_init(&loop), 0);
	c = cards_open(&(struct cards_config){.loop = &loop,
					      .root = root,
					      .listen = "10.7.0.1:7443",
					      .addresses = no_addresses,
					      .of_vm = one_nic,
					      .changes = one_change});
	cards_watch(c, "web", 1);
	await_request(&loop, c, &request);
	plugged.cards = request.cards;
	cards_told(c, &plugged);
	await_request(&loop, c, &request);

	cards_close(c);
	(void)uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	(void)cards_free(c);
	assert_int_equal(rmdir(root), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_device_deleted_right_after_its_creation_is_requested_again),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
