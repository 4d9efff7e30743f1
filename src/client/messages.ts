/**
 * The client's side of the JSON messages in protocols/users.md: the node's challenge, the user's `helo`, and notices.
 */
import { isJsonObject, type JsonBounds, tryParseJson } from '../base/util/json.ts'
import { HotPocketClientError } from './errors.ts'

/** A report from the node about inputs or ledgers. */
export interface Notice {
  /** The kind of notice, such as `input_refused`. */
  notice: string
  /** For `input_refused`, the number that `send` returned. For `inputs_unread`, the first such number. */
  input?: number
  /** For `input_dropped`, the id of the input. */
  id?: string
  /** For `inputs_settled`, the ids of the inputs. */
  ids?: string[]
  /** The number of the ledger that the notice is about. */
  seq?: number
  /** The cause, in words. */
  reason?: string
  [field: string]: unknown
}

const CHALLENGE = /^[0-9a-f]{16,128}$/i
const HASH = /^[0-9a-f]{64}$/
const JSON_START = '{"hotpocket":'
/** A notice may list all inputs of a ledger. A contract's output can begin like a notice. */
const NOTICE_BOUNDS: JsonBounds = { structure: 1024 * 1024, depth: 8 }

/**
 * Returns the challenge in a node's first message. Only hex digits are accepted, so that a hostile node cannot obtain a
 * signature that is valid elsewhere.
 */
export function readChallenge(data: unknown, url: string, accepted: readonly string[] = []): string {
  const message = typeof data === 'string' ? tryParseJson(data) : null
  const { type, challenge, recoveries = [] } = isJsonObject(message) ? message : {}
  const isChallenge = type === 'public_challenge' && typeof challenge === 'string' && CHALLENGE.test(challenge)
  if (!isChallenge || !isHashes(recoveries))
    throw new HotPocketClientError('bad_challenge', `${url} did not send a challenge: is it a user port?`, { url })
  checkRecoveries(recoveries, accepted, url)
  return challenge
}

function isHashes(value: unknown): value is string[] {
  return Array.isArray(value) && value.every((hash) => typeof hash === 'string' && HASH.test(hash))
}

function checkRecoveries(named: string[], accepted: readonly string[], url: string): void {
  const own = accepted.map((recovery) => recovery.toLowerCase().replace(/^\d+:/, ''))
  const hash = named.find((each) => !own.includes(each))
  if (hash !== undefined) {
    const message = `the network of ${url} was recovered: its validators were replaced without a quorum. If its operators publish SEQ:${hash}, accept that with --recovery, or with the library's option \`recoveries\``
    throw new HotPocketClientError('unaccepted_recovery', message, { url })
  }
  // Such a node would answer reads from the abandoned state, and take inputs that the recovered chain never sees.
  const missing = own.find((each) => !named.includes(each))
  if (missing === undefined) return
  const message = `${url} has not accepted the recovery ${missing}, and may be on the abandoned branch: use another node, or check the hash`
  throw new HotPocketClientError('unaccepted_recovery', message, { url })
}

export function encodeHelo(
  challenge: string,
  pubkey: string,
  timestampS: number,
  sig: string,
  notices: readonly string[] = [],
  readTag?: string,
  callTag?: string
): string {
  const asked = notices.length === 0 ? {} : { notices }
  const tags = {
    readTag,
    callTag,
    // Only `Reader` knows which reads accept stale data, and it must judge the marks of validators anyway.
    ...(readTag !== undefined && { positions: true, stale: true, files: true }),
    ...(callTag !== undefined && { progress: true })
  }
  return JSON.stringify({ type: 'helo', challenge, pubkey, timestamp: timestampS, sig, ...asked, ...tags })
}

/** The notice in a text message, null when the text is an output. */
export function readNotice(text: string): Notice | null {
  if (!text.startsWith(JSON_START)) return null
  const { hotpocket, type, ...fields } = (tryParseJson(text, NOTICE_BOUNDS) ?? {}) as Record<string, unknown>
  if (typeof hotpocket !== 'number' || type !== 'notice' || typeof fields.notice !== 'string') return null
  return fields as Notice
}
