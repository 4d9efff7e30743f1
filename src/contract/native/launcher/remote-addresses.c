#include "remote-addresses.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/nsfs.h>
#include <linux/rtnetlink.h>
#include <sched.h>
#include <sys/socket.h>

#include "system/system.h"

#define NETWORK 0
#define LOOPBACK_INDEX 1

/* 192.88.99.1 and 64:ff9b::c058:6301, as in src/adapters/http/callers.ts. */
static const unsigned char IPV4[4] = {192, 88, 99, 1};
static const unsigned char IPV6[16] = {0, 0x64, 0xff, 0x9b, [12] = 192, 88, 99, 1};

static long require(long result) {
  if (result < 0) end(-result);
  return result;
}

/* Does what `ip route replace local ADDRESS dev lo` does. */
static void add_local_route(int family, const unsigned char *address, int size) {
  static struct {
    struct nlmsghdr head;
    struct rtmsg route;
    struct rtattr device_head;
    int device;
    struct rtattr address_head;
    unsigned char address[sizeof IPV6];
  } request = {
      .head = {.nlmsg_type = RTM_NEWROUTE, .nlmsg_flags = NLM_F_REQUEST | NLM_F_ACK | NLM_F_CREATE | NLM_F_REPLACE},
      .route = {.rtm_table = RT_TABLE_LOCAL, .rtm_protocol = RTPROT_BOOT, .rtm_scope = RT_SCOPE_HOST, .rtm_type = RTN_LOCAL},
      .device_head = {RTA_LENGTH(sizeof(int)), RTA_OIF},
      .device = LOOPBACK_INDEX,
  };
  static struct {
    struct nlmsghdr head;
    struct nlmsgerr result;
  } answer;
  request.head.nlmsg_len = sizeof request - sizeof request.address + size;
  request.route.rtm_family = family;
  request.route.rtm_dst_len = 8 * size;
  request.address_head = (struct rtattr){RTA_LENGTH(size), RTA_DST};
  for (int at = 0; at < size; at++) request.address[at] = address[at];
  long kernel = require(SYS(socket, AF_NETLINK, SOCK_RAW, NETLINK_ROUTE));
  require(SYS(write, kernel, &request, request.head.nlmsg_len));
  require(SYS(read, kernel, &answer, sizeof answer));
  require(answer.result.error);
}

_Noreturn void add_remote_addresses(void) {
  /* No process can enter its own user namespace, so this fails for the node's network. */
  require(SYS(setns, require(SYS(ioctl, NETWORK, NS_GET_USERNS)), CLONE_NEWUSER));
  require(SYS(setns, NETWORK, CLONE_NEWNET));
  add_local_route(AF_INET, IPV4, sizeof IPV4);
  /* In IPv6 a route alone does not let a socket bind the address. A kernel may lack IPv6. */
  long may_bind = SYS(openat, AT_FDCWD, "/proc/sys/net/ipv6/ip_nonlocal_bind", O_WRONLY);
  if (may_bind == -ENOENT) end(0);
  require(SYS(write, require(may_bind), "1", 1));
  add_local_route(AF_INET6, IPV6, sizeof IPV6);
  end(0);
}
