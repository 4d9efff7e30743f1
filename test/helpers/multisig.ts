import { createPublicKey, verify } from 'node:crypto'
import { expect } from 'vitest'
import type { Cluster } from './cluster.js'
import type { User } from './user.js'

const SPKI_PREFIX = Buffer.from('302a300506032b6570032100', 'hex')

/** An answer of the example multisig. */
interface Document {
  text: string
  signatures: { node: string; key: string; signature: string }[]
}

export function expectSigned(document: Document, nodes: string[]): void {
  expect(document.signatures.map(({ node }) => node)).toEqual([...nodes].sort())
  for (const { key, signature } of document.signatures) {
    const der = Buffer.concat([SPKI_PREFIX, Buffer.from(key, 'hex')])
    const publicKey = createPublicKey({ key: der, format: 'der', type: 'spki' })
    expect(verify(null, Buffer.from(document.text), publicKey, Buffer.from(signature, 'hex'))).toBe(true)
  }
  expect(new Set(document.signatures.map(({ key }) => key)).size).toBe(nodes.length)
}

/**
 * Asks until a quorum has signed. The contract waits a second for signatures, so starved nodes rightly leave some out or
 * disagree on the document.
 */
export function askForSignatures(cluster: Cluster, user: User, text: string): Promise<Document> {
  return cluster.waitUntil(`a quorum to sign "${text}"`, async () => {
    const [outputs, notices] = [user.outputs.length, user.notices.length]
    user.send(`${text}\n`)
    await cluster.waitUntil('an answer', () => user.outputs.length > outputs || user.notices.length > notices)
    const output = user.outputs[outputs]
    if (output === undefined) return null
    const document = JSON.parse(Buffer.from(output).toString()) as Partial<Document>
    return (document.signatures ?? []).length >= 3 ? (document as Document) : null
  })
}
