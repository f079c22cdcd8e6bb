/* SPDX-License-Identifier: Apache-2.0
 * The results of all methods and kinds: their description, and the comparison of responses with their tables. [any] */
#ifndef KEDGE_API_RESULTS_H
#define KEDGE_API_RESULTS_H

#include "agent/api/requests/methods.h"

/* method_check.c: the result of api.describe. */
extern const struct result method_list_result;

/* Pack the key `results` into an open map: the schemas by name, as JSON text, which a reader parses only on demand. */
void results_describe(struct pack *p);

/* Compare @result, which @m has produced, with its table, and append each contradiction to the file that the variable
 * KEDGE_RESULT_FAULTS names. Without the variable, which tests set, it does nothing. */
void results_audit(const struct method *m, const struct msgpack_object *params, const struct buf *result);

#endif
