/* SPDX-License-Identifier: Apache-2.0
 * Defines the hardware clock and the timers of a domain.
 *
 * QEMU's hardware clock normally follows the node's time of day. One that corrects a wrong node must only count elapsed
 * time instead: otherwise it would jump by the same years once the node finds its time server. */
#include "hypervisor/clock_xml.h"

#include <inttypes.h>
#include <stdio.h>

static xmlNodePtr find_or_add_timer(xmlNodePtr clock, const char *name)
{
	xmlNodePtr timer;

	for (timer = clock->children; timer; timer = timer->next) {
		xmlAttrPtr found = xmlHasProp(timer, BAD_CAST "name");

		if (found && found->children && xmlStrEqual(found->children->content, BAD_CAST name))
			return timer;
	}
	timer = child(clock, "timer", nullptr);
	attribute(timer, "name", name);
	return timer;
}

static void set_track(xmlNodePtr clock, const char *track)
{
	(void)xmlSetProp(find_or_add_timer(clock, "rtc"), BAD_CAST "track", BAD_CAST track);
}

/* The guest catches up on missed ticks. The HPET is slow to emulate, and keeps idle guests busy. */
static void add_timers(xmlNodePtr clock, bool has_hpet)
{
	attribute(find_or_add_timer(clock, "rtc"), "tickpolicy", "catchup");
	attribute(find_or_add_timer(clock, "pit"), "tickpolicy", "delay");
	if (!has_hpet)
		attribute(find_or_add_timer(clock, "hpet"), "present", "no");
}

xmlNodePtr clock_add(xmlNodePtr domain, const struct hypervisor_platform *platform)
{
	xmlNodePtr clock = child(domain, "clock", nullptr);
	bool is_shifted = platform->has_site_zone || platform->has_cluster_time;
	char seconds[24];

	attribute(clock, "offset", is_shifted ? "variable" : platform->has_local_clock ? "localtime" : "utc");
	if (platform->is_version_4)
		add_timers(clock, platform->devices == HYPERVISOR_LEGACY);
	if (!is_shifted)
		return clock;
	(void)snprintf(seconds, sizeof seconds, "%" PRId64, platform->clock_shift);
	attribute(clock, "adjustment", seconds);
	attribute(clock, "basis", "utc");
	set_track(clock, platform->has_cluster_time ? "realtime" : "wall");
	return clock;
}

void clock_adapt(xmlNodePtr domain, const struct hypervisor_platform *platform)
{
	xmlNodePtr clock = find_child(domain, "clock");

	if (clock && platform->has_cluster_time)
		set_track(clock, "realtime");
}
