/**
 * The topics that a project lists in `publicevents`. They are a file of the program, one pattern on each line, so the
 * program's hash covers them. A setting would do that too, but release 0.12 refuses a program with a setting that it does
 * not know. It takes this file like any other, so a network can deploy the list before it upgrades, and can roll back.
 */
import { open } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { isPublicPattern } from '../../base/codec/events/topics.ts'
import { findTexts, listFilesBelow } from '../../base/util/file-texts.ts'
import { exists, ifThere, readRange, withOpen } from '../../base/util/files.ts'

export const PUBLIC_EVENTS_FILE = 'bin/hp-public-events'
export const PUBLIC_TOPICS_MAX = 256
/** Holds that many of the longest patterns. */
const FILE_BYTES_MAX = 64 * 1024

/** Returns the patterns that the program with this bin/ lists. A line that is not a pattern publishes nothing. */
export async function readPublicTopics(bin: string): Promise<string[]> {
  const file = open(join(bin, basename(PUBLIC_EVENTS_FILE)), 'r')
  const bytes = await ifThere(withOpen(file, (opened) => readRange(opened, 0, FILE_BYTES_MAX)))
  return (bytes?.toString().split(/\r?\n/) ?? []).filter(isPublicPattern).slice(0, PUBLIC_TOPICS_MAX)
}

/** The contract libraries that a project holds as files of their own. */
const LIBRARIES = ['hp-contract.mjs', 'hp_contract.py']
/** These copies name the calls below without making them. */
const COPIES = [...LIBRARIES, 'hp-contract.d.mts', 'hp-client.js']
/** The libraries' calls that address an event, and the key by which a program learns that it may write one itself. */
const ADDRESSING = ['emitTo', 'emit_to', 'announce', 'privateEvents']

/**
 * False only if the program with this bin/ has no way to address an event to a user. A library that is bundled or compiled
 * into the program hides whether its calls are used.
 */
export async function mayAddressEvents(bin: string): Promise<boolean> {
  const found = await Promise.all(LIBRARIES.map((name) => exists(join(bin, name))))
  if (!found.includes(true)) return true
  for (const file of await listFilesBelow(bin)) {
    if (!COPIES.includes(basename(file)) && (await findTexts(file, ADDRESSING)).size > 0) return true
  }
  return false
}
