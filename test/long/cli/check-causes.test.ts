import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { callCli } from '../../helpers/call-cli.ts'
import { runCli } from '../../helpers/cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { installScriptContract } from '../../helpers/hotpocket-script.ts'
import { check, LEAKY, lacks, leaksOf, PLANTED } from '../../helpers/leaks.ts'
import { skipFor } from '../../helpers/needs.ts'
import { writeFiles } from '../../unit/cli/debug/helpers.ts'

describe('check names the cause', { ...skipFor(lacks.join('; ') || null), timeout: 600_000 }, () => {
  it('of each of ten planted leaks', async () => {
    const report = await check(LEAKY, '--input', PLANTED.join(' '))
    expect(leaksOf(report).sort()).toEqual(PLANTED.map((cause) => `${cause} in state/${cause}`).sort())
  })

  it('in a contract that uses the party line, with both values and a remedy', async () => {
    const { code, stdout } = await runCli(['check', LEAKY, '--input', 'party host-name'])
    expect(code).toBe(1)
    expect(stdout).toMatch(/depends on: the host name\n.*byte 5, line 1\n.*"host-1\\n"\n.*"host-2\\n"\n +remedy: .*\n$/)
  })

  it('in a HotPocket contract, and passes it without that input', async () => {
    const folder = await makeTempDir()
    installScriptContract(folder)
    writeFiles(folder, {
      'hp.cfg.override': '{"contract":{"bin_args":"index.cjs"},"hp-p2p":{"sandboxnetwork":"none"}}'
    })
    expect(await check(folder, '--input', 'return ctx.timestamp')).toMatchObject({ ok: true, notes: [] })
    expect(leaksOf(await check(folder, '--input', 'return Date.now()')).join()).toMatch(
      /^clock in the output for user \w+$/
    )
  })

  it('of a failure, and refuses ptrace to the contract', async () => {
    const { code, stdout } = await callCli(['check', LEAKY, '--input', 'ptrace'])
    expect(code).toBe(1)
    expect(stdout).toContain('ledger 1 (input 1) failed: exit code 1\n  errno 1\n')
  })
})

describe('check', () => {
  it('passes the example multisig', async () => {
    // The example gives up on a peer after 10 s, which a busy machine can exceed. This copy keeps waiting.
    const folder = await makeTempDir()
    cpSync('examples/multisig', folder, { recursive: true })
    const program = join(folder, 'bin/multisig.mjs')
    const parts = readFileSync(program, 'utf8').split('TIMEOUT_MS = 10_000')
    expect(parts).toHaveLength(2)
    writeFileSync(program, parts.join('TIMEOUT_MS = 600_000'))
    expect(await check(folder)).toMatchObject({ ok: true, notes: lacks })
  })

  // The market and the examples of the adapters need further programs, and have tests of their own.
  it.each(readdirSync('examples').filter((name) => !/\.|multisig|^(market|sql|notes|gallery)$/.test(name)))(
    'passes the example %s',
    async (name) => {
      expect(await check(name)).toMatchObject({ ok: true, leaks: [], notes: lacks })
    }
  )

  it('takes inputs from a file as Windows saves it, and names what it cannot read', async () => {
    const dir = await makeTempDir()
    writeFiles(dir, { good: Buffer.from('\ufefftiming\r\n'), old: Buffer.from('gr\xfcn', 'latin1') })
    expect(leaksOf(await check(LEAKY, '--inputs', join(dir, 'good'))).join()).toMatch(
      lacks.length > 0 ? /state\/timing/ : /^timing in state\/timing$/
    )
    await expect(check('counter', '--inputs', join(dir, 'old'))).rejects.toThrow('is not UTF-8')
    await expect(check('nowhere')).rejects.toThrow('hp-p2p: nowhere: neither an example')
  })

  it("names a version manager's shim that does not find its program", async () => {
    const dir = await makeTempDir()
    const manifest = { name: 'a', description: '', binary: join(dir, 'shims/python3'), binargs: [], sample: [] }
    writeFiles(
      dir,
      { 'shims/python3': `#!/bin/sh\nexec ${dir}/manager\n`, 'a/contract.json': JSON.stringify(manifest) },
      0o755
    )
    const { ledgers } = await check(join(dir, 'a'))
    expect(ledgers[0]?.failure?.reason).toMatch(/exit code 127.*shim.*\/usr\/bin\/python3/)
  })
})
