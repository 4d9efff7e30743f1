/**
 * A command's standard streams as a shell would give them. Node.js gives a child sockets, which Linux cannot open by the
 * names /dev/stdin, /dev/stdout and /dev/stderr. Command lines and scripts use those wherever a file is expected.
 */
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { Socket } from 'node:net'

export interface Streams {
  /** The command's ends, which the caller closes once it has started. */
  fds: number[]
  /** Our ends of standard output and standard error. */
  outputs: Socket[]
}

/** Standard input is a file, because opening a named pipe would block once its writer has finished. */
export function openStreams(folder: string, input: Buffer): Streams {
  const [file, pipes] = [`${folder}/stdin`, [`${folder}/stdout`, `${folder}/stderr`]]
  fs.writeFileSync(file, input)
  execFileSync('mkfifo', pipes, { stdio: 'ignore' })
  const ours = pipes.map((pipe) => fs.openSync(pipe, fs.constants.O_RDONLY | fs.constants.O_NONBLOCK))
  return {
    fds: [fs.openSync(file, 'r'), ...pipes.map((pipe) => fs.openSync(pipe, 'w'))],
    outputs: ours.map((fd) => new Socket({ fd, writable: false }))
  }
}
