/* Whole messages and their answers for an hp-p2p contract, as protocols/messages.md of hp-p2p specifies them. */
#ifndef HP_H
#define HP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

/* One message of a user. It is valid until the handler returns. */
struct hp_request {
  char user[65];        /* The user's public key, as 64 hex digits. */
  const char *text;     /* The message, followed by a zero byte. */
  size_t length;        /* The number of bytes in the message, which may itself hold zero bytes. */
  bool read_only;       /* True in a read, which runs on one node. The handler must then write no file. */
  long long time;       /* The ledger's time in seconds since 1970. Use it in place of the clock. */
  char ledger_hash[65]; /* The ledger's hash, in hex. As a seed, it gives all nodes the same random numbers. */
};

/* A handler calls either hp_answer or hp_refuse, once. If it crashes, the whole ledger fails. */
typedef void hp_handler(const struct hp_request *request);

/* Runs the contract: calls the handler for each message of this ledger in the agreed order, and then returns. */
void hp_serve(hp_handler *handle);

/* Answers the current request with a text, which is formatted as by printf. */
void hp_answer(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Fails the current request, and tells the user why. What it has changed through the calls below is undone. */
void hp_refuse(const char *reason);

/*
 * Like fopen, but what the handler writes lasts only if its request succeeds. Close the file before the handler returns.
 * To write, the path must not be a symbolic link, and the request must not be a read.
 */
FILE *hp_fopen(const char *path, const char *mode);

/* Like remove, but the file or empty folder comes back if the request fails. */
int hp_remove(const char *path);

/* Like mkdir, but the folder goes if the request fails. */
int hp_mkdir(const char *path);

#endif
