/** Runs an adapted project through the node's own runner and state, without a network. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pino } from 'pino'
import { onTestFinished } from 'vitest'
import { answerOfRead, encodeFrame, isFrame, splitFrames } from '../../src/base/codec/frames.ts'
import { blake3Hex } from '../../src/base/crypto/index.ts'
import { WIRE } from '../../src/base/model/wire.ts'
import { keysOf } from '../../src/cli/debug/check/scenario.ts'
import { ScratchNode } from '../../src/cli/debug/scratch-node.ts'
import { contractOf } from '../../src/cli/devnet/contract.ts'
import { prepareProgram } from '../../src/cli/project/prepare.ts'
import { createContractDir, loadConfig } from '../../src/config/index.ts'
import type { Execution } from '../../src/contract/index.ts'
import { createRunner } from '../../src/engine/run/runner.ts'
import { Replica, roomOfReader } from '../../src/storage/state/index.ts'
import { makeTempDir } from './cluster.ts'
import { findSandboxKeys } from './sandbox-lack.ts'
import { type Tree, writeTree } from './trees.ts'

const USER = keysOf('user').publicKey
const hashOf = (text: string): string => blake3Hex(Buffer.from(text))

export async function prepareAdapted(json: object, files: Tree) {
  const text = JSON.stringify({ ...json, adapteroptions: { timeout: 60, ...Object(json).adapteroptions } })
  const project = writeTree(await makeTempDir(), { 'contract.json': text, ...files })
  return { project, contract: contractOf(await prepareProgram(project, { workDir: await makeTempDir() })) }
}

export async function openAdapted(json: object, files: Tree, keys: object = {}, parent?: string) {
  const { contract } = await prepareAdapted(json, files)
  const dir = join(parent ?? (await makeTempDir()), 'node')
  const { binary, binargs } = contract
  await createContractDir(dir, {
    binary,
    binargs,
    extra: { ...contract.keys, exectimeout: 300_000, ...(await findSandboxKeys()), ...keys }
  })
  await contract.install(dir)
  const config = await loadConfig(dir)
  const node = await ScratchNode.open(config, { dir })
  const log = pino({ level: 'silent' })
  const replica = new Replica(node.state, { name: '1', isWritable: !node.runner.sandbox.active, log })
  const reader = createRunner(config, log, {
    logDir: join(dir, 'log/reads'),
    readOnly: { stateDir: replica.stateDir, room: roomOfReader(node.state, '1') },
    onAdapterRead: (printed, execution) => node.runner.noteAdapterRead(printed, execution)
  })
  onTestFinished(() => reader.stop().then(() => node.close()))
  let seq = 0
  const executionOf = (inputs: Uint8Array[], minutes = 0): Execution => ({
    seq,
    lcl: hashOf(`ledger ${seq}`),
    secret: hashOf(`secret ${seq}`),
    timeMs: 1_800_000_000_000 + minutes * 60_000 + seq * 1000,
    unl: config.consensus.unl,
    users: [{ key: USER, inputs }],
    config: { ...config.consensus, wireVersion: WIRE.newest }
  })

  /** Executes a ledger with these messages, and returns its answers and its run. */
  async function send(
    messages: (string | Uint8Array)[],
    { minutes = 0, ...more }: Partial<Execution> & { minutes?: number } = {}
  ) {
    seq++
    const frames = messages.map((text, id) => encodeFrame({ id: `${id}`, kind: 'request', payload: Buffer.from(text) }))
    const run = await node.execute({ ...executionOf(frames, minutes), ...more }, new AbortController().signal)
    await (run.status === 'ok' ? node.state.commit(run.stateRoot) : node.state.rollback())
    const parts = run.outcome.outputs.flatMap(({ content }) => splitFrames(content)).filter(isFrame)
    const answers = parts.map(({ payload }) => Buffer.from(payload).toString())
    return { ...run, answers, kinds: parts.map(({ kind }) => kind) }
  }

  /** Reads on a replica of the state, as a node does. */
  async function read(message: string, more: Partial<Execution> = {}): Promise<string> {
    await replica.update(node.state.committedTree, new AbortController().signal)
    const execution = {
      ...executionOf([Buffer.from(`${message}\n`)]),
      continues: true,
      isUntimed: true,
      stateRoot: node.state.committedRoot,
      ...more
    }
    const { outputs, reason } = await reader.execute(execution)
    const text =
      reason ?? Buffer.from(answerOfRead(Buffer.concat(outputs.map(({ content }) => content))).payload).toString()
    return text.includes('hp-adapter: starting') ? await read(message, more) : text
  }

  const fileOf = (path: string): string => readFileSync(join(dir, 'state', path), 'latin1')
  return { dir, node, send, read, fileOf }
}

/** The status and the body of an HTTP answer. */
export const brief = (answer: string): string =>
  `${/HTTP (\d+)/.exec(answer)?.[1]} ${answer.slice(answer.indexOf('\n\n') + 2).trim()}`
