#include "setup.h"

const struct setup *setup;
struct sock_fprog inherited_filter, rest_filter, tracing_filter;
const char *contract_dir, *tmp_options, *ahead_script;
char **arguments, **environment, **ahead_command, **contract_paths;

char *next_string(const char *string) {
  while (*string++) continue;
  return (char *)string;
}

/* Lists the `count` strings after `*last`. Returns the room after the list. */
static char **list_strings(char **list, const char **last, unsigned long count) {
  while (count-- > 0) *last = *list++ = next_string(*last);
  *list = 0;
  return list + 1;
}

unsigned long count_list_entries(void) {
  return (setup->variable_count + 1) + (setup->command_count + 1) + (setup->path_count + 1);
}

void parse_setup(char **list_entries) {
  inherited_filter = (struct sock_fprog){setup->inherited_steps, (struct sock_filter *)(setup->limits + setup->limit_count)};
  rest_filter = (struct sock_fprog){setup->rest_steps, inherited_filter.filter + inherited_filter.len};
  tracing_filter = (struct sock_fprog){setup->tracing_steps, rest_filter.filter + rest_filter.len};
  contract_dir = (char *)(tracing_filter.filter + tracing_filter.len);
  tmp_options = next_string(contract_dir);
  const char *last = ahead_script = next_string(tmp_options);
  environment = list_entries;
  ahead_command = list_strings(environment, &last, setup->variable_count);
  contract_paths = list_strings(ahead_command, &last, setup->command_count);
  list_strings(contract_paths, &last, setup->path_count);
}

int may_trace(void) {
  return setup->tracing_steps > 0;
}
