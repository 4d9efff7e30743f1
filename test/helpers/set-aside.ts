import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pino } from 'pino'
import { SET_ASIDE_FOLDER, SetAside } from '../../src/base/util/set-aside.ts'

export const asideIn = (hist: string): SetAside => new SetAside(join(hist, 'part'), pino({ level: 'silent' }))

export const entryOf = (hist: string, name: string): string => join(hist, SET_ASIDE_FOLDER, name)

export function listSetAside(hist: string): string[] {
  const folder = join(hist, SET_ASIDE_FOLDER)
  return existsSync(folder) ? readdirSync(folder).sort((a, b) => a.localeCompare(b, 'en', { numeric: true })) : []
}

/** Reads an entry that holds values of the ledger store. */
export function readValues(hist: string, name: string): Map<string, Buffer> {
  const lines = readFileSync(entryOf(hist, name), 'utf8').trimEnd().split('\n')
  const pairs = lines.map((line) => JSON.parse(line) as { key: string; value: string })
  return new Map(pairs.map(({ key, value }) => [key, Buffer.from(value, 'base64')]))
}
