/** The program without hp-p2p, as its makers mean it to run. No fault happens to it. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, open, readFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { findInstalledCommand } from '../../src/base/util/interpreters.ts'
import { CONTRACT_PATH } from '../../src/contract/process/command.ts'
import { findFreePort, HOST } from '../helpers/ports.ts'
import { waitUntil } from '../helpers/wait.ts'
import type { Site } from './site.ts'

/** Every contract.json of the gallery names this port. */
const PORT = /\b8000\b/
const START_TIMEOUT_MS = 120_000

function isListening(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, HOST, () => resolve(true)).on('error', () => resolve(false))
    socket.end().resume()
  })
}

/** Runs a copy of the project in `dir` during `use`. */
export async function withBareProgram<T>(project: string, dir: string, use: (site: Site) => Promise<T>): Promise<T> {
  await mkdir(dir)
  await promisify(execFile)('cp', ['-a', join(project, 'bin'), join(project, 'state'), dir])
  const { binary, binargs } = JSON.parse(await readFile(join(project, 'contract.json'), 'utf8'))
  const port = await findFreePort()
  const [command = '', ...args] = [binary, ...binargs].map((word: string) =>
    word.replace(/(?<=^|=)(bin|state)\//, `${dir}/$1/`).replace(PORT, String(port))
  )
  const logPath = join(dir, 'output.log')
  const log = await open(logPath, 'w')
  // The packages were installed for the Python of the PATH, which the nodes take too.
  const executable = (command === 'python3' && findInstalledCommand(command)) || command
  const child = spawn(executable, args, {
    cwd: join(dir, 'state'),
    env: { PATH: CONTRACT_PATH, HOME: dir, PYTHONPATH: join(dir, 'bin') },
    stdio: ['ignore', log.fd, log.fd]
  })
  const exited = once(child, 'exit')
  const kill = () => child.kill('SIGKILL')
  process.once('exit', kill)
  try {
    const hasStarted = async () => child.exitCode !== null || (await isListening(port))
    await waitUntil(`${command} listens`, hasStarted, { timeoutMs: START_TIMEOUT_MS })
    if (child.exitCode !== null) throw new Error(`the bare program ended: ${await readFile(logPath, 'utf8')}`)
    const nothing = async () => {}
    const faults = { killNode: nothing, startNode: nothing, killServer: nothing, expectCalm: nothing }
    return await use({ takesWritesAtOnce: false, originOf: () => `http://${HOST}:${port}`, settle: nothing, ...faults })
  } finally {
    process.off('exit', kill)
    kill()
    await exited
    await log.close()
  }
}
