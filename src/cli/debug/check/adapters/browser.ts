/**
 * A minimal browser for `hp-p2p check` of a web server. It carries the cookies and hidden form fields from one ledger's
 * responses into the next ledger's requests, so that a check can log in and reach the routes behind the login.
 */

import {
  encodeRequest,
  HttpMessageError,
  type HttpRequest,
  type HttpResponse,
  parseRequest,
  parseResponse
} from '../../../../adapters/http/message.ts'
import { encodeFrame, isFrame, splitFrames } from '../../../../base/codec/frames.ts'
import type { UserOutput } from '../../../../base/model/index.ts'
import type { Execution } from '../../../../contract/index.ts'
import { Visitor } from './visitor/visitor.ts'

function tryParse<T>(parse: (bytes: Buffer) => T, bytes: Uint8Array): T | null {
  try {
    return parse(Buffer.from(bytes))
  } catch (error) {
    if (error instanceof HttpMessageError) return null
    throw error
  }
}

export const requestOf = (message: Uint8Array): HttpRequest | null => tryParse(parseRequest, message)

export const responseOf = (answer: Uint8Array): HttpResponse | null => tryParse(parseResponse, answer)

/** Stands for a response that did not come. */
export const failureOf = (text: string): HttpResponse => ({ status: 502, headers: [], body: Buffer.from(text) })

export function responsesOf(outputs: readonly Pick<UserOutput, 'content'>[]): HttpResponse[] {
  const frames = outputs.flatMap(({ content }) => splitFrames(content)).filter(isFrame)
  return frames.flatMap(({ payload }) => responseOf(payload) ?? [])
}

export class Browser {
  readonly #visitors = [new Visitor(), new Visitor()] as const
  #visitor = this.#visitors[0]
  /** The target of the last request. */
  #page = '/'

  withCookies(users: Execution['users'], isSecondUser = false): Execution['users'] {
    this.#visitor = this.#visitors[isSecondUser ? 1 : 0]
    return users.map((user) => ({ ...user, inputs: user.inputs.map((input) => this.#addCookies(input)) }))
  }

  take(outputs: readonly UserOutput[]): void {
    for (const response of responsesOf(outputs)) this.#visitor.take(this.#page, response)
  }

  #addCookies(input: Uint8Array): Uint8Array {
    const parts = splitFrames(input).map((part) => {
      if (!isFrame(part)) return part
      const given = requestOf(part.payload)
      this.#page = given?.target ?? this.#page
      const sent = given && this.#visitor.addTo(given)
      return encodeFrame(sent === null || sent === given ? part : { ...part, payload: encodeRequest(sent) })
    })
    return Buffer.concat(parts)
  }
}
