/** The types and helpers that the files of this folder share to bind C functions through the FFI package koffi. */

import { errnoName } from '../../util/thrown.ts'
import type { SystemName } from './constants.ts'
import type { Libc } from './types.ts'

type Koffi = typeof import('koffi')

/** The C library of this process, whose functions are looked up by name. */
export interface CLibrary {
  system: SystemName
  /** Throws when there is no such function. */
  func: ReturnType<Koffi['load']>['func']
  /** Returns the error number of the last failed call. */
  errno: () => number
  /** Returns the address of the first byte, for structures that hold pointers. */
  addressOf: (bytes: Uint8Array) => bigint
}

/** For each call of `Libc`, a factory that builds it from C functions. It throws if one of them is missing. */
export type Binders = { [Name in keyof Libc]: (c: CLibrary) => Libc[Name] }

export function bindFcntl(c: CLibrary): (fd: number, command: number, value: number) => number {
  // A fixed third argument is quicker, because koffi prepares a variadic function again for each call.
  if (c.system === 'linux') return c.func('int fcntl(int fd, int command, int value)')
  // Apple's ARM64 passes variadic arguments on the stack, and fixed ones in registers.
  const fcntl = c.func('int fcntl(int fd, int command, ...)')
  return (fd, command, value) => fcntl(fd, command, 'int', value)
}

export function systemError(what: string, errno: number): Error {
  const code = errnoName(errno)
  return Object.assign(new Error(`${what}: ${code}`), { code })
}
