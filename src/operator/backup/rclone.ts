/** Reaches another machine or a storage service through the program rclone, with this process's user and environment. */
import { spawn } from 'node:child_process'
import * as v from 'valibot'
import { errorCodeOf } from '../../base/util/thrown.js'
import { ArchiveError } from './errors.js'

/** A folder elsewhere. Each call throws ArchiveError 'not-copied' if it fails. */
export interface Destination {
  /** It has no credentials, so it may be shown and recorded. */
  name: string
  /** A folder that does not exist yet is empty. */
  list(): Promise<{ name: string; bytes: number }[]>
  put(path: string, name: string): Promise<void>
  read(name: string): AsyncIterable<Uint8Array>
  remove(name: string): Promise<void>
}

/** rclone's exit code for "directory not found". */
const NO_FOLDER = 3
const COMPLAINT_BYTES = 4096
const REASON_LENGTH = 600
const LISTING_BYTES_MAX = 64 * 1024 * 1024
const LISTING = v.array(v.object({ Name: v.string(), Size: v.number() }))
/** `remote:path` or `:backend:path`. Either may have parameters before its colon, which are often credentials. */
const REMOTE = /^(:?[\p{L}\p{N}_.+@][\p{L}\p{N}_.+@ -]*)((?:,(?:"[^"]*"|'[^']*'|[^:"'])*)?):(\P{C}*)$/u

/** @throws ArchiveError 'not-copied' for a text that rclone would take for a folder of this machine */
export function parseDestination(text: string): { remote: string; parameters: string; path: string } {
  const [, remote, parameters = '', path = ''] = REMOTE.exec(text) ?? []
  if (remote === undefined || path.startsWith('//'))
    throw new ArchiveError(
      'not-copied',
      'a destination is REMOTE:PATH, as in offsite:bucket/backups, where `rclone config` has set up that remote'
    )
  return { remote, parameters, path }
}

class RcloneError extends ArchiveError {
  constructor(
    message: string,
    readonly status: number | null
  ) {
    super('not-copied', message)
  }
}

/** rclone's last message has the cause. It begins with a time or a level, and may have several lines. */
function explain(complaint: string, parameters: string): string {
  const text = (parameters === '' ? complaint : complaint.replaceAll(parameters, '')).trim()
  const last = (text.split(/^(?:<\d>|[\d/]{10} [\d:.]+ )/m).at(-1) ?? '').replace(/^[A-Z]+ *: /, '')
  // rclone may quote the parameters in another spelling.
  const safe = parameters === '' ? last : last.replace(/\w+=(\\?["'].*?["']|[^,:\s]*)/g, '')
  const reason = safe.replace(/\p{C}/gu, ' ').slice(0, REASON_LENGTH)
  if (!reason.includes("didn't find section")) return reason
  return `${reason}. rclone runs as the node's owner, user ${process.getuid?.()}, and RCLONE_CONFIG can name its configuration`
}

export function openDestination(text: string, signal?: AbortSignal): Destination {
  const { remote, parameters, path } = parseDestination(text)
  const placeOf = (name: string) => `${text}${/[:/]$/.test(text) ? '' : '/'}${name}`

  async function* run(command: string[], ...places: string[]): AsyncGenerator<Buffer> {
    // A progress bar that the environment has asked for would end up among the output.
    const words = [...command, '--ask-password=false', '--progress=false', '--', ...places]
    const child = spawn('rclone', words, { stdio: ['ignore', 'pipe', 'pipe'], signal })
    let [complaint, failure]: [string, unknown] = ['', undefined]
    child.stderr.setEncoding('utf8').on('data', (chunk: string) => {
      complaint = (complaint + chunk).slice(-COMPLAINT_BYTES)
    })
    child.on('error', (error) => {
      failure = error
    })
    const closed = new Promise((resolve) => child.once('close', resolve))
    try {
      yield* child.stdout
      await closed
    } finally {
      if (child.pid !== undefined) child.kill()
    }
    signal?.throwIfAborted()
    if (failure !== undefined) {
      const code = errorCodeOf(failure)
      throw new RcloneError(`rclone cannot be started (${code}): install it, in a folder of PATH`, null)
    }
    if (child.exitCode === 0) return
    const why = explain(complaint, parameters) || (child.signalCode ?? `exit ${child.exitCode}`)
    throw new RcloneError(`\`rclone ${command[0]}\` has failed: ${why}`, child.exitCode)
  }

  async function collect(output: AsyncIterable<Buffer>): Promise<string> {
    const chunks: Buffer[] = []
    let bytes = 0
    for await (const chunk of output) {
      bytes += chunk.length
      if (bytes > LISTING_BYTES_MAX) throw new RcloneError('it holds too many files: name a folder for backups', null)
      chunks.push(chunk)
    }
    return Buffer.concat(chunks).toString()
  }

  return {
    name: `${remote}:${path}`,
    async list() {
      const listing = run(['lsjson', '--files-only', '--no-modtime', '--no-mimetype'], text)
      const json = await collect(listing).catch((error: unknown) => {
        if (error instanceof RcloneError && error.status === NO_FOLDER) return '[]'
        throw error
      })
      try {
        return v.parse(LISTING, JSON.parse(json)).map(({ Name, Size }) => ({ name: Name, bytes: Size }))
      } catch {
        throw new RcloneError('`rclone lsjson` has printed no list of files', null)
      }
    },
    // A damaged file of the same size and time must be replaced too.
    put: async (file, name) => void (await collect(run(['copyto', '--ignore-times'], file, placeOf(name)))),
    read: (name) => run(['cat'], placeOf(name)),
    remove: async (name) => void (await collect(run(['deletefile'], placeOf(name))))
  }
}
