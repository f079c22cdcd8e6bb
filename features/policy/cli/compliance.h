/* SPDX-License-Identifier: Apache-2.0
 * The parts of `kedge compliance`. */
#ifndef KEDGE_CLI_COMPLIANCE_H
#define KEDGE_CLI_COMPLIANCE_H

#include "cli/command.h"

/* vulnerabilities.c: pack the results of all nodes and VMs into an open array. */
int vulnerabilities_scan(const struct args *args, const struct msgpack_object *status, struct pack *p, struct err *e);

/* fix.c */
int command_compliance_fix(const struct args *args, struct err *e);

/* compliance_print.c */
void compliance_print_table(const struct msgpack_object *report);
void compliance_print_csv(const struct msgpack_object *report);
void compliance_print_html(const struct msgpack_object *report);
void compliance_html_head(const char *title);
/* Print @markup, and then @value as text. */
void compliance_html(const char *markup, const struct msgpack_object *value);

#endif
