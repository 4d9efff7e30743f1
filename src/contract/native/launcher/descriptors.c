#include "descriptors.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>

#include "system/system.h"

/* Every second descriptor from here on is a user's output. */
#define FIRST_OUTPUT 6

void address_parcel(struct parcel *parcel, struct parcel *place, int count) {
  parcel->header = (struct msghdr){0, 0, &place->part, 1, &place->rights, CMSG_LEN(count * sizeof(int)), 0};
  parcel->part = (struct iovec){&place->order, sizeof place->order};
}

/* An output may be a file that an earlier contract left empty. This resets its offset, its flags and all kinds of locks. */
static void renew_output(int output) {
  struct flock whole = {.l_type = F_UNLCK, .l_whence = SEEK_SET};
  SYS(lseek, output, 0, SEEK_SET);
  SYS(fcntl, output, F_SETFL, O_APPEND);
  SYS(flock, output, LOCK_UN);
  SYS(fcntl, output, F_OFD_SETLK, &whole);
  SYS(fcntl, output, F_SETLEASE, F_UNLCK);
}

int receive_parcel(long orders, long reports, struct parcel *parcel, int first) {
  address_parcel(parcel, parcel, FDS_PER_MESSAGE);
  if (check_to(reports, SYS(recvmsg, orders, &parcel->header)) == 0) end(1);
  if (parcel->header.msg_flags & MSG_CTRUNC) check_to(reports, -EMFILE);
  if (parcel->header.msg_controllen == 0 || parcel->rights.type != SCM_RIGHTS) end(1);
  int count = (parcel->rights.length - CMSG_LEN(0)) / sizeof(int);
  for (int number = first; number < first + count; number++) {
    if (number >= FIRST_OUTPUT && number % 2 == 0) renew_output(parcel->rights.fds[number - first]);
  }
  return count;
}

void receive_descriptors(long orders, long reports, int total) {
  for (int next = 0; next < total;) {
    struct parcel parcel;
    int count = receive_parcel(orders, reports, &parcel, next);
    for (int index = 0; index < count; index++, next++) {
      if (parcel.rights.fds[index] != next) check_to(reports, -EBADF);
    }
  }
}
