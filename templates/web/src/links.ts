/**
 * The caller's side of links. A link holds a key pair after its `#`, which browsers send to no server. The contract knows
 * only the public half. To join, the link signs the new member's key, so a node that sees the request cannot use it for
 * a key of its own.
 */
import { type KeyPair, webKeyTools } from 'hp-p2p/client'
import type { Link } from './built.ts'

const ADMIN_LINK_SECONDS = 7 * 86_400

const toHex = (bytes: Uint8Array) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')

/** Returns the address to send to a person, and the key to give to the contract. */
export async function makeLink(page: string): Promise<{ address: string; key: string }> {
  const { publicKey, secretKey } = await webKeyTools.createKeyPair()
  return { address: new URL(`#join=${toHex(secretKey)}`, page).href, key: publicKey }
}

/** Returns the address to send to an organization's first administrator, and the link to put into the program. */
export async function makeAdminLink(page: string): Promise<{ address: string; link: Link }> {
  const { address, key } = await makeLink(page)
  return { address, link: { key, expires: Math.floor(Date.now() / 1000) + ADMIN_LINK_SECONDS } }
}

export const isLocal = (hostname: string) => /^127\.0\.0\.1$|(^|\.)localhost$/.test(hostname)

/** Returns null if the address is no link, or is cut short. */
export function parseLink(address: string): KeyPair | null {
  const hex = /#join=([0-9a-f]{128})/.exec(address)?.[1]
  if (hex === undefined) return null
  const secretKey = Uint8Array.from({ length: 64 }, (_, at) => Number.parseInt(hex.slice(2 * at, 2 * at + 2), 16))
  return { publicKey: hex.slice(64), secretKey }
}

/** Returns the input of the call `join`, which only this user can send. */
export async function signLink(link: KeyPair | null, user: string): Promise<{ link: string; signature: string }> {
  if (link === null) throw new Error('This link is incomplete. Copy all of it.')
  const signature = await webKeyTools.sign(new TextEncoder().encode(`join ${user}`), link)
  return { link: link.publicKey, signature: toHex(signature) }
}

/** Returns the input of the call `replaceKey`, with which only this user can move to the key `next`. */
export async function signNewKey(next: KeyPair, user: string): Promise<{ key: string; signature: string }> {
  const signature = await webKeyTools.sign(new TextEncoder().encode(`replace ${user}`), next)
  return { key: next.publicKey, signature: toHex(signature) }
}
