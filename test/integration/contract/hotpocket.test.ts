import { existsSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, describe, expect, it } from 'vitest'
import { loadLibc } from '../../../src/base/system/libc.ts'
import { patchOf } from '../../../src/contract/hotpocket/patch.ts'
import type { PeerChanges } from '../../../src/contract/index.ts'
import { findSandboxLack } from '../../helpers/sandbox-lack.ts'
import { keyOf, makeDir, NODE, type TestOptions, until } from '../../unit/contract/helpers.ts'
import { AGREED, makeNode, messagesOf, valuesOf } from '../../unit/contract/hotpocket-helpers.ts'

const lack = await findSandboxLack()
beforeEach(({ skip }) => skip(lack !== null, `${lack}`))

const { createProgram: _, ...NO_LAUNCHER } = loadLibc()
const ON: TestOptions = { sandbox: { mode: 'on' } }
const OFF: TestOptions = { sandbox: { mode: 'off' } }
const SANDBOXED = Object.entries({
  'in the sandbox': ON,
  'in the sandbox, without launcher': { ...ON, libc: NO_LAUNCHER }
})
const UNCONFINED = Object.entries({ unconfined: OFF, 'unconfined, without launcher': { ...OFF, libc: NO_LAUNCHER } })

const read = (...parts: string[]) => readFileSync(join(...parts), 'utf8')
const postExec = (script: string) => `printf '%s\\n' '#!/bin/sh' '${script}' >post_exec.sh; chmod +x post_exec.sh`
/** The contract sends the largest message, and waits without any timer until it has heard all validators. */
const ROLL_CALL = `
  const heard = []
  const all = new Promise((done) => ctx.unl.onMessage((node, data) => {
    if (heard.push(node.publicKey + ' ' + data.length) === ctx.unl.count()) done()
  }))
  await ctx.unl.send(Buffer.alloc(131072))
  await all
  return heard.sort()`

describe.each([...SANDBOXED, ...UNCONFINED])('a hotpocket contract %s', (_name, options) => {
  it('gets its context, its inputs in order, and only the agreed environment', async () => {
    const { execute, warnings } = makeNode(options)
    const environment = { A: 'b c', NODE_OPTIONS: '--no-warnings' }
    const script = `return { ...ctx, users: ctx.users.count(), unl: ctx.unl.list(), env: process.env, args: process.argv.slice(2) }`
    const patch = { environment, bin_path: '/nowhere/bin/node', bin_args: 'index.cjs  a b' }
    const outcome = await execute([[script], [], ['return 1', '', 'return 2']], patch)
    expect(valuesOf(outcome)).toEqual([
      {
        ...{ contractId: 'test', publicKey: `ed${NODE}`, privateKey: '', readonly: false, users: 3 },
        ...{ timestamp: 1_568_193_881_999, lclSeqNo: 1, lclHash: keyOf(0x1001), env: environment, args: ['a', 'b'] },
        unl: [{ publicKey: `ed${NODE}`, activeOn: 1_568_193_881_999 }]
      }
    ])
    expect([outcome.outputs[1]?.user, valuesOf(outcome, 1)]).toEqual([keyOf(0x102), [1, 2]])
    expect([outcome.config, warnings]).toEqual([undefined, []])
  })

  it('ends although the library has a read of the party line pending', async () => {
    expect(await makeNode(options).ask(ROLL_CALL)).toEqual([`ed${NODE} 131072`])
  })

  it('has post_exec.sh run, which may replace patch.cfg and keep private files', async () => {
    const { dir, shell } = makeNode(options)
    const script = 'echo "$#|$1" >../own; sed s/1000/2500/ ../patch.cfg >../new; mv ../new ../patch.cfg'
    const outcome = await shell(`${postExec(script)}; exit 1`)
    expect([outcome.status, outcome.config?.roundtimeMs]).toEqual(['ok', 2500])
    expect(read(dir, 'own')).toBe(`1|1 ${keyOf(0x1001)}\n`)
    expect(existsSync(join(dir, 'state/post_exec.sh'))).toBe(false)
  })
})

describe.each(SANDBOXED)('%s', (_name, options) => {
  it('the logs are where contracts expect them, and the files of the node are not to be had', async () => {
    const { dir, ask } = makeNode(options)
    writeFileSync(join(dir, 'log/node.log'), 'of the node')
    await ask("console.log('said')")
    const seen = await ask(`
      const read = (path) => attempt(() => fs.readFileSync(path, 'utf8'))
      return [
        process.cwd(),
        ['hp.log', 'contract/rw.stdout.log'].map((name) => read('../../../../log/' + name)),
        ['../cfg/hp.cfg', '../hist/journal', ${JSON.stringify(join(dir, 'cfg/hp.cfg'))}].map(read),
        ['../cfg/x', '../bin/x', '../../x', '../../../../log/hp.log'].map((path) => attempt(() => fs.writeFileSync(path, '')))
      ]`)
    expect(seen).toEqual([
      '/contract/contract_fs/mnt/rw/state',
      ['of the node', 'said\n'],
      ['ENOENT', 'ENOENT', 'ENOENT'],
      ['EROFS', 'EROFS', 'EROFS', 'EROFS']
    ])
  })

  it('private files can be made although bin/ was missing', async () => {
    const { dir, shell } = makeNode(options)
    rmdirSync(join(dir, 'bin'))
    await shell('echo kept >../own; touch ../bin/program')
    expect([read(dir, 'own'), readdirSync(join(dir, 'bin'))]).toEqual(['kept\n', []])
  })

  it('an environment near the size limit arrives whole', async () => {
    const environment = Object.fromEntries(Array.from({ length: 3000 }, (_, index) => [`V${index}`, '']))
    const { dir, shell } = makeNode(options)
    await shell('env | grep -c ^V >count', { environment })
    expect(read(dir, 'state/count')).toBe('3000\n')
  })

  it('bin_path mounts nothing, and the environment reaches nothing outside', async () => {
    const { dir, run, shell } = makeNode(options)
    const outside = makeDir()
    writeFileSync(join(outside, 'program'), '#!/bin/sh\ntouch ran', { mode: 0o755 })
    const end = await run('', { bin_path: join(outside, 'program') }).then(({ exitCode }) => `${exitCode}`, String)
    expect(end).toMatch(/^127$|bin_path .* could not be started \(ENOENT\)/)
    expect(existsSync(join(dir, 'state/ran'))).toBe(false)
    // Every program that gets these variables makes the dynamic linker write a file.
    await shell(postExec('true'), { environment: { LD_DEBUG: 'files', LD_DEBUG_OUTPUT: join(outside, 'trace') } })
    expect(readdirSync(outside)).toEqual(['program'])
  })
})

describe('the descriptors', () => {
  it('hold the key only if it is given, and a zero byte after each input', async () => {
    const { dir, shell } = makeNode({ ...ON, secretKey: Buffer.alloc(64, 7) })
    await shell('cat >stdin; cat <&3 >inputs')
    const { private_key, users } = JSON.parse(read(dir, 'state/stdin'))
    expect(private_key).toBe(`ed${'07'.repeat(64)}`)
    expect(users).toEqual({ [`ed${keyOf(0x100)}`]: [6, [0, 3], [8, 8]] })
    expect(read(dir, 'state/inputs')).toBe(`one\0\0\0\0\0${'12345678'.padEnd(16, '\0')}`)
  })

  it('carry 8 MB, and outputs for 1,000 users', async () => {
    const script = `await user.send(Buffer.alloc(8e6, 'abc')); for (const other of ctx.users.list()) await other.send(other.publicKey)`
    const outcome = await makeNode(ON).execute([[script], ...Array.from({ length: 999 }, () => [])])
    expect(messagesOf(outcome)[0] === Buffer.alloc(8e6, 'abc').toString()).toBe(true)
    expect(outcome.outputs).toHaveLength(1000)
    expect(valuesOf(outcome, 999)).toEqual([`ed${keyOf(0x100 + 999)}`])
  })

  it('yield whole frames within the limits', async () => {
    const { shell, runner, warnings } = makeNode({ ...ON, limits: { userOutputBytes: 20 } })
    const pieces = String.raw`printf '\0\0' >&6; sleep 0.02; printf '\0\2hi\0\0\0\0\377\0\0\0rest' >&6`
    expect(messagesOf(await shell(pieces))).toEqual(['hi', ''])
    const flood = String.raw`for n in 1 2 3; do printf '\0\0\0\4abc'$n; done >&6; head -c 1000000 /dev/zero >&6`
    expect(messagesOf(await shell(flood))).toEqual(['abc1', 'abc2'])
    expect(warnings).toEqual(['Outputs beyond the limit of 20 bytes for a user were dropped.'])
    runner.setLimits({ ledgerOutputBytes: 10 })
    expect((await shell('yes >&6')).reason).toBe('output limit of 10 bytes for a ledger')
  })

  it('carry a limited number of messages, however short', async () => {
    const { shell } = makeNode(ON)
    const sendEmpty = async (count: number) => (await shell(`head -c ${4 * count} /dev/zero >&6`)).reason
    expect(await sendEmpty(262_144)).toBeNull()
    expect(await sendEmpty(262_145)).toBe('output limit of 262144 messages for a ledger')
  })

  it('pass on changes of peers, and ignore other control messages', async () => {
    const { runner, run } = makeNode(ON)
    const changes: PeerChanges[] = []
    runner.onPeerChanges = (change) => changes.push(change)
    await run(`for (const text of ['null', '{', '{"type":"contract_end"}']) fs.writeSync(4, text)
      await ctx.updatePeers(['peer.invalid:1', 5], '*')`)
    expect(changes).toEqual([{ add: ['peer.invalid:1'], remove: '*' }])
  })

  it('are all closed afterwards, also when the program cannot start', async () => {
    const { shell, run } = makeNode(OFF)
    await shell('')
    const before = readdirSync('/proc/self/fd').length
    await expect(run('', { bin_path: 'missing' })).rejects.toThrow('bin_path ./missing')
    await shell(`echo hello >&5; ${postExec('true')}`)
    await shell('')
    expect(readdirSync('/proc/self/fd').length).toBeLessThanOrEqual(before)
  })
})

describe('the party line', () => {
  it('keeps a contract waiting for a late validator, and an observer hears only validators', async () => {
    const unl = [NODE, keyOf(0xbb)]
    const nodes = [...unl, keyOf(0xcc)].map((publicKey) => ({ publicKey, ...makeNode({ ...ON, publicKey }, unl) }))
    const spoken = new Set<string>()
    const answers: Promise<unknown>[] = []
    for (const { publicKey: sender, runner, ask } of nodes) {
      runner.onNpl = (message) => {
        spoken.add(sender)
        for (const other of nodes) other.runner.deliverNpl({ ...message, sender })
      }
      answers.push(ask(ROLL_CALL))
      await until(() => spoken.has(sender))
    }
    expect(await Promise.all(answers)).toEqual(nodes.map(() => unl.map((key) => `ed${key} 131072`)))
  })

  it('holds more than a socket does, drops what exceeds the limit, and lets a listener exit', async () => {
    const { run, warnings } = makeNode({ ...ON, limits: { nplBytes: 1e6 } })
    const outcome = await run(`
      for (let n = 0; n < 12; n++) await ctx.unl.send(Buffer.alloc(1e5, n))
      const heard = []
      await new Promise((done) => ctx.unl.onMessage((_, data) => heard.push(data[0]) === 10 && done()))
      await user.send(heard)
      process.exit()`)
    expect([valuesOf(outcome), outcome.nplMessages]).toEqual([[[0, 1, 2, 3, 4, 5, 6, 7, 8, 9]], 10])
    expect(warnings).toEqual([expect.stringContaining('party line limit of 1000000 bytes')])
  })
})

describe('the end of a run', () => {
  it('counts after forceTerminate', async () => {
    const { run, warnings } = makeNode(ON)
    const outcome = await run('return 1', { bin_args: 'index.cjs force' })
    expect([outcome.signal, valuesOf(outcome), warnings]).toEqual(['SIGINT', [1], []])
  })

  it.each([ON, OFF])('is judged alike with and without sandbox: $sandbox.mode', async (options) => {
    const { dir, shell, runner } = makeNode(options)
    for (const end of ['kill -SEGV $$', 'exit 130'])
      expect((await shell(`${postExec('exit 1')}; ${end}`)).reason).toBeNull()
    expect((await shell('')).reason).toBe('post_exec.sh: exit code 1')
    expect((await shell('kill -KILL $$')).reason).toBe('killed by SIGKILL')
    await shell(postExec('echo again >>runs; exit 3'))
    expect((await shell('')).reason).toBeNull()
    expect(read(dir, 'state/runs')).toBe('again\nagain\n')
    runner.setLimits({ execTimeoutMs: 300 })
    expect((await shell(postExec('sleep 600'))).reason).toBe('wall time limit of 300 ms')
  })
})

describe('patch.cfg', () => {
  it('asks for the nearest safe config, and shows the agreed one until the network agrees', async () => {
    const { run, ask, warnings } = makeNode(ON)
    const { config } = await run(`const config = await ctx.getConfig()
      Object.assign(config.consensus, { threshold: 50, roundtime: 700 })
      await ctx.updateConfig(config)`)
    expect(config).toEqual({ ...AGREED, roundtimeMs: 700 })
    expect(warnings).toEqual(['patch.cfg: consensus.threshold is 67 instead of 50, the nearest safe value.'])
    expect(await ask('return ctx.getConfig()')).toEqual(patchOf(AGREED))
  })

  it.each([
    ['', 'regular file'],
    ['ln -s cfg/hp.cfg patch.cfg', 'regular file'],
    ['mkfifo patch.cfg', 'regular file'],
    ['mkdir -p patch.cfg/deep', 'regular file'],
    ['truncate -s 500M patch.cfg', 'regular file'],
    ['echo {} >patch.cfg; chmod 0 patch.cfg', 'readable'],
    ['echo oops >patch.cfg', 'JSON'],
    [`echo '{"bin_path":"missing"}' >patch.cfg`, 'executable file in the state']
  ])('is refused and restored after: rm patch.cfg; %s', async (script, why) => {
    const { dir, shell, warnings } = makeNode(ON)
    const { status, config } = await shell(`cd ..; rm patch.cfg; ${script}`)
    expect([status, config]).toEqual(['ok', undefined])
    await shell('cp ../patch.cfg seen')
    expect(JSON.parse(read(dir, 'state/seen')).bin_path).toBe('contract.sh')
    expect([warnings, read(dir, 'cfg/hp.cfg')]).toEqual([[expect.stringContaining(why)], 'secret'])
  })
})
