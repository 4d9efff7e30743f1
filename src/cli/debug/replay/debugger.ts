/**
 * Lets a developer debug a replayed ledger. In place of the contract, it starts the developer's command or an
 * interactive shell, with the descriptors that the contract would get. The helper `run-contract` on the PATH starts the
 * real program with the ledger's input.
 */
import { spawn } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { shellWord } from '../../../base/util/shell-word.ts'
import type { Exit } from '../../../contract/process/start.ts'
import { environmentOf, type Intercept, type RunningContract, type StartSpec } from '../../../contract/start/types.ts'
import { readWhole } from '../../../contract/temp-files.ts'

const STANDARD_STREAMS = 3
/** A debugger is not held to the contract's limits. */
const NO_USAGE = { pids: [], count: 0, residentBytes: 0, largestBytes: 0, cpuSeconds: 0 }
const INHERITED = ['PATH', 'HOME', 'TERM', 'USER', 'DISPLAY']

/**
 * Python loads this module at its start. pdb would read its commands from standard input, where the contract expects
 * the ledger. The module hands it the user's input instead, also under `breakpoint()`.
 */
const PYTHON_SETUP = `import cmd, os

def init(self, completekey="tab", stdin=None, stdout=None, original=cmd.Cmd.__init__):
    if stdin is None:
        stdin = open(int(os.environ["HP_TERMINAL_FD"]), closefd=False)
        self.use_rawinput = False
    original(self, completekey, stdin, stdout)

cmd.Cmd.__init__ = init
`

export interface DebuggerOptions {
  /** A shell command that runs in place of the contract, or null for the user's shell. */
  command: string | null
  /** Called with the working directory, just before the start. */
  onStart: (dir: string) => void
}

/** Gives the contract's descriptors to a command of the user, which stays in the user's terminal. */
export function startDebugger({ command, onStart }: DebuggerOptions): Intercept {
  return async (spec, fds, start) => {
    // post_exec.sh has only the standard streams, and runs as usual.
    if (fds.length === STANDARD_STREAMS) return await start(spec, fds)
    const cwd = spec.workDir ?? spec.dir
    const env = prepareTools(spec, fds)
    const stdio = [command === null ? 0 : (fds[0] as number), 1, 2, ...fds.slice(STANDARD_STREAMS), 0]
    // The trap keeps the shell from dying of a Ctrl-C that the debugger has handled.
    const [file, args] =
      command === null ? [process.env.SHELL || '/bin/sh', []] : ['/bin/sh', ['-c', `trap : INT; ${command}`]]
    onStart(cwd)
    return follow(spawn(file, args, { cwd, env, stdio }))
  }
}

/** Writes the ledger's input and the helpers, and returns the environment that leads to them. */
function prepareTools(spec: StartSpec, fds: readonly number[]): NodeJS.ProcessEnv {
  const tools = join(spec.dir, 'hist', 'debugger')
  const input = join(tools, 'input.json')
  const program = [spec.binary, ...spec.args].map(shellWord).join(' ')
  const script = `#!/bin/sh\n[ $# -gt 0 ] || set -- ${program}\nexec "$@" < "$HP_INPUT"\n`
  mkdirSync(tools, { recursive: true, mode: 0o700 })
  writeFileSync(input, readWhole(fds[0] as number))
  writeFileSync(join(tools, 'sitecustomize.py'), PYTHON_SETUP)
  writeFileSync(join(tools, 'run-contract'), script, { mode: 0o755 })
  const own = environmentOf(spec)
  const searchPath = (...folders: (string | undefined)[]) => [tools, ...folders].filter(Boolean).join(delimiter)
  return {
    ...own,
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => INHERITED.includes(name))),
    PATH: searchPath(process.env.PATH, spec.env.PATH),
    PYTHONPATH: searchPath(own.PYTHONPATH),
    HP_INPUT: input,
    HP_TERMINAL_FD: String(fds.length)
  }
}

function follow(child: ReturnType<typeof spawn>): RunningContract {
  // Ctrl-C belongs to the debugger while it runs.
  const listeners = process.listeners('SIGINT')
  const ignore = (): void => {}
  process.on('SIGINT', ignore)
  for (const listener of listeners) process.off('SIGINT', listener)
  const ended = new Promise<Exit | Error>((resolve) => {
    child.once('error', resolve).once('exit', (exitCode, signal) => resolve({ exitCode, signal }))
  }).finally(() => {
    for (const listener of listeners) process.on('SIGINT', listener)
    process.off('SIGINT', ignore)
  })
  return {
    isDebugger: true,
    whenEnded: () => ended,
    measure: () => NO_USAGE,
    kill: () => child.kill('SIGKILL'),
    clear: async () => false,
    canReuseOutputs: () => false
  }
}
