/* Takes the contract's descriptors from the node. */
#pragma once

#include <sys/socket.h>

#include "launcher/protocol.h"

/* SCM_MAX_FD of Linux. */
#define FDS_PER_MESSAGE 253
#define STANDARD_FDS 3

/* One message with descriptors, and everything that its header points to. */
struct parcel {
  struct msghdr header;
  struct iovec part;
  struct order order;
  struct {
    unsigned long length;
    int level, type, fds[FDS_PER_MESSAGE];
  } rights;
};

/* `place` is the parcel's address in the process that sends or receives it. */
void address_parcel(struct parcel *parcel, struct parcel *place, int count);

/* Receives the descriptors that the contract knows by the numbers from `first` on, and returns their count. */
int receive_parcel(long orders, long reports, struct parcel *parcel, int first);

/* Receives the descriptors from 0 on. Each must get the number that the node has told the contract. */
void receive_descriptors(long orders, long reports, int total);
