/* SPDX-License-Identifier: Apache-2.0
 * The download policy. A job gets its limits when it is created. */
#include "features/downloads/api/feature.h"

#include "agent/api/apply/apply.h"

const struct kind_ops download_policy_ops = {
	.kind = &download_policy_kind, .access = {.read = NET_ROLE_VIEWER}, .limit = 1};

/* A request that waits for a download has not stored its own policy yet. */
int downloads_pace(struct api *api, const struct apply_places *places, struct worker_pace *ret, struct err *e)
{
	const struct msgpack_object *doc =
		places ? apply_find(places->documents, download_policy_kind.name, DOWNLOAD_POLICY_NAME) : NULL;
	struct download_policy_spec policy = {0};
	usec_t wall = clock_wall();
	struct calendar window;
	char time[32];

	if (doc && authorize(api->caller, VERB_WRITE, download_policy_kind.name, NULL))
		note_read(&download_policy_kind, doc, &policy);
	else
		(void)kind_load(api, &download_policy_ops, DOWNLOAD_POLICY_NAME, &policy);
	ret->rate = policy.rate;
	text_fit(ret->window, sizeof ret->window, policy.window);
	(void)calendar_parse_window(policy.window, &window, NULL);
	if (calendar_is_open(&window, wall))
		return 0;
	clock_format(calendar_next_open(&window, wall), time, sizeof time);
	return err_set(e, PROTO_E_NOT_YET,
		       "its download waits for the window of the download-policy, which opens at %s", time);
}
