/** The real rclone, restic and age of conda-forge, and an S3 server on the loopback, which is `rclone serve s3`. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { onCleanup } from './cleanup.ts'
import { findFreePort, HOST } from './ports.ts'
import { installFromCondaForge } from './sqlite-builds.ts'
import { waitUntil } from './wait.ts'

export const S3_KEY = { id: 'backups', secret: 'not-a-real-secret' }

export const installTool = async (name: 'rclone' | 'age' | 'restic'): Promise<string> =>
  join(await installFromCondaForge(name), 'bin')

export const serveS3 = (folder: string, port: number): string[] => [
  ...['serve', 's3', folder, '--addr', `${HOST}:${port}`, '--auth-key', `${S3_KEY.id},${S3_KEY.secret}`],
  ...['--config', '/dev/null']
]

/** The remote `offsite`, as `rclone config` saves it. */
export const describeRemote = (port: number, secret = S3_KEY.secret): string => `[offsite]
type = s3
provider = Other
endpoint = http://${HOST}:${port}
access_key_id = ${S3_KEY.id}
secret_access_key = ${secret}
`

/** Serves each folder in `folder` as a bucket. */
export class S3Server {
  readonly folder: string
  readonly port: number
  #child: ChildProcess | undefined

  private constructor(folder: string, port: number) {
    this.folder = folder
    this.port = port
  }

  static async start(folder: string): Promise<S3Server> {
    await mkdir(join(folder, 'bucket'), { recursive: true })
    const server = new S3Server(folder, await findFreePort())
    onCleanup(() => server.stop())
    await server.start()
    return server
  }

  async start(): Promise<void> {
    // Tests change the folder directly. Without its cache, the server is too slow for restic: each call takes longer.
    const words = [...serveS3(this.folder, this.port), '--dir-cache-time', '0']
    this.#child = spawn(join(await installTool('rclone'), 'rclone'), words, { stdio: 'ignore' })
    await waitUntil('the S3 server', () => fetch(`http://${HOST}:${this.port}`).catch(() => null))
  }

  async stop(): Promise<void> {
    const child = this.#child
    if (child?.exitCode !== null || child.signalCode !== null) return
    child.kill('SIGKILL')
    await once(child, 'exit')
  }
}
