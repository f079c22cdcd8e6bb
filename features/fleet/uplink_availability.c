/* SPDX-License-Identifier: Apache-2.0
 * A site's availability for its report. After an outage, the figure rises with every second, and the link may be
 * metered. So a rise alone is reported only once per hour. */
#include "features/fleet/uplink.h"

#include "base/date.h"

#define READ_EVERY    (60 * USEC_PER_SEC)
#define REFRESH_EVERY (3600 * USEC_PER_SEC)
#define INCIDENTS_MAX 1000 /* of incident.list */
#define DATE_MONTH    "%Y-%m"

static void add_row(const struct msgpack_object *row, struct fleet_month *m)
{
	uint64_t interruptions = 0;
	bool meets_target = false;
	double percent = 0;
	uint32_t ppm;

	(void)unpack_double(unpack_key(row, "availability"), &percent);
	(void)unpack_bool(unpack_key(row, "meets_target"), &meets_target);
	(void)unpack_u64(unpack_key(row, "interruptions"), &interruptions);
	ppm = ((uint32_t)(percent * FLEET_PPM / 10) + 5) / 10;
	if (ppm < m->lowest_ppm) {
		m->lowest_ppm = ppm;
		(void)unpack_str(unpack_key(row, "vm"), m->vm, sizeof m->vm);
	}
	m->vms++;
	m->missed += !meets_target;
	m->interruptions += (uint32_t)interruptions;
}

static void read_vms(struct uplink *u, struct fleet_month *m)
{
	const struct msgpack_object *rows;
	struct uplink_answer answer;
	struct buf params = {0};
	struct pack p = {.out = &params};

	pack_map(&p);
	pack_kv_str(&p, "month", m->month);
	rows = unpack_key(uplink_call(u, "report", NET_ROLE_VIEWER, "availability.report", &p, &answer), "rows");
	for (size_t i = 0; i < unpack_count(rows); i++)
		add_row(unpack_at(rows, i), m);
	uplink_answer_free(&answer);
}

/* @until is 0 for the current month. */
static bool count_incidents(struct uplink *u, usec_t since, usec_t until, uint32_t *ret)
{
	const struct msgpack_object *result;
	struct uplink_answer answer;
	struct buf params = {0};
	struct pack p = {.out = &params};
	char day[32];
	bool is_known;

	pack_map(&p);
	pack_kv_u64(&p, "limit", INCIDENTS_MAX);
	(void)date_format(since, DATE_DAY, day, sizeof day);
	pack_kv_str(&p, "since", day);
	(void)date_format(until, DATE_DAY, day, sizeof day);
	if (until)
		pack_kv_str(&p, "until", day);
	result = uplink_call(u, "report", NET_ROLE_VIEWER, "incident.list", &p, &answer);
	is_known = result != NULL;
	if (is_known)
		*ret = (uint32_t)unpack_count(unpack_key(result, "incidents"));
	uplink_answer_free(&answer);
	return is_known;
}

void uplink_update_months(struct uplink *u)
{
	usec_t now = clock_boottime(), until = 0;
	bool is_due = u->reported.len == 0 || now >= u->availability.next_refresh;

	if (!is_due && now < u->availability.next_read)
		return;
	u->availability.next_read = now + READ_EVERY;
	if (is_due)
		u->availability.next_refresh = now + REFRESH_EVERY;
	for (size_t i = 0; i < FLEET_MONTHS; i++) {
		struct fleet_month m = {.lowest_ppm = FLEET_PPM}, *reported = &u->availability.months[i];
		usec_t since;

		(void)date_format(until ? until - 1 : clock_wall(), DATE_MONTH, m.month, sizeof m.month);
		since = date_parse(m.month, DATE_MONTH);
		read_vms(u, &m);
		if ((is_due || fleet_month_is_news(reported, &m)) &&
		    (m.vms == 0 || count_incidents(u, since, until, &m.incidents)))
			*reported = m;
		until = since;
	}
}
