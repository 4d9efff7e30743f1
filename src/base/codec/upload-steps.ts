/** The messages of an upload, as protocols/files.md describes them. Browsers load this file. */

export const UPLOAD = {
  /** Larger pieces would make the other requests of their ledgers wait. */
  pieceBytes: 1024 * 1024,
  /** Room for the heads of a step and its batch. */
  headBytes: 512,
  /** How often a step is tried, with pauses that double. */
  attempts: 5,
  pauseMs: 250
}

export const NO_UPLOADS =
  'the contract takes no uploads: it needs the option `mayUpload` of the library for Node.js or Python'
/** With this error, a library that knows no uploads fails on the first byte of a step. */
export const NOT_TEXT = 'the message is not UTF-8'

export const NOT_SEALED = 'the contract takes only sealed files: encrypt the file with `seal` or age first'

/** This much of a file is enough for `looksSealed`. */
export const SEAL_MARK_BYTES = 64

/** Tells whether a file begins with the first line of age, binary or armored. Only its readers can check the rest. */
export function looksSealed(start: Uint8Array): boolean {
  const text = String.fromCharCode(...start.subarray(0, SEAL_MARK_BYTES))
  return /^(age-encryption\.org\/v1|-----BEGIN AGE ENCRYPTED FILE-----\r?)\n/.test(text)
}

function join(head: Uint8Array, body: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(head.length + body.length)
  bytes.set(head)
  bytes.set(body, head.length)
  return bytes
}

/** @param step the verb and its number, such as `piece 0` */
export function encodeStep(key: string, step: string, body: Uint8Array = new Uint8Array()): Uint8Array {
  return join(Uint8Array.of(0xff, ...new TextEncoder().encode(`hp-upload/1 ${key} ${step}\n`)), body)
}

/** The body of the step `begin`. */
export function encodeAbout(name: string, type: string, message: Uint8Array): Uint8Array {
  return join(new TextEncoder().encode(`${name.replace(/\n/g, ' ')}\n${type.replace(/\n/g, ' ')}\n`), message)
}

/** Returns null unless the message begins as a step. */
export function readStepHead(message: Uint8Array): { key: string; verb: string; number: number } | null {
  if (message[0] !== 0xff) return null
  const head = String.fromCharCode(...message.subarray(1, UPLOAD.headBytes))
  const [, key, verb, digits] = /^hp-upload\/1 ([0-9a-f]{32}) (begin|piece|end|cancel) (\d{1,15})\n/.exec(head) ?? []
  return key === undefined || verb === undefined ? null : { key, verb, number: Number(digits) }
}

/** Tells whether a message has the step `cancel`, with or without a frame around it. */
export function isUploadCancel(message: Uint8Array): boolean {
  return (
    message.includes(0xff) && /\xffhp-upload\/1 [0-9a-f]{32} cancel /.test(new TextDecoder('latin1').decode(message))
  )
}
