import { constants, openSync, readSync } from 'node:fs'
import { withFd } from '../base/util/files.ts'
import { orElse } from '../base/util/thrown.ts'

/** The kernel reads no more of a shebang line. */
const LINE_BYTES = 256

/** Detects a shebang line with a Windows line ending. The carriage return is invisible in the system's error. */
export function checkShebang(path: string): string | null {
  const buffer = Buffer.alloc(LINE_BYTES)
  // The contract may have left a named pipe there, which would keep the node waiting for ever.
  const open = () => openSync(path, constants.O_RDONLY | constants.O_NONBLOCK)
  const size = orElse(() => withFd(open(), (fd) => readSync(fd, buffer, 0, LINE_BYTES, 0)), 0)
  const [line = ''] = buffer.toString('latin1', 0, size).split('\n')
  if (!line.startsWith('#!') || !line.endsWith('\r')) return null
  return "its first line ends with a carriage return, as on Windows, which counts as part of the interpreter's name: remove them all with `perl -pi -e 's/\\r$//'`"
}
