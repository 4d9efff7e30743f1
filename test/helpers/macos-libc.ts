/**
 * A model of macOS's C library on top of Linux's, written from XNU's bsd/kern/uipc_usrreq.c and Apple's headers. It takes
 * only macOS's constants, lacks what macOS lacks, and gives datagram sockets their behaviour there.
 */
import { constants } from 'node:os'
import type { CLibrary } from '../../src/base/system/libc/binding.ts'
import { openLibrary } from '../../src/base/system/libc.ts'

const { EAGAIN, ENOBUFS, ECONNRESET, ENOTCONN } = constants.errno
const MISSING = ['pipe2', 'memfd_create', 'statx', 'close_range', 'prctl', 'getrlimit64']
const SOCK_SEQPACKET = 5
const POLLHUP = 0x10
/** kern.ipc.maxsockbuf of an older release, less the kernel's overhead. */
const BUFFER_BYTES_MAX = Math.floor((4 * 1024 * 1024 * 8) / 9)

type Call = (...args: never[]) => unknown

/** Gives Linux's value for a value of macOS. */
function translate(what: string, value: number, values: Record<number, number>): number {
  const known = values[value]
  if (known === undefined) throw new Error(`macOS would not take ${value} as ${what}`)
  return known
}

export function modelMacLibrary(): CLibrary {
  const linux = openLibrary() as CLibrary
  const setsockopt = linux.func('int setsockopt(int fd, int level, int name, const int *value, unsigned int length)')
  const poll = linux.func('int poll(_Inout_ int *fds, unsigned long count, int timeoutMs)')
  /** The datagram sockets that have not been told of their peer's end. */
  const untold = new Set<number>()
  const datagrams = new Set<number>()
  let errno: number | null = null
  const fail = (code: number): number => {
    errno = code
    return -1
  }
  const isPeerClosed = (fd: number): boolean => {
    const entry = Int32Array.of(fd, 0)
    return poll(entry, 1, 0) > 0 && (((entry[1] as number) >> 16) & POLLHUP) !== 0
  }
  const messageFlags = (flags: number) => translate('flags of a message', flags, { 128: 0x40 })

  const models = (real: ReturnType<CLibrary['func']>): Record<string, Call> => ({
    socketpair: (domain: number, type: number, protocol: number, fds: number[]) => {
      const isDatagram = type === 2
      const result = real(domain, translate('a socket type', type, { 1: 1, 2: SOCK_SEQPACKET }), protocol, fds)
      for (const fd of fds) {
        for (const set of [untold, datagrams]) set[isDatagram ? 'add' : 'delete'](fd)
        // Linux doubles the size.
        setsockopt(fd, 1, 7, [isDatagram ? 1024 : 4096], 4)
      }
      return result
    },
    setsockopt: (fd: number, level: number, name: number, value: [number], length: number) => {
      const option = [translate('a level', level, { 65535: 1 }), translate('an option', name, { 4097: 7, 4098: 8 })]
      return value[0] > BUFFER_BYTES_MAX ? fail(ENOBUFS) : real(fd, ...option, value, length)
    },
    recv: (fd: number, buffer: Uint8Array, length: number, flags: number) => {
      const size = real(fd, buffer, length, messageFlags(flags))
      return size === 0 && datagrams.has(fd) && isPeerClosed(fd) ? fail(untold.delete(fd) ? ECONNRESET : EAGAIN) : size
    },
    send: (fd: number, bytes: Uint8Array, length: number, flags: number) => {
      const size = real(fd, bytes, length, messageFlags(flags))
      return size < 0 && linux.errno() === EAGAIN ? fail(ENOBUFS) : size
    },
    getpeername: (fd: number) => (isPeerClosed(fd) ? fail(ENOTCONN) : 0),
    // The peer of a datagram socket learns nothing of SHUT_WR.
    shutdown: (fd: number, how: number) => (how === 1 && datagrams.has(fd) ? 0 : real(fd, how)),
    fcntl: (fd: number, command: number, ...rest: unknown[]) =>
      real(fd, translate('a command', command, { 2: 2, 67: 1030 }), ...rest),
    getrlimit: (resource: number, limits: Uint8Array) =>
      real(translate('a resource', resource, { 0: 0, 1: 1, 2: 2, 7: 6, 8: 7 }), limits),
    posix_spawnattr_setflags: (attributes: Uint8Array, flags: number) =>
      real(attributes, translate('flags of a start', flags, { 17420: 0x8c }))
  })

  const func = (prototype: string): Call => {
    const name = /(\w+)\(/.exec(prototype)?.[1] as string
    if (MISSING.includes(name)) throw new Error(`Cannot find function '${name}' in shared library`)
    if (['fcntl', 'ioctl', 'open'].includes(name) && !prototype.endsWith('...)')) throw new Error(`${name} is variadic`)
    const real = linux.func(prototype)
    const call = models(real)[name] ?? real
    return (...args) => {
      errno = null
      return call(...args)
    }
  }
  return { ...linux, system: 'darwin', func: func as CLibrary['func'], errno: () => errno ?? linux.errno() }
}
