/* What stays the same for all executions of a launcher. */
#pragma once

#include <linux/filter.h>

#include "launcher/protocol.h"

extern const struct setup *setup;
/*
 * The launcher itself runs under the inherited filter. The rest forbids the calls that make an execution's namespaces. If the
 * init process may trace, the contract's process forbids that to itself with the third filter.
 */
extern struct sock_fprog inherited_filter, rest_filter, tracing_filter;
extern const char *contract_dir, *tmp_options, *ahead_script;
/* Each list ends with a null pointer. */
extern char **arguments, **environment, **ahead_command, **contract_paths;

char *next_string(const char *string);

unsigned long count_list_entries(void);

void parse_setup(char **list_entries);

int may_trace(void);
