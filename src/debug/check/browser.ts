/**
 * A minimal browser for `hp-p2p check` of a web server. It carries the cookies from one ledger's responses into the
 * next ledger's requests, so that a check can log in and reach the routes behind the login.
 */

import { CookieJar } from '../../adapters/http/cookie-jar.js'
import {
  encodeRequest,
  HttpMessageError,
  type HttpRequest,
  type HttpResponse,
  parseRequest,
  parseResponse
} from '../../adapters/http/message.js'
import { encodeFrame, isFrame, splitFrames } from '../../client/frames.js'
import type { Execution } from '../../contract/index.js'
import type { UserOutput } from '../../model/index.js'

function tryParse<T>(parse: (bytes: Buffer) => T, bytes: Uint8Array): T | null {
  try {
    return parse(Buffer.from(bytes))
  } catch (error) {
    if (error instanceof HttpMessageError) return null
    throw error
  }
}

export const requestOf = (message: Uint8Array): HttpRequest | null => tryParse(parseRequest, message)

export function responsesOf(outputs: readonly Pick<UserOutput, 'content'>[]): HttpResponse[] {
  const frames = outputs.flatMap(({ content }) => splitFrames(content)).filter(isFrame)
  return frames.flatMap(({ payload }) => tryParse(parseResponse, payload) ?? [])
}

export class Browser {
  readonly #jar = new CookieJar()

  withCookies(users: Execution['users']): Execution['users'] {
    return users.map((user) => ({ ...user, inputs: user.inputs.map((input) => this.#addCookies(input)) }))
  }

  take(outputs: readonly UserOutput[]): void {
    for (const response of responsesOf(outputs)) this.#jar.take(response)
  }

  #addCookies(input: Uint8Array): Uint8Array {
    const parts = splitFrames(input).map((part) => {
      if (!isFrame(part)) return part
      const given = requestOf(part.payload)
      const sent = given && this.#jar.addTo(given)
      return encodeFrame(sent === null || sent === given ? part : { ...part, payload: encodeRequest(sent) })
    })
    return Buffer.concat(parts)
  }
}
