/**
 * The topics that a project lists in `publicevents` and `privateevents`. Each list is a file of the program, one pattern on each line, so the
 * program's hash covers them. A setting would do that too, but release 0.12 refuses a program with a setting that it does
 * not know. It takes this file like any other, so a network can deploy the list before it upgrades, and can roll back.
 */
import { open } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { isPublicPattern } from '../../base/codec/events/topics.ts'
import { ifThere, readRange, withOpen } from '../../base/util/files.ts'

export const PUBLIC_EVENTS_FILE = 'bin/hp-public-events'
export const PRIVATE_EVENTS_FILE = 'bin/hp-private-events'
export const PUBLIC_TOPICS_MAX = 256
/** Holds that many of the longest patterns. */
const FILE_BYTES_MAX = 64 * 1024

/** Returns null if the program with this bin/ lacks the file. A line that is not a pattern lists nothing. */
export async function readTopics(bin: string, path: string): Promise<string[] | null> {
  const file = open(join(bin, basename(path)), 'r')
  const bytes = await ifThere(withOpen(file, (opened) => readRange(opened, 0, FILE_BYTES_MAX)))
  return bytes?.toString().split(/\r?\n/).filter(isPublicPattern).slice(0, PUBLIC_TOPICS_MAX) ?? null
}
