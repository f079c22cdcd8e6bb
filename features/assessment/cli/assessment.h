/* SPDX-License-Identifier: Apache-2.0
 * The forms of an assessment. @sites is an array of the results of compliance.assess. */
#ifndef KEDGE_FEATURES_ASSESSMENT_CLI_ASSESSMENT_H
#define KEDGE_FEATURES_ASSESSMENT_CLI_ASSESSMENT_H

#include "cli/command.h"

void assessment_print_site(const struct msgpack_object *site);
void assessment_print_fleet(const struct msgpack_object *sites);
void assessment_print_csv(const struct msgpack_object *sites);
void assessment_print_html(const struct msgpack_object *sites);

#endif
