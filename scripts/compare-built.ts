import { hash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** Returns a line for each file, and whether the folder holds exactly the built programs. */
export function compareBuilt(folder: string, built: Map<string, Buffer>): { lines: string[]; isEqual: boolean } {
  const present = existsSync(folder) ? readdirSync(folder) : []
  const lines = [...new Set([...built.keys(), ...present])].map((name) => {
    const bytes = built.get(name)
    if (bytes === undefined) return `NO SOURCE ${name}`
    if (!present.includes(name)) return `MISSING   ${name}`
    if (!bytes.equals(readFileSync(join(folder, name)))) return `DIFFERS   ${name}`
    return `equal     ${name.padEnd(22)}${hash('sha256', bytes)}`
  })
  return { lines, isEqual: lines.every((line) => line.startsWith('equal')) }
}
