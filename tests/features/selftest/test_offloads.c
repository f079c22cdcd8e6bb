/* SPDX-License-Identifier: Apache-2.0
 * The check of offloads, against a stand-in for a NIC's driver. */
#include "features/selftest/api/checks.h"

#include <linux/ethtool.h>
#include <net/if.h>
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

static const char *driver;
static bool has_tso;

int stand_in_ioctl(int fd, unsigned long request, const struct ifreq *interface) __asm__("__wrap_ioctl");

int stand_in_ioctl(int, unsigned long, const struct ifreq *interface)
{
	union {
		struct ethtool_value value;
		struct ethtool_drvinfo info;
	} *command = (void *)interface->ifr_data;

	assert_string_equal(interface->ifr_name, "eno1");
	if (command->value.cmd == ETHTOOL_GDRVINFO)
		text_fit(command->info.driver, sizeof command->info.driver, driver);
	else
		command->value.data = command->value.cmd == ETHTOOL_GTSO && has_tso;
	return 0;
}

/* "": there is no such check. */
static const char *result_for(const char *name, bool tso)
{
	static char result[NAME_BYTES_MAX];
	struct buf packed = {0};
	struct pack p = {.out = &packed};
	struct unpack u = {0};

	driver = name;
	has_tso = tso;
	result[0] = '\0';
	pack_array(&p);
	check_offloads("eno1", &p);
	pack_end(&p);
	assert_int_equal(unpack_open(&u, packed.data, packed.len), 0);
	if (unpack_count(u.root) > 0)
		assert_true(unpack_str(unpack_key(unpack_at(u.root, 0), "result"), result, sizeof result));
	unpack_free(&u);
	buf_free(&packed);
	return result;
}

static void only_e1000e_with_tso_warns(void **)
{
	assert_string_equal(result_for("e1000e", true), "warning");
	assert_string_equal(result_for("e1000e", false), "ok");
	assert_string_equal(result_for("igb", true), "");
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(only_e1000e_with_tso_warns)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
