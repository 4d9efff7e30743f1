import { cpSync, existsSync, mkdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { expect } from 'vitest'
import { encodeFrame, isFrame, splitFrames } from '../../../src/base/codec/frames.ts'
import type { ConsensusConfig } from '../../../src/base/model/index.ts'
import { WIRE } from '../../../src/base/model/wire.ts'
import type { Execution } from '../../../src/contract/index.ts'
import { useBundledScript } from '../../helpers/bundled-script.ts'
import { HAS_PYTHON, skipFor } from '../../helpers/needs.ts'
import { findTracingLack } from '../../helpers/tracing-lack.ts'
import { keyOf, makeDir, makeExecution, makeRunner, type TestOptions } from '../contract/helpers.ts'

export const NEEDS_TRACER = skipFor(findTracingLack() ?? (HAS_PYTHON ? null : 'needs python3'))
/** The ledgers of a test are a second apart from here, and no restart of all nodes lies between them. */
export const START_MS = 1_600_000_200_123
export const atWire = (wireVersion: number) => ({ config: { wireVersion, unl: [] } as unknown as ConsensusConfig })
export const secretOf = (seq: number): string => keyOf(0x5ec000 + seq)

/** Returns a function that makes a node's runner with the real adapter around `words`. `files` are put into bin/. */
export function useAdapter() {
  const adapter = useBundledScript(new URL('../../../src/adapters/main.ts', import.meta.url))
  return (
    name: 'stdio' | 'http',
    words: string[],
    files: string[],
    more: TestOptions = {},
    // This runner undoes nothing, so it cannot serve a rehearsal.
    options = ['timeout=60', ...(name === 'http' ? ['shutdown=true'] : [])]
  ) => {
    const dir = more.dir ?? makeDir()
    for (const folder of ['bin', 'state', 'cfg', 'hist', 'log']) mkdirSync(join(dir, folder))
    cpSync(adapter(), join(dir, 'bin/hp-adapter.mjs'))
    for (const file of files) cpSync(file, join(dir, 'bin', basename(file)))
    const args = ['bin/hp-adapter.mjs', name, ...options, '--', ...words]
    const settings = [`adapter=${name}`, 'resident=true']
    const limits = { execTimeoutMs: 120_000 }
    const runner = makeRunner(process.execPath, { dir, args, settings, limits, sandbox: { mode: 'on' }, ...more })
    let seq = 0
    /** Runs one ledger, and returns the JSON at the end of each answer. */
    const run = async (messages: string[], changes: Partial<Execution> = {}) => {
      const frames = messages.map((text, id) =>
        encodeFrame({ id: `r${id}`, kind: 'request', payload: Buffer.from(text) })
      )
      const config = { wireVersion: WIRE.newest, unl: [] } as unknown as ConsensusConfig
      const agreed = { timeMs: START_MS + 1000 * seq, secret: secretOf(seq), config, continues: true, isUntimed: true }
      const { outputs, reason } = await runner.execute({ ...makeExecution([frames], ++seq), ...agreed, ...changes })
      const answers = outputs.flatMap(({ content }) => splitFrames(content).filter(isFrame))
      const log = join(dir, 'log/contract.stderr.log')
      const printed = `${reason} ${existsSync(log) ? readFileSync(log, 'utf8') : ''}`
      expect(
        answers.map(({ kind }) => kind === 'error'),
        printed
      ).toEqual(messages.map(() => false))
      return answers.map(({ payload }) =>
        JSON.parse(Buffer.from(payload).toString().trimEnd().split('\n').at(-1) as string)
      )
    }
    return { runner, run }
  }
}
