import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { runCli } from '../../helpers/cli.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'

it('tells in the log and in status what differs, for an outvoted node and for a void ledger', {
  timeout: 600_000
}, async () => {
  const cluster = await Cluster.start({ contract: 'unsteady.sh', config: { roundtime: 3000 } })
  const user = await cluster.connect(0, { notices: ['ledger_void'] })
  const odd = cluster.node(3)
  await writeFile(join(odd.dir, 'name'), 'odd')
  // A starved node may pass over a ledger or ask its peers too late, so the input is repeated.
  const provoke = (input: string, wanted: RegExp) =>
    cluster.waitUntil(
      `a report like ${wanted}`,
      async () => {
        const report = (await odd.status())?.lastDifference?.lines.join('\n') ?? ''
        if (wanted.test(report)) return report
        user.send(`${input}\n`)
        await cluster.waitUntilSettled()
        return null
      },
      180_000
    )

  const outvoted = await provoke('name', /outvoted.*state\/name differs at byte/s)
  const values = 'differs at byte 5, line 1\n  this node: +"I am odd.*\n  node [0-9a-f]{8}: "I am nobody'
  expect(outvoted).toMatch(new RegExp(`the output for user ${user.key} ${values}`))
  expect(outvoted).toMatch(new RegExp(`state/name ${values}`))

  const voided = await provoke('clock', /is void.*state\/seen differs at byte \d+, line \d+; it looks like the clock/s)
  expect(new Set(voided.match(/at \d{19}/g)).size).toBeGreaterThan(1)
  expect((await runCli(['status', odd.dir])).stdout).toMatch(/^difference +the results of ledger \d+ differ/m)
  expect(await readFile(odd.logPath, 'utf8')).toContain('usual causes: the clock, random numbers')
  const hinted = /^to find the cause: hp-p2p (replay .* --seq \d+)$/m.exec(voided)?.[1] ?? expect.fail(voided)
  const seq = hinted.split(' ').at(-1) as string
  expect((await runCli(hinted.split(' '))).stdout).toMatch(/different results in two .*state\/seen differs/s)
  const { stdout } = await runCli(['ledger', 'ls', odd.dir, '--from', seq, '--count', '1'])
  expect(stdout).toMatch(new RegExp(`^ *${seq} .* void`, 'm'))
})

it('prints in the devnet what differs, before it stops for want of an answer', async () => {
  const contract = join(await makeTempDir(), 'now.sh')
  await writeFile(contract, '#!/bin/sh\ndate +%s%N > state/now\n', { mode: 0o755 })
  const { code, stderr } = await runCli(['devnet', '-n', '2', '--once', '--contract', contract])
  expect(code).toBe(1)
  expect(stderr).toMatch(/node\d: the results of ledger \d+ differ.*state\/now.*hp-p2p check/s)
})
