/**
 * Tells entropy that no tracer can agree on from timing. Both make results differ although nothing was varied, and no trial
 * can turn a processor's instruction off. So this goes by the program's files.
 */

import { readFile, stat } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import type { AdaptedCommand } from '../../../../adapters/options.ts'
import { findInPath } from '../../../../base/util/executable.ts'
import { listFilesBelow } from '../../../../base/util/file-texts.ts'
import type { CheckReport } from '../report.ts'

const FILE_BYTES_MAX = 512 * 2 ** 20
const FILES_MAX = 2000
const SCRIPT_BYTES_MAX = 64 * 1024
const ELF = '\x7fELF'
const X86_64 = 62
const GO_BUILD_INFO = '\xff Go buildinf:'
const GO_DEFAULTS = '\nbuild\tDefaultGODEBUG='

const PROCESSOR = 'entropy from the processor'
/** Texts in a program's file that show a source of entropy. The adapters turn off those that have `isPreloaded`. */
const SOURCES = [
  { text: 'libgcrypt.so', found: `${PROCESSOR} in libgcrypt`, isPreloaded: true },
  { text: '/etc/gcrypt/hwf.deny', found: `${PROCESSOR} in a static libgcrypt` },
  { text: 'random_device::random_device', found: `${PROCESSOR} by RDRAND in a static libstdc++` },
  { text: '_ZNSt13random_device', found: `${PROCESSOR} in C++'s random_device`, isPreloaded: true },
  { text: 'jent_', found: `${PROCESSOR} by clock jitter` },
  { text: 'libnss3.so', found: "entropy from the machine's memory and files in NSS", isOfMachine: true }
]
/**
 * What follows the opcode of RDRAND or RDSEED in real code: a register, and soon a test of the carry flag, by which they
 * report success. The opcode alone occurs by chance in any large file.
 */
const OPCODE = Buffer.of(0x0f, 0xc7)
const AFTER_OPCODE =
  // biome-ignore lint/suspicious/noControlCharactersInRegex: it matches machine code
  /^[\xf0-\xff](?:[\x72\x73]|[^\x0f]{0,7}\x0f[\x42\x43\x82\x83\x92\x93]|[\x48-\x4d]?\x89.{1,4}[\x72\x73])/s

/** Looks only at the code of a program for x86-64, because compressed data holds any sequence. */
export function asksProcessor(file: Buffer): boolean {
  if (file.length < 64 || file.readUInt16LE(18) !== X86_64) return false
  const [table, size, count] = [Number(file.readBigUInt64LE(32)), file.readUInt16LE(54), file.readUInt16LE(56)]
  for (let at = table; at < table + size * count && at + 40 <= file.length; at += size) {
    const isCode = file.readUInt32LE(at) === 1 && (file.readUInt32LE(at + 4) & 1) === 1
    const [start, bytes] = [Number(file.readBigUInt64LE(at + 8)), Number(file.readBigUInt64LE(at + 32))]
    const code = file.subarray(start, isCode ? start + bytes : start)
    for (let found = code.indexOf(OPCODE); found >= 0; found = code.indexOf(OPCODE, found + 1))
      if (AFTER_OPCODE.test(code.toString('latin1', found + 2, found + 16))) return true
  }
  return false
}

interface Source {
  found: string
  isPreloaded?: boolean
  isOfMachine?: boolean
  remedy?: string
}

/** In this mode, Go seeds a generator of its own from clock jitter. It panics if it finds too little, so a check may fail without a leak. */
const GO_IN_FIPS_MODE: Source = {
  found: `${PROCESSOR} by clock jitter in Go's FIPS 140 mode`,
  remedy: 'set "GODEBUG": "fips140=off" in "env" of contract.json'
}

/** The variable GODEBUG overrides the default in a Go program's build information. */
function isGoInFipsMode(file: Buffer, variables: readonly string[]): boolean {
  if (!file.includes(GO_BUILD_INFO, 0, 'latin1')) return false
  const at = file.indexOf(GO_DEFAULTS)
  const built = at < 0 ? '' : file.toString('latin1', at, file.indexOf('\n', at + 1))
  const given = variables.filter((each) => each.includes('GODEBUG='))
  const modes = [built, ...given].join().match(/(?<=fips140=)\w+/g)
  return (modes?.at(-1) ?? 'off') !== 'off'
}

function findSource(file: Buffer, hasPreload: boolean, variables: readonly string[]): Source | undefined {
  if (isGoInFipsMode(file, variables)) return GO_IN_FIPS_MODE
  // OpenSSL and BoringSSL contain such code, which the agreed world turns off by this variable.
  if (file.toString('latin1', 0, ELF.length) !== ELF || file.includes('OPENSSL_ia32cap')) return undefined
  const known = SOURCES.find(({ text, isPreloaded }) => !(isPreloaded && hasPreload) && file.includes(text))
  return known ?? (asksProcessor(file) ? { found: `${PROCESSOR} by RDRAND` } : undefined)
}

async function readIfSmall(path: string, bytesMax: number): Promise<Buffer> {
  const found = await stat(path).catch(() => null)
  return found?.isFile() && found.size <= bytesMax ? await readFile(path).catch(() => Buffer.of()) : Buffer.of()
}

/** Lists the program, the installed programs that its command or a shell script of it names, and its project's files. */
async function listFiles(words: string[], root: string | undefined, named: string): Promise<string[]> {
  const locate = async (word: string) => {
    if (!word.includes('/')) return findInPath(word) ?? []
    return root === undefined && word.startsWith('bin/') ? named : resolve(root ?? '', word)
  }
  const locateAll = async (all: string[]) => (await Promise.all([...new Set(all)].map(locate))).flat()
  const given = await locateAll(words)
  const texts = await Promise.all(given.map(async (path) => (await readIfSmall(path, SCRIPT_BYTES_MAX)).toString()))
  const scripts = texts.filter((text, at) => /^#!.*sh\b/.test(text) || given[at]?.endsWith('.sh'))
  const called = scripts.flatMap((text) => text.replace(/(^|\s)#.*/g, '').match(/[\w./-]{2,}/g) ?? [])
  const own = root === undefined ? [] : await listFilesBelow(join(root, 'bin'))
  const compiled = own.filter((path) => /(\/[^./]+|\.(so[.\d]*|node))$/.test(path))
  return [...new Set([...given, ...(await locateAll(called)), ...compiled])].slice(0, FILES_MAX)
}

/**
 * Replaces the cause `timing` in a report if a file of the program takes such entropy, and adds a note.
 *
 * @param settings the program's, which have its variables
 * @param root the project's folder. Without one, `named` is the program.
 */
export async function nameEntropy(
  report: CheckReport,
  { name, options, words }: AdaptedCommand,
  settings: readonly string[],
  root: string | undefined,
  named: string
): Promise<void> {
  const leaks = report.leaks.filter(({ cause }) => cause === 'timing')
  const hasPreload = name === 'stdio' || options.entropy !== false
  for (const path of report.ok ? [] : await listFiles(words, root, named)) {
    const source = findSource(await readIfSmall(path, FILE_BYTES_MAX), hasPreload, [...settings, ...words])
    if (source === undefined || (leaks.length === 0 && source !== GO_IN_FIPS_MODE)) continue
    for (const leak of source.isOfMachine ? [] : leaks) leak.cause = 'processor-entropy'
    const remedy = source.isPreloaded
      ? 'set "entropy": true in "adapteroptions"'
      : 'use a build without it. If that differs too, the cause is timing'
    report.notes.push(`${path} can take ${source.found}, which nodes cannot agree on: ${source.remedy ?? remedy}`)
    return
  }
}
