/** `hp-p2p client --upload` and `--download`. The client library does the transfer, and resumes it. */
import { constants, openAsBlob } from 'node:fs'
import { basename, resolve } from 'node:path'
import { lookup } from 'mrmime'
import { isFile } from '../../base/util/files.ts'
import { formatBytes } from '../../base/util/format.ts'
import { type Send, sendTo } from '../../base/util/send.ts'
import { type HotPocketClient, HotPocketClientError, type ReadOptions, type RequestOptions } from '../../client/node.ts'
import { EXIT, lostOutput } from '../errors.ts'
import { readNamedFile, STDIO } from '../named-file.ts'
import { runLongTask } from '../operator/long-task.ts'
import { mayAccess } from '../sudo/become.ts'

const IN_BYTES = { describe: (done: number, size: number) => `${formatBytes(done)} of ${formatBytes(size)}` }

/** A pipe is read whole, because an upload begins with its size. */
export async function openUpload(path: string): Promise<File> {
  const isStreamed = path !== STDIO && (await isFile(path)) && mayAccess(path, constants.R_OK)
  const content = isStreamed ? await openAsBlob(path) : new Uint8Array(await readNamedFile(path))
  const name = path === STDIO ? 'file' : basename(path)
  return new File([content], name, { type: lookup(name.toLowerCase()) ?? '' })
}

export function upload(
  client: HotPocketClient,
  file: File,
  message: string,
  { timeoutMs, onTicket }: Pick<RequestOptions, 'onTicket'> & { timeoutMs: number }
): Promise<unknown> {
  return runLongTask(IN_BYTES, (task) => client.upload(file, message, { ...task, timeoutMs, onTicket })).catch(
    (error: unknown) => {
      if (!(error instanceof Error) || error.name !== 'NotReadableError') throw error
      throw new HotPocketClientError('no_effect', 'the file has changed during its upload: upload it again')
    }
  )
}

/** The file gets its name only when it is complete. Returns its description. */
export function download(client: HotPocketClient, path: string, message: string, options: ReadOptions) {
  return runLongTask(IN_BYTES, async (task) => {
    const fetchTo = (send: Send) =>
      client.download(message, { ...options, ...task, to: new WritableStream({ write: (bytes) => send(bytes) }) })
    if (path === STDIO) {
      lostOutput.exitCode = EXIT.failed
      return await fetchTo(sendTo(process.stdout))
    }
    const { writeNewFile } = await import('../../operator/backup/new-file.ts')
    const { name, type, size } = await writeNewFile(resolve(path), {}, fetchTo)
    return { name, type, size }
  })
}
