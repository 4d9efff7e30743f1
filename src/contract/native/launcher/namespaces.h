/* Makes a standing sandbox as new for each execution. */
#pragma once

/* Does what --disable-userns of bwrap does. That option would cost the launcher its rights over the sandbox's mounts. */
void forbid_user_namespaces(void);

void empty_bounding_set(void);

/* The kernel empties the ambient set together with the others. */
void drop_capabilities(void);

/* Covers /proc and /tmp. The caller is the first process of new pid and mount namespaces. */
void mount_fresh(const char *tmp_options);

/* Reads at most `room` bytes. A missing file counts as empty, because a kernel may lack IPv6. */
long read_file(const char *path, char *text, long room);

/* Remembers how the network namespace looks before any contract has used it. */
void note_unused_network(void);

/* A network namespace costs more than all the others together, so it is replaced only after a contract has used it. */
void renew_network(void);
