/* SPDX-License-Identifier: Apache-2.0
 * The state and the tables of the web server in kedged. [loop] */
#ifndef KEDGE_FEATURES_WEB_API_FEATURE_H
#define KEDGE_FEATURES_WEB_API_FEATURE_H

#include "agent/api/feature.h"

struct web_feature_state {
	struct web *web;
	char outage[REASON_BYTES_MAX]; /* as web_outage(); both loops have it */
};

/* Indexes into web_alerts. */
enum { ALERT_WEB_CERTIFICATE_EXPIRES, ALERT_ACME_FAILING, ALERT_WEB_SERVER_DOWN };

extern const struct feature web_feature[];
extern const struct kind_ops web_server_ops;
extern const struct alert_type web_alerts[];

static inline struct web_feature_state *web_state(struct api *api)
{
	return feature_state(api, web_feature);
}

/* ---- web.c: HTTP, which kedge-web serves ---- */

/* @dir must stay. */
struct web *web_new(struct api *api, struct ctl *ctl, const char *dir);
/* Once per turn: the first before ctl_step(), the second after it. True: there is more to do, at once. */
bool web_step(struct web *w);
void web_flush(struct web *w);
/* Why HTTP, although it is on, has not been served for several seconds; otherwise "". */
const char *web_outage(const struct web *w);
/* As struct net_callbacks has it. */
bool web_accept(struct web *w, int fd, const char *host, const uint8_t *hello, size_t n);
/* Call web_free() after ctl_free(); it accepts and returns NULL. */
void web_close(struct web *w);
struct web *web_free(struct web *w);

#endif
