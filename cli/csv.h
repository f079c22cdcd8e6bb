/* SPDX-License-Identifier: Apache-2.0
 * CSV output as in RFC 4180. */
#ifndef KEDGE_CLI_CSV_H
#define KEDGE_CLI_CSV_H

/* Print one quoted field. Text that a spreadsheet would evaluate gets a leading apostrophe. */
void csv_print_text(const char *text);

#endif
