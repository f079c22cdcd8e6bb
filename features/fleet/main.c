/* SPDX-License-Identifier: Apache-2.0
 * kedge-fleet: serves the sites of a hub, or connects a site to its hub. It has no privileges, listens on no port, and
 * exits when kedged closes the link. With `witnesses DIR`, it is the service of a witness host instead. */
#include "base/confine.h"
#include "features/fleet/hub.h"
#include "features/fleet/uplink.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#define NICENESS 10

static void limit_resources(void)
{
	struct rlimit files;

	confine_resources(CONFINE_OOM_SERVER, NICENESS, 0);
	if (getrlimit(RLIMIT_NOFILE, &files) == 0)
		(void)setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
}

int main(int argc, char **argv)
{
	struct err e = {0};

	log_setup(LOG_LEVEL_INFO, getenv("JOURNAL_STREAM") != NULL);
	(void)signal(SIGPIPE, SIG_IGN);
	if (argc == 3 && strcmp(argv[1], "witnesses") == 0) /* it starts programs, and its service confines it */
		witness_host_run(argv[2]);
	if (argc < 2 || (strcmp(argv[1], "hub") != 0 && strcmp(argv[1], "site") != 0)) {
		log_error(FLEET_PROGRAM " is started by kedged; see `kedge fleet --help`");
		return 2;
	}
	limit_resources();
	if (confine(&(struct confinement){.program = FLEET_PROGRAM}, &e) < 0) {
		log_error(FLEET_PROGRAM ": %s", e.text);
		return 1;
	}
	if (strcmp(argv[1], "site") == 0)
		uplink_run();
	hub_run();
	return 0;
}
