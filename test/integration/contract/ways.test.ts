import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import type { ContractLimits } from '../../../src/contract/index.ts'
import { isAlive, keyOf, makeExecution, makeRunner, NODE, textOf, until } from '../../unit/contract/helpers.ts'
import { makeContractDir, makeNode, valuesOf } from '../../unit/contract/hotpocket-helpers.ts'
import { WAYS } from '../../unit/contract/ways.ts'

const MIB = 1024 * 1024
const UNL = [NODE, keyOf(0xbb)]
const frameOf = (sender: string, text: string) => `Length: ${text.length}\nPubkey: ${sender}\n\n${text}`

describe.for(WAYS)('$name', ({ needs, options, lacksPs, isSandboxed }) => {
  /** The contract's one user has the descriptors 5 and 6. */
  const shell = (script: string, limits: Partial<ContractLimits> = {}) =>
    makeRunner('/bin/bash', { ...options(), dir: makeContractDir(), args: ['-c', script], limits })
  const node = (script: string, limits: Partial<ContractLimits> = {}) =>
    makeRunner(process.execPath, { ...options(), args: ['-e', script], limits })
  const execute = (runner: ReturnType<typeof shell>) => runner.execute(makeExecution([['x']]))

  describe('fdlist', needs, () => {
    it('gives each of many users their inputs, and takes their outputs', async () => {
      const users = Array.from({ length: 300 }, (_, index) => (index % 3 === 2 ? [] : [`${index},`, 'x'.repeat(index)]))
      users.push(['y'.repeat(2 * MIB)])
      const script = `for (const [input, output] of Object.values(JSON.parse(fs.readFileSync(0)).user))
        fs.writeFileSync(output, fs.readFileSync(input))`
      const outcome = await node(script).execute(makeExecution(users))
      expect(users.map((_, index) => textOf(outcome, index))).toEqual(users.map((inputs) => inputs.join('')))
    })

    it('starts in the node directory, with its own environment and no other descriptors', async () => {
      const script = `[ . -ef "$HOME" ] && echo "$TZ $(umask) \${VITEST-}" >&6
        for fd in {7..200}; do if [ -e /dev/fd/$fd ]; then echo $fd >&6; fi; done`
      expect(textOf(await execute(shell(script)))).toBe('UTC 0022 \n')
    })

    it('logs what the contract prints, and fails it for an exit code or a signal', async () => {
      const runner = shell('echo said; echo lost >&6; exit 3')
      expect(await execute(runner)).toMatchObject({ reason: 'exit code 3', outputs: [] })
      expect(readFileSync(join(runner.dir, 'log/contract.stdout.log'), 'utf8')).toBe('said\n')
      expect((await execute(shell('kill -TERM $$'))).reason).toBe('killed by SIGTERM')
    })

    it('keeps the boundaries of party line messages, and ends the line when all have closed theirs', async () => {
      const script = `for (const size of [1, 131072, 0, 3]) fs.writeSync(4, Buffer.alloc(size, 'm'))
        fs.closeSync(4)
        fs.writeFileSync(6, fs.readFileSync(3))`
      const runners = UNL.map((publicKey) =>
        makeRunner(process.execPath, { ...options(), publicKey, args: ['-e', script], limits: { nplGraceMs: 60_000 } })
      )
      for (const [index, runner] of runners.entries()) {
        runner.setNplPeers(() => UNL)
        runner.onNpl = (message) => runners[1 - index]?.deliverNpl({ ...message, sender: UNL[index] as string })
      }
      for (const outcome of await Promise.all(
        runners.map((runner) => runner.execute(makeExecution([['x']], 1, UNL)))
      )) {
        const frames = textOf(outcome).split(/(?=Length: )/)
        for (const sender of UNL) {
          const sent = [1, 131072, 3].map((size) => frameOf(sender, 'm'.repeat(size)))
          expect(frames.filter((frame) => frame.includes(sender))).toEqual(sent)
        }
      }
    })

    it('sends all messages of a contract that exits immediately, and fails one that is too long', async () => {
      expect((await execute(shell('for n in {1..300}; do printf $n >&4; done'))).nplMessages).toBe(300)
      const tooLong = await execute(node('fs.writeSync(4, Buffer.alloc(131073))'))
      expect(tooLong.reason).toBe('party line message of more than 131072 bytes')
    })

    it('reads on a copy of the state', async () => {
      const dir = makeContractDir()
      const stateDir = join(dir, 'hist/copy/state')
      cpSync(join(dir, 'state'), stateDir, { recursive: true })
      writeFileSync(join(stateDir, 'value'), 'agreed')
      const args = ['-c', 'cat state/value - <&5 >&6']
      expect(textOf(await execute(makeRunner('/bin/sh', { ...options(), dir, args, readOnly: { stateDir } })))).toBe(
        'agreedx'
      )
    })
  })

  describe('hotpocket, with the stock library', needs, () => {
    it('gives inputs, and takes outputs that no socket could hold', async () => {
      const outcome = await makeNode(options()).execute([["return 'o'.repeat(3e6)"], ['return 2']])
      expect([valuesOf(outcome, 0), valuesOf(outcome, 1)]).toEqual([['o'.repeat(3e6)], [2]])
    })

    it('carries more messages than a socket holds, and lets a listener exit', async () => {
      const outcome = await makeNode(options()).run(`
        for (let n = 0; n < 12; n++) await ctx.unl.send(Buffer.alloc(131072, n))
        const heard = []
        await new Promise((done) => ctx.unl.onMessage((_, data) => heard.push([data[0], data.length]) === 12 && done()))
        return heard`)
      expect(valuesOf(outcome)).toEqual([Array.from({ length: 12 }, (_, index) => [index, 131072])])
    })

    it('takes control messages, changes patch.cfg and runs post_exec.sh', async () => {
      const { dir, runner, run } = makeNode(options())
      const added: string[] = []
      runner.onPeerChanges = ({ add }) => added.push(...add)
      const outcome = await run(`
        await ctx.updatePeers(['host:1'])
        await ctx.updateConfig({ ...(await ctx.getConfig()), version: '2' })
        fs.writeFileSync('post_exec.sh', '#!/bin/sh\\necho done >after', { mode: 0o755 })`)
      expect([outcome.config !== undefined, added]).toEqual([true, ['host:1']])
      expect(readFileSync(join(dir, 'state/after'), 'utf8')).toBe('done\n')
    })
  })

  describe('limits', needs, () => {
    it.for([
      ['sleep 600', { execTimeoutMs: 300 }, 'wall time limit of 300 ms'],
      ['while :; do :; done', { cpuSeconds: 1 }, 'CPU time limit of 1 s'],
      ['exec head -c 4000000 /dev/zero >big', { fileBytes: MIB }, `limit of ${MIB} bytes for a file`],
      ['head -c 2000 /dev/zero >&6', { userOutputBytes: 1000 }, 'output limit of 1000 bytes for a user'],
      ['mkdir d; head -c 4000000 /dev/urandom >d/big; chmod 0 d', { stateBytes: MIB }, `disk limit of ${MIB} bytes`]
    ] as const)('end `%s`', async ([script, limits, reason]) => {
      expect((await execute(shell(script, limits))).reason).toBe(reason)
    })

    it('bound the open files', async () => {
      expect(textOf(await execute(shell('ulimit -H -n >&6', { openFiles: 50 })))).toBe('57\n')
    })

    it('bound the processes, and the memory of all together', async ({ skip }) => {
      skip(lacksPs, 'needs ps')
      const many = await execute(shell('for n in {1..6}; do sleep 600 & done; wait', { processes: 4 }))
      expect(many.reason).toBe('limit of 4 processes')
      const hog = 'dd if=/dev/zero bs=110000000 count=1 | sleep 600'
      const large = await execute(shell(`for n in 1 2 3; do ${hog} & done; wait`, { memoryBytes: 280 * MIB }))
      expect(large.reason).toBe(`memory limit of ${280 * MIB} bytes`)
    })
  })

  // A sandbox has pids of its own, and ends with its first process.
  if (isSandboxed) return
  describe('no process is left', needs, () => {
    it('of those that the contract has left behind', async () => {
      const outcome = await execute(shell('sleep 600 & echo $! >&6'))
      expect(isAlive(Number(textOf(outcome)))).toBe(false)
    })

    it('after a limit, also in a process group of its own', async ({ skip }) => {
      skip(lacksPs, 'needs ps')
      const runner = shell('set -m; sleep 600 & echo $! >pid; sleep 600 & sleep 600 & wait', { processes: 3 })
      expect((await execute(runner)).reason).toBe('limit of 3 processes')
      expect(isAlive(Number(readFileSync(join(runner.dir, 'pid'), 'utf8')))).toBe(false)
    })

    it('after a stop', async () => {
      const runner = shell('sleep 600 & echo $$ $! >new; mv new pids; wait')
      const running = execute(runner).catch((error: unknown) => error)
      await until(() => existsSync(join(runner.dir, 'pids')))
      await runner.stop()
      expect(await running).toMatchObject({ code: 'stopped' })
      expect(readFileSync(join(runner.dir, 'pids'), 'utf8').split(' ').map(Number).filter(isAlive)).toEqual([])
    })
  })
})
