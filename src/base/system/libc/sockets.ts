/**
 * Binds Linux's sockets and pipes between the node and a contract or its launcher. Node.js has no API for
 * SOCK_SEQPACKET, which keeps message boundaries, or for passing descriptors with SCM_RIGHTS. types.ts documents each
 * call.
 */

import { constants } from 'node:os'
import { type Binders, type CLibrary, systemError } from './binding.ts'
import { LINUX, POSIX } from './constants.ts'
import { openPair, SocketEnds } from './socket-ends.ts'

const { AF_UNIX, SOCK_STREAM, POLLIN, SHUT_WR } = POSIX
const { EINTR, EAGAIN, EPIPE, ECONNRESET } = constants.errno
const { MSG_DONTWAIT, SOL_SOCKET } = LINUX

// These constants of Linux are the same on every architecture that Node.js runs on.
const SOCK_SEQPACKET = 5
const CLOEXEC = 0o2000000
const MSG_TRUNC = 0x20
const MSG_NOSIGNAL = 0x4000
const SCM_RIGHTS = 1
const ETOOMANYREFS = 109
const POLLHUP = 0x10
/** The other end is shut down for writing, and perhaps still open. */
const POLLRDHUP = 0x2000
const FIONREAD = 0x541b

type SocketCall = 'openMessageSockets' | 'openStreamSockets' | 'openChannel' | 'receive' | 'send'

/** Sockets and pipes of Linux. */
export const sockets: Pick<Binders, SocketCall | 'openPipe'> = {
  openMessageSockets: (c) => bindSocketPair(c, SOCK_SEQPACKET),

  openStreamSockets: (c) => bindSocketPair(c, SOCK_STREAM),

  openChannel: (c) => {
    const open = sockets.openMessageSockets(c)
    const receive = sockets.receive(c)
    const send = sockets.send(c)
    const shutdown = c.func('int shutdown(int fd, int how)')
    return () => {
      const ends = new SocketEnds(open())
      return {
        childEnd: ends.theirs,
        // Our copy would keep the socket open for ever.
        onStarted: () => ends.closeTheirs(),
        receive: (buffer) => receive(ends.ours, buffer),
        send: (bytes) => send(ends.ours, bytes, []),
        endSending: () => void shutdown(ends.ours, SHUT_WR),
        close: () => ends.close()
      }
    }
  },

  openPipe: (c) => {
    const pipe2 = c.func('int pipe2(_Out_ int *fds, int flags)')
    return () => openPair(c, (fds) => pipe2(fds, CLOEXEC))
  },

  receive: (c) => {
    const recv = c.func('int64_t recv(int fd, _Out_ uint8_t *buffer, size_t length, int flags)')
    const isOver = bindIsOver(c)
    return (fd, buffer) => {
      for (;;) {
        const size = Number(recv(fd, buffer, buffer.length, MSG_DONTWAIT | MSG_TRUNC))
        if (size > 0) return { kind: 'message', size }
        if (size < 0) {
          const errno = c.errno()
          // The kernel reports the other side's unread messages once, before it delivers the messages that this side
          // has yet to read.
          if (errno === EINTR || errno === ECONNRESET) continue
          return { kind: errno === EAGAIN ? 'nothing' : 'closed' }
        }
        // 0 means end of file or an empty message. Empty messages are returned one by one, as a peer may flood them.
        return isOver(fd) ? { kind: 'closed' } : { kind: 'message', size }
      }
    }
  },

  // sendmsg(2) with SCM_RIGHTS; the structures are those of 64-bit Linux.
  send: (c) => {
    const sendmsg = c.func('int64_t sendmsg(int fd, const void *message, int flags)')
    const header = Buffer.alloc(56)
    const part = Buffer.alloc(16)
    const control = Buffer.alloc(16 + 4 * 256)
    header.writeBigUInt64LE(c.addressOf(part), 16)
    header.writeBigUInt64LE(1n, 24)
    header.writeBigUInt64LE(c.addressOf(control), 32)
    control.writeInt32LE(SOL_SOCKET, 8)
    control.writeInt32LE(SCM_RIGHTS, 12)
    return (fd, bytes, fds) => {
      part.writeBigUInt64LE(c.addressOf(bytes), 0)
      part.writeBigUInt64LE(BigInt(bytes.length), 8)
      const length = 16 + 4 * fds.length
      control.writeBigUInt64LE(BigInt(length), 0)
      for (const [index, given] of fds.entries()) control.writeInt32LE(given, 16 + 4 * index)
      header.writeBigUInt64LE(fds.length === 0 ? 0n : BigInt(length), 40)
      for (;;) {
        if (Number(sendmsg(fd, header, MSG_DONTWAIT | MSG_NOSIGNAL)) >= 0) return 'sent'
        const errno = c.errno()
        if (errno === EINTR) continue
        if (errno === EAGAIN || errno === ETOOMANYREFS) return 'full'
        if (errno === EPIPE || errno === ECONNRESET) return 'closed'
        throw systemError('sendmsg', errno)
      }
    }
  }
}

/** Binds a test for end of file: the other end has stopped writing, and no bytes are queued. */
function bindIsOver(c: CLibrary): (fd: number) => boolean {
  const poll = c.func('int poll(_Inout_ uint8_t *fds, unsigned long count, int timeoutMs)')
  // Declared with a fixed third argument: koffi prepares a variadic function for each call (0.1 ms). On Linux both
  // kinds of call pass a pointer the same way.
  const ioctl = c.func('int ioctl(int fd, unsigned long request, _Out_ int *value)')
  return (fd) => {
    const entry = Buffer.alloc(8)
    entry.writeInt32LE(fd, 0)
    entry.writeInt16LE(POLLIN | POLLRDHUP, 4)
    if (poll(entry, 1, 0) <= 0 || (entry.readInt16LE(6) & (POLLHUP | POLLRDHUP)) === 0) return false
    const waiting = [0]
    ioctl(fd, FIONREAD, waiting)
    return waiting[0] === 0
  }
}

function bindSocketPair(c: CLibrary, type: number): () => [number, number] {
  const socketpair = c.func('int socketpair(int domain, int type, int protocol, _Out_ int *fds)')
  return () => openPair(c, (fds) => socketpair(AF_UNIX, type | CLOEXEC, 0, fds))
}
