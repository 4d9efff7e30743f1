import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pino } from 'pino'
import { CONFIG_RANGES, splitOutput } from '../../../src/base/codec/index.ts'
import type { ConfigNumber, ConsensusConfig } from '../../../src/base/model/index.ts'
import { applyPatch } from '../../../src/contract/hotpocket/patch.ts'
import type { ExecutionOutcome } from '../../../src/contract/index.ts'
import { installScriptContract } from '../../helpers/hotpocket-script.ts'
import { makeDir, makeExecution, makeRunner, NODE, type TestOptions } from './helpers.ts'

const defaults = Object.entries(CONFIG_RANGES).map(([name, range]) => [name, range.default])
const numbers = Object.fromEntries(defaults) as Record<ConfigNumber, number>

export const AGREED: ConsensusConfig = applyPatch(
  { ...numbers, unl: [NODE], interface: 'hotpocket' },
  { bin_path: '/usr/bin/node', bin_args: 'index.cjs' }
).config

/** A node directory with the contract that runs its inputs. Its name needs quoting in NODE_OPTIONS. */
export function makeContractDir(): string {
  const dir = join(makeDir(), 'a "node"')
  for (const name of ['bin', 'cfg', 'hist', 'state', 'log']) mkdirSync(join(dir, name), { recursive: true })
  for (const path of ['cfg/hp.cfg', 'hist/journal']) writeFileSync(join(dir, path), 'secret')
  installScriptContract(join(dir, 'state'))
  return dir
}

export function makeNode(options: TestOptions, unl = [NODE]) {
  const { dir = makeContractDir() } = options
  const warnings: string[] = []
  const log = pino({ level: 'warn' }, { write: (line) => void warnings.push(JSON.parse(line).msg) })
  const runner = makeRunner('unused', { contractId: 'test', log, ...options, dir })
  let seq = 0
  const execute = (users: string[][], patch: object = {}) =>
    runner.execute({ ...makeExecution(users, ++seq, unl), config: applyPatch({ ...AGREED, unl }, patch).config })
  const run = (script: string, patch?: object) => execute([[script]], patch)
  const ask = async (script: string, patch?: object) => valuesOf(await run(script, patch))[0]
  /** Runs a contract in bash, whose one user has descriptor 6. */
  const shell = (script: string, patch?: object) => {
    writeFileSync(join(dir, 'state/contract.sh'), `#!/bin/bash\n${script}`, { mode: 0o755 })
    return execute([['one', '12345678']], { bin_path: 'contract.sh', ...patch })
  }
  return { dir, runner, warnings, execute, run, ask, shell }
}

export function messagesOf({ outputs, reason }: ExecutionOutcome, index = 0): string[] {
  if (reason !== null) throw new Error(reason)
  const content = outputs[index]?.content
  return content === undefined ? [] : splitOutput(content, AGREED).map((bytes) => Buffer.from(bytes).toString())
}

export const valuesOf = (outcome: ExecutionOutcome, index = 0): unknown[] =>
  messagesOf(outcome, index).map((text) => JSON.parse(text))
