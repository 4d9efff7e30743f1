/** Reaches another machine or a storage service through the program rclone. */
import * as v from 'valibot'
import { messageOf } from '../../base/util/thrown.ts'
import { ArchiveError } from './errors.ts'
import { CopyToolError, collect, streamTool } from './tool.ts'

/** A folder elsewhere. Each call throws ArchiveError 'not-copied' if it fails. */
export type Destination = ReturnType<typeof openDestination>

/** rclone's exit code for "directory not found". */
const NO_FOLDER = 3
const NO_BUCKET = /NoSuchBucket/
const REASON_LENGTH = 600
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

export function openDestination(text: string, signal?: AbortSignal, note = (_text: string) => {}) {
  const { remote, parameters, path } = parseDestination(text)
  const placeOf = (name: string) => `${text}${/[:/]$/.test(text) ? '' : '/'}${name}`

  function run(command: string[], places: string[], env: NodeJS.ProcessEnv = {}): AsyncIterable<Uint8Array> {
    // A progress bar that the environment has asked for would end up among the output.
    const words = [...command, '--ask-password=false', '--progress=false', '--', ...places]
    return streamTool('rclone', words, { explain: (complaint) => explain(complaint, parameters), signal, env })
  }

  return {
    /** It has no credentials, so it may be shown and recorded. */
    name: `${remote}:${path}`,
    /** A folder that does not exist yet is empty. */
    async list() {
      const listing = run(['lsjson', '--files-only', '--no-modtime', '--no-mimetype'], [text])
      const json = await collect(listing).catch((error: unknown) => {
        if (error instanceof CopyToolError && error.status === NO_FOLDER) return '[]'
        throw error
      })
      try {
        return v.parse(LISTING, JSON.parse(json)).map(({ Name, Size }) => ({ name: Name, bytes: Size }))
      } catch {
        throw new CopyToolError('`rclone lsjson` has printed no list of files')
      }
    },
    async put(file: string, name: string) {
      // A damaged file of the same size and time must be replaced too.
      const copy = (env = {}) => collect(run(['copyto', '--ignore-times'], [file, placeOf(name)], env))
      // rclone otherwise begins by creating the bucket, which most credentials may not do, even if it exists.
      try {
        await copy({ RCLONE_S3_NO_CHECK_BUCKET: 'true' })
      } catch (error) {
        if (!NO_BUCKET.test(messageOf(error))) throw error
        await copy().catch((cause: unknown) => {
          signal?.throwIfAborted()
          throw new CopyToolError(`the bucket does not exist, so check its name, or create it: ${messageOf(cause)}`)
        })
        note(`the bucket of ${remote}:${path} did not exist, and has been created: check that its name is right`)
      }
    },
    /** @param bytes only so many are needed */
    read: (name: string, bytes?: number) =>
      run(['cat', ...(bytes === undefined ? [] : [`--head=${bytes}`])], [placeOf(name)]),
    remove: async (name: string): Promise<void> => void (await collect(run(['deletefile'], [placeOf(name)])))
  }
}
