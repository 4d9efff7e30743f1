/**
 * Binds the sockets and pipes between the node and a contract with POSIX calls only, for the POSIX fallback on systems
 * such as macOS. On Linux, sockets.ts overrides most of them. types.ts documents each call.
 */

import { constants } from 'node:os'
import { type Binders, bindFcntl, type CLibrary, systemError } from './binding.ts'
import { CONSTANTS, POSIX } from './constants.ts'
import { openPair, type Pair, SocketEnds } from './socket-ends.ts'
import type { MessageSocket, Received, Sent } from './types.ts'

const { EINTR, EAGAIN, ENOBUFS, EPIPE, ECONNRESET } = constants.errno
/** Linux's default. macOS gives 8 KiB to a stream, and limits a datagram to 2 KiB. */
const BUFFER_BYTES = 212_992
/** On macOS a datagram that finds no room is refused with ENOBUFS, so the node's queue is as long as the system allows. */
const QUEUE_BYTES = 8 * 1024 * 1024
/** The request of ioctl(2) for the bytes that a socket of Linux has sent and its peer still holds. */
const SIOCOUTQ = 0x5411
const ADDRESS_BYTES = 128

export const posixSockets: Pick<
  Binders,
  'openChannel' | 'openStreamSockets' | 'listReadable' | 'receive' | 'openPipe'
> = {
  openPipe: (c) => {
    const pipe = c.func('int pipe(_Out_ int *fds)')
    const open = bindOpenPair(c)
    return () => open(pipe)
  },

  openStreamSockets: (c) => {
    const open = bindSocketPair(c, POSIX.SOCK_STREAM)
    return () => open(BUFFER_BYTES)
  },

  listReadable: (c) => {
    const poll = c.func('int poll(_Inout_ uint8_t *fds, unsigned long count, int timeoutMs)')
    return (fds) => {
      const entries = Buffer.alloc(8 * fds.length)
      for (const [index, fd] of fds.entries()) {
        entries.writeInt32LE(fd, 8 * index)
        entries.writeInt16LE(POSIX.POLLIN, 8 * index + 4)
      }
      if (poll(entries, fds.length, 0) <= 0) return []
      return fds.filter((_, index) => entries.readInt16LE(8 * index + 6) !== 0)
    }
  },

  // The POSIX fallback uses this call only on streams, where 0 bytes are the end.
  receive: (c) => {
    const receive = bindReceive(c)
    return (fd, buffer) => {
      const received = receive(fd, buffer)
      return received.kind === 'message' && received.size === 0 ? { kind: 'closed' } : received
    }
  },

  // macOS has no SOCK_SEQPACKET. Datagrams keep their boundaries and their order too, but have no end of file.
  openChannel: (c) => {
    const open = bindSocketPair(c, POSIX.SOCK_DGRAM)
    const shutdown = c.func('int shutdown(int fd, int how)')
    const receive = bindReceive(c)
    const send = bindSend(c)
    const watchPeer = c.system === 'darwin' ? bindPeerName(c) : bindPeerQueue(c, send)
    return (directions): MessageSocket => {
      const ends = new SocketEnds(open(QUEUE_BYTES))
      const isOneWay = directions === 'one-way'
      const isPeerGone = isOneWay ? watchPeer(ends.ours) : () => false
      return {
        childEnd: ends.theirs,
        // The reads of a datagram socket can be ended only through that socket itself, so the node keeps its copy.
        onStarted: () => (isOneWay ? ends.closeTheirs() : undefined),
        receive: (buffer) => {
          // The peer is checked first, because it may send a last message and close between two calls.
          const wasGone = isPeerGone()
          const received = receive(ends.ours, buffer)
          return received.kind === 'nothing' && wasGone ? { kind: 'closed' } : received
        },
        send: (bytes) => send(ends.ours, bytes),
        endSending: () => void shutdown(ends.theirs, POSIX.SHUT_RD),
        close: () => ends.close()
      }
    }
  }
}

/** Returns a function that reports whether every copy of the socket's other end is closed. */
type WatchPeer = (fd: number) => () => boolean

/** macOS disconnects a datagram socket when its peer is closed. */
function bindPeerName(c: CLibrary): WatchPeer {
  const getpeername = c.func('int getpeername(int fd, _Out_ uint8_t *address, _Inout_ unsigned int *length)')
  const address = Buffer.alloc(ADDRESS_BYTES)
  return (fd) => () => getpeername(fd, address, [address.length]) !== 0
}

/** Linux leaves the socket connected. An empty datagram waits in the peer's queue instead, and vanishes with the peer. */
function bindPeerQueue(c: CLibrary, send: (fd: number, bytes: Uint8Array) => Sent): WatchPeer {
  const ioctl = c.func('int ioctl(int fd, unsigned long request, _Out_ int *value)')
  return (fd) => {
    send(fd, Buffer.alloc(0))
    return () => {
      const held = [0]
      return ioctl(fd, SIOCOUTQ, held) === 0 && held[0] === 0
    }
  }
}

function bindReceive(c: CLibrary): (fd: number, buffer: Uint8Array) => Received {
  const recv = c.func('long recv(int fd, _Out_ uint8_t *buffer, size_t length, int flags)')
  return (fd, buffer) => {
    for (;;) {
      const size = Number(recv(fd, buffer, buffer.length, CONSTANTS[c.system].MSG_DONTWAIT))
      if (size >= 0) return { kind: 'message', size }
      const errno = c.errno()
      // A reset is reported once, and messages may still wait behind it.
      if (errno !== EINTR && errno !== ECONNRESET) return { kind: errno === EAGAIN ? 'nothing' : 'closed' }
    }
  }
}

/** Node.js ignores SIGPIPE, so a closed peer only gives an error. */
function bindSend(c: CLibrary): (fd: number, bytes: Uint8Array) => Sent {
  const send = c.func('long send(int fd, const void *bytes, size_t length, int flags)')
  return (fd, bytes) => {
    for (;;) {
      if (Number(send(fd, bytes, bytes.length, CONSTANTS[c.system].MSG_DONTWAIT)) >= 0) return 'sent'
      const errno = c.errno()
      if (errno === EAGAIN || errno === ENOBUFS) return 'full'
      if (errno === EPIPE) return 'closed'
      if (errno !== EINTR) throw systemError('send', errno)
    }
  }
}

/** The function that this returns takes the size of the node's own receive buffer. */
function bindSocketPair(c: CLibrary, type: number): (queueBytes: number) => Pair {
  const socketpair = c.func('int socketpair(int domain, int type, int protocol, _Out_ int *fds)')
  const setsockopt = c.func('int setsockopt(int fd, int level, int name, const int *value, unsigned int length)')
  const open = bindOpenPair(c)
  const { SOL_SOCKET, SO_SNDBUF, SO_RCVBUF } = CONSTANTS[c.system]
  // Some releases of macOS refuse a size above kern.ipc.maxsockbuf instead of lowering it.
  const enlarge = (fd: number, option: number, wanted: number): void => {
    let bytes = wanted
    while (setsockopt(fd, SOL_SOCKET, option, [bytes], 4) !== 0 && bytes > BUFFER_BYTES)
      bytes = Math.floor(0.75 * bytes)
  }
  return (queueBytes) => {
    const [ours, theirs] = open((fds) => socketpair(POSIX.AF_UNIX, type, 0, fds))
    enlarge(ours, SO_SNDBUF, BUFFER_BYTES)
    enlarge(ours, SO_RCVBUF, queueBytes)
    enlarge(theirs, SO_SNDBUF, BUFFER_BYTES)
    enlarge(theirs, SO_RCVBUF, BUFFER_BYTES)
    return [ours, theirs]
  }
}

/** macOS has neither pipe2 nor SOCK_CLOEXEC, so both descriptors are marked afterwards. */
function bindOpenPair(c: CLibrary): (open: (fds: number[]) => number) => Pair {
  const fcntl = bindFcntl(c)
  return (open) => {
    const fds = openPair(c, open)
    for (const fd of fds) fcntl(fd, POSIX.F_SETFD, POSIX.FD_CLOEXEC)
    return fds
  }
}
