/** The interface of the C library calls that the node makes through FFI. ../libc.ts binds them. */

/** The result of polling a message socket. */
export type Received =
  /** `size` may be larger than the buffer: the rest of the message is lost. */
  { kind: 'message'; size: number } | { kind: 'nothing' } | { kind: 'closed' }

export type Sent = 'sent' | 'full' | 'closed'

/** A socket pair between the node and a child, which keeps the boundaries of messages. No call blocks. */
export interface MessageSocket {
  readonly childEnd: number
  /** The child has its own copy of `childEnd` now. */
  onStarted(): void
  /** Only a one-way socket is sure to report that the child has closed its end. */
  receive(buffer: Uint8Array): Received
  /** Only for a two-way socket. Throws an error with the system's code. */
  send(bytes: Uint8Array): Sent
  /** Only for a two-way socket. The child's reads return 0 from now on, and it can still send. */
  endSending(): void
  /** Idempotent. No other call may follow. */
  close(): void
}

/** A child only writes to a one-way socket. */
export type Directions = 'one-way' | 'two-way'

export type Resource = `RLIMIT_${'CPU' | 'FSIZE' | 'DATA' | 'NPROC' | 'NOFILE'}`

export interface FileFacts {
  /** Bytes. */
  size: number
  /** The allocated blocks, of 512 bytes each. */
  blocks: number
  mode: number
  /** The time of the file's last change, in an opaque unit. Older kernels round it to a few ms. */
  changed: number
}

/** The few calls of the C library that Node has no API for. */
export interface Libc {
  /** Both ends are close-on-exec. Throws an error with the system's code. */
  openChannel(directions: Directions): MessageSocket
  /** Opens a SOCK_SEQPACKET pair, close-on-exec. */
  openMessageSockets(): [ours: number, theirs: number]
  /** Both ends of a stream, close-on-exec. */
  openStreamSockets(): [ours: number, theirs: number]
  /** Returns the descriptors that have data waiting, or whose other end is closed. Never blocks. */
  listReadable(fds: readonly number[]): number[]
  /** A pipe, close-on-exec. */
  openPipe(): [readEnd: number, writeEnd: number]
  /** Lets a pipe hold this many bytes, as far as the user's limits allow. */
  growPipe(fd: number, bytes: number): void
  /** A program in memory that nobody can alter, close-on-exec. Throws an error with the system's code. */
  createProgram(name: string, content: Uint8Array): number
  /** An empty file in memory, close-on-exec, which `seal` can close to writers. Throws an error with the system's code. */
  createFile(name: string): number
  /** Makes a file in memory immutable for every process. */
  seal(fd: number): void
  /** Marks every descriptor from 3 close-on-exec, including inherited descriptors. */
  protectDescriptors(): void
  /** A cheaper fstat. Returns null if the file cannot be examined. */
  lookAt(fd: number): FileFacts | null
  /** Starts to read these bytes of a file from the disk, unless they are in memory, and does not wait for them. */
  prefetch(fd: number, offset: number, bytes: number): void
  /** An extended attribute of a file, at most 64 bytes; null when it has none of that name. */
  readAttribute(path: string, name: string): string | null
  /** Never blocks. */
  receive(fd: number, buffer: Uint8Array): Received
  /** One message of at least a byte, with copies of descriptors. Never blocks. Throws an error with the system's code. */
  send(fd: number, bytes: Uint8Array, fds: readonly number[]): Sent
  /**
   * Starts a process in a new session, with default signal handling. Our descriptor `stdio[n]` becomes its descriptor
   * n. Returns its pid, for `wait`. Throws an error with the system's code.
   */
  spawn(file: string, args: string[], env: Record<string, string>, dir: string, stdio: readonly number[]): number
  /** This process's hard limit, which no child can raise. A huge number means that there is none. */
  readHardLimit(resource: Resource): number
  /** Turns this process into a subreaper, or back. A container may have no `init`, so orphans would stay as zombies. */
  adoptOrphans(isOn: boolean): void
  /** Returns the status of wait(2), or null while the child runs. Each exit is reported only once. */
  wait(pid: number): number | null
  /** Reaps the children of this process that have exited in a process group. Never blocks. */
  waitForGroup(group: number): void
}

type PortableCall =
  | `open${'Channel' | 'Pipe' | 'StreamSockets'}`
  | 'listReadable'
  | 'receive'
  | 'spawn'
  | 'wait'
  | 'waitForGroup'
  | 'readHardLimit'

/** The POSIX fallback lacks the calls that only Linux has. */
export type BoundLibc = Pick<Libc, PortableCall> & Partial<Libc>
