/* SPDX-License-Identifier: Apache-2.0
 * The format of this feature's request to kedge-worker. */
#include "features/audit/worker/syslog.h"

#define F(kind, field) MESSAGE_FIELD(struct syslog_input, kind, field)
static const struct message_field fields[] = {F(BIN, url), F(BIN, ca), F(BIN, messages)};
const struct message_type syslog_input_type = {24, "syslog_input", sizeof(struct syslog_input), ARRAY_LEN(fields),
					       fields};
