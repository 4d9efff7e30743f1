import { createPublicKey, verify } from 'node:crypto'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { expect } from 'vitest'
import { renderLibraries } from '../../src/cli/project/libraries.ts'
import { type Cluster, makeTempDir } from './cluster.ts'
import { readSample } from './samples.ts'
import type { User } from './user.ts'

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

/** An answer of the guide's multisig, which uses `collect`. */
export interface GuideDocument {
  text: string
  signatures: Record<string, { key: string; signature: string }>
}

export function expectGuideSigned({ text, signatures }: GuideDocument, nodes: string[]): void {
  const list = Object.entries(signatures).map(([node, { key, signature }]) => ({
    node,
    key: Buffer.from(key, 'base64url').toString('hex'),
    signature
  }))
  expectSigned({ text, signatures: list }, nodes)
}

/** Makes a Node.js project of the guide's multisig, and returns its folder. `serving` replaces its call of `serve`. */
export async function writeGuideMultisig(serving?: string): Promise<string> {
  const dir = await makeTempDir()
  const sample = await readSample('docs/contracts.md', 'A multisig')
  const manifest = await readFile(new URL('../../templates/node/contract.json', import.meta.url), 'utf8')
  const files = new Map(await renderLibraries(['node']))
    .set('contract.json', manifest.replace('{{name}}', 'signers'))
    .set(
      'bin/contract.mjs',
      sample.replace(/^serve\(.*/ms, (own) => serving ?? own)
    )
  for (const [path, text] of files) {
    await mkdir(dirname(join(dir, path)), { recursive: true })
    await writeFile(join(dir, path), text)
  }
  return dir
}

/**
 * Asks until a quorum has signed. The contract waits only a second for the last signature, so starved nodes may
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
