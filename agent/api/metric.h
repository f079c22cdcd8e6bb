/* SPDX-License-Identifier: Apache-2.0
 * How a feature declares and exports Prometheus metrics. After a change, run `unit_metrics --write`. */
#ifndef KEDGE_AGENT_API_METRIC_H
#define KEDGE_AGENT_API_METRIC_H

#include "base/base.h"

#define METRIC_LABELS_MAX 3

struct metric {
	const char *name, *type, *help;
	const char *labels[METRIC_LABELS_MAX];
	const char
		*object_kind; /* members of a project see the series whose first label names such an object of theirs */
	const char *after;    /* see registry_add() */
};

struct metric_sample {
	const struct metric *metric;
	char labels[METRIC_LABELS_MAX][NAME_BYTES_MAX];
	double value;
};

/* [any] Append a struct metric_sample. An unused label is "". */
static inline void metric_put(struct buf *out, const struct metric *metric, const char *first, const char *second,
			      double value)
{
	struct metric_sample sample = {.metric = metric, .value = value};

	text_fit(sample.labels[0], NAME_BYTES_MAX, first);
	text_fit(sample.labels[1], NAME_BYTES_MAX, second);
	buf_append(out, &sample, sizeof sample);
}

static inline double metric_seconds(usec_t time)
{
	return (double)time / (double)USEC_PER_SEC;
}

#endif
