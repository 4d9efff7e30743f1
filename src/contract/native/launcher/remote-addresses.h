/* Lets the http adapter connect to its server from a remote address (src/contract/launcher/remote-addresses.ts). */
#pragma once

/* Runs outside the sandbox whose network namespace is open as descriptor 0. The exit code is 0, or an errno. */
_Noreturn void add_remote_addresses(void);
