/**
 * Breaks a node's surroundings as ordinary accidents do. Whatever then fails must be named in `status`, and whatever works
 * must raise no alarm. Then the printed remedy must make everything work again.
 * HP_P2P_MAIN names another build to try, and HP_SEED another draw.
 */

import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { generateIdentity, identityToRecipient } from 'age-encryption'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { TEMPLATES, type TemplateName } from '../../../src/cli/project/templates.ts'
import { HotPocketClient } from '../../../src/client/node.ts'
import { CONFIG_KEYS, type ConfigKey, loadConfig, variableOf } from '../../../src/config/index.ts'
import {
  addWebhook,
  buildSite,
  CONTRACT,
  compare,
  expectReadiness,
  type Site,
  useSite
} from '../../helpers/accident-site.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'
import { NEEDS_PYTHON, needs, skipFor } from '../../helpers/needs.ts'
import { editConfig } from '../../helpers/node-dir.ts'
import { giveDisk } from '../../helpers/node-disk.ts'
import { needsLanguage } from '../../helpers/projects.ts'
import { describeRemote, installTool, S3Server } from '../../helpers/s3.ts'
import { findSandboxLack } from '../../helpers/sandbox-lack.ts'
import { canMountDisks, fillDisk } from '../../helpers/small-disk.ts'
import { NEEDS_CONDA } from '../../helpers/sqlite-builds.ts'
import { PATIENCE_MS, waitUntil } from '../../helpers/wait.ts'

vi.setConfig({ testTimeout: 600_000 })

const HOUR = 3_600_000
const SEED = process.env.HP_SEED ?? '1'

interface Accident {
  /** Validators and observers. The default is a lone validator. */
  size?: [number, number]
  beforeStart?(site: Site): unknown
  later?(site: Site): unknown
  fails: string[]
  /** `status` must give this cause. */
  cause: RegExp
  /** What the remedy must say, and how an operator follows it. */
  remedy?: [RegExp, (site: Site) => unknown]
  needs?: ReturnType<typeof needs>
}

const NO_NAMESPACES =
  '#!/bin/sh\n[ "$1" != --version ] || exec echo bubblewrap 0.9.0\necho "bwrap: setting up uid map: Permission denied" >&2\nexit 1\n'
const forbidSandbox = ({ dir }: Site) => writeFile(join(dir, 'path/bwrap'), NO_NAMESPACES, { mode: 0o755 })

async function must(site: Site, ...args: string[]): Promise<void> {
  const { isOk, printed } = await site.type(...args)
  expect(isOk, printed).toBe(true)
}

const SET_CLOCK: Accident['remedy'] = [/by NTP/, (site) => site.setClock(0)]
const ALLOW_SANDBOX: Accident['remedy'] = [
  /allow user namespaces, and restart/,
  (site) => rm(join(site.dir, 'path/bwrap')).then(site.restart)
]
/** A test cannot install a program for the whole machine, so it names one that is installed. */
const INSTALL: Accident['remedy'] = [/install it/, (site) => site.useInterpreter('node').then(site.restart)]

/** These can be combined. */
const LOCAL: Record<string, Accident> = {
  'a fast clock': {
    size: [1, 1],
    beforeStart: (site) => site.setClock(HOUR),
    fails: ['webhooks'],
    cause: /clock-wrong .*causes webhook-failing.* ahead of/,
    remedy: SET_CLOCK
  },
  'a file in the place of the backups': {
    later: ({ dir }) => writeFile(join(dir, 'backups'), ''),
    fails: ['backups'],
    cause: /backup-failed .*backups/,
    remedy: [/remove the cause/, ({ dir }) => rm(join(dir, 'backups'))]
  },
  'a changed password at the receiver': {
    later: (site) => Object.assign(site, { receiverPassword: 'second' }),
    fails: ['webhooks'],
    cause: /webhook-failing .*401/,
    remedy: [
      /integration edit --header/,
      (site) => must(site, 'integration', 'edit', site.node.dir, 'erp', '--header', 'X-Password: second')
    ]
  },
  'a mistyped proxy that nothing needs': {
    beforeStart: ({ env }) => Object.assign(env, { HTTPS_PROXY: 'htp://127.0.0.1:1' }),
    fails: [],
    cause: /proxy-invalid/
  }
}

let makeRoom: () => void

const ACCIDENTS: Record<string, Accident> = {
  'no accident': { fails: [], cause: /^All is well/ },
  ...LOCAL,
  "a validator's clock that is set back": {
    size: [4, 0],
    async later({ setClock, node }) {
      await setClock(-HOUR)
      await node.waitFor('the correction', ({ conditions }) =>
        JSON.stringify(conditions).includes("by the validators' time")
      )
    },
    fails: ['webhooks'],
    cause: /clock-wrong .* behind/,
    remedy: SET_CLOCK
  },
  'a deploy with a typo': {
    async later(site) {
      await useSite(site)
      await writeFile(join(site.project, 'bin/contract.mjs'), CONTRACT.replace('return read', 'return reed'))
      await must(site, 'deploy', site.node.dir, site.project, '--wait')
      await useSite(site)
    },
    fails: ['requests', 'reads'],
    cause: /requests-fail .*reedFileSync is not defined.*the last deploy was/,
    remedy: [
      /doctor` says how to roll back/,
      async (site) => {
        const [, command = ''] =
          /roll back with `hp-p2p (.+?)`/.exec((await site.type('doctor', site.node.dir)).printed) ?? []
        await must(site, ...command.split(' '), '--wait')
      }
    ]
  },
  'a cleanup that removes a file of the running program': {
    later: (site) => rm(join(site.node.dir, 'bin/answer.txt')).then(() => useSite(site)),
    fails: ['requests', 'reads'],
    cause: /requests-fail .*ENOENT.*answer.txt/,
    remedy: [/put back what the program lacks/, ({ node }) => writeFile(join(node.dir, 'bin/answer.txt'), 'done')]
  },
  'an upgrade of the host that forbids the sandbox of a running node': {
    beforeStart: ({ dir }) =>
      writeFile(join(dir, 'path/bwrap'), `#!/bin/sh\nPATH='${process.env.PATH}' exec bwrap "$@"\n`, { mode: 0o755 }),
    later: (site) => forbidSandbox(site).then(() => useSite(site)),
    fails: ['reads'],
    cause: /reads-fail .*Permission denied/,
    remedy: ALLOW_SANDBOX
  },
  "one user's bad requests": {
    later: (site) => useSite(site).then(() => useSite(site, 'poison')),
    fails: [],
    cause: /^note +requests-fail: .*only for 127.*a bug/m
  },
  'a ban of the only other validator': {
    size: [2, 0],
    later: (site) => must(site, 'peers', 'ban', site.node.dir, site.cluster.node(0).publicKey),
    fails: ['requests', 'reads'],
    cause: /is banned on this node/,
    remedy: [/peers unban/, (site) => must(site, 'peers', 'unban', site.node.dir, site.cluster.node(0).publicKey)]
  },
  'a lost quorum': {
    size: [2, 0],
    later: ({ cluster }) => cluster.node(0).kill(),
    fails: ['requests', 'reads'],
    cause: /reaches none of its peers .*nothing listens/,
    remedy: [/ask the other operators/, (site) => site.start()]
  },
  'a link that drops everything': {
    size: [1, 1],
    later({ cluster }) {
      process.kill(cluster.node(0).pid, 'SIGSTOP')
      onTestFinished(() => cluster.node(0).kill())
    },
    fails: ['requests', 'reads'],
    cause: /reaches none of its peers/,
    remedy: [/check this machine's connection/, ({ cluster }) => process.kill(cluster.node(0).pid, 'SIGCONT')]
  },
  'a missing interpreter': {
    beforeStart: (site) => site.useInterpreter('nodejs-lts'),
    fails: ['requests', 'reads'],
    cause: /interpreter-missing .*"nodejs-lts" is not installed/,
    remedy: INSTALL
  },
  'an interpreter that only an observer lacks': {
    size: [1, 1],
    beforeStart: (site) => site.useInterpreter('nodejs-lts'),
    fails: ['reads'],
    cause: /interpreter-missing/,
    remedy: INSTALL
  },
  'a full disk': {
    needs: needs('root, to mount a file system', canMountDisks()),
    beforeStart: ({ node }) => giveDisk(node, 64),
    // The node ends at a write of its own, and that may be a while after the first request has failed.
    async later({ node, url }) {
      makeRoom = fillDisk(node.dir)
      const hasEnded = async () => {
        await fetch(`${url}/v1/request`, { method: 'POST', body: 'order' }).catch(() => null)
        return !node.isRunning
      }
      await waitUntil('the end of the node', hasEnded)
    },
    fails: ['everything'],
    cause: /make room/,
    remedy: [
      /make room/,
      (site) => {
        makeRoom()
        return site.restart()
      }
    ]
  },
  'a changed password at the store of backups': {
    needs: NEEDS_CONDA,
    async later({ dir, env, backupArgs }) {
      const { port } = await S3Server.start(join(dir, 's3'))
      Object.assign(env, {
        PATH: `${await installTool('rclone')}:${env.PATH}`,
        RCLONE_CONFIG: join(dir, 'rclone.conf')
      })
      await writeFile(join(dir, 'right.conf'), describeRemote(port))
      await writeFile(join(dir, 'rclone.conf'), describeRemote(port, 'the-old-secret'))
      backupArgs.push(
        '--recipient',
        await identityToRecipient(await generateIdentity()),
        '--copy-to',
        'offsite:bucket/shop'
      )
    },
    fails: ['backups'],
    cause: /backup-copy-failed .*offsite:bucket/,
    remedy: [/its password/, ({ dir, env }) => Object.assign(env, { RCLONE_CONFIG: join(dir, 'right.conf') })]
  }
}

async function play(...accidents: Accident[]): Promise<void> {
  const site = await buildSite(...(accidents.find(({ size }) => size)?.size ?? [1, 0]))
  for (const { beforeStart } of accidents) await beforeStart?.(site)
  await site.start()
  await addWebhook(site)
  for (const { later } of accidents) await later?.(site)
  const { failed, printed } = await compare(site)
  expect(failed.sort(), printed).toEqual([...new Set(accidents.flatMap(({ fails }) => fails))].sort())
  for (const { cause } of accidents) expect(printed).toMatch(cause)
  // Users can make a program fail, so that must not take a node out of service.
  if (failed.includes('requests')) await expectReadiness(site, printed.includes('requests-fail (breaks'))
  if (failed.length === 0) return
  for (const [words, follow] of accidents.flatMap(({ remedy }) => (remedy ? [remedy] : []))) {
    expect(printed).toMatch(words)
    await follow(site)
  }
  await expectReadiness(site, true)
  await useSite(site)
  if (failed.includes('webhooks')) await must(site, 'integration', 'resume', site.node.dir, 'erp')
  const repaired = await compare(site)
  expect(repaired.failed, repaired.printed).toEqual([])
}

const NEEDS_SANDBOX = skipFor(await findSandboxLack())

describe('status tells the truth after', NEEDS_SANDBOX, () => {
  for (const [name, accident] of Object.entries(ACCIDENTS)) it(name, accident.needs ?? {}, () => play(accident))

  it(`three accidents at once, with the seed ${SEED}`, async () => {
    const rank = (name: string) =>
      createHash('sha256')
        .update(SEED + name)
        .digest()
        .readUInt32BE()
    const drawn = Object.entries(LOCAL).sort(([a], [b]) => rank(a) - rank(b))
    // A wrong clock hides a refused password until it is set.
    drawn.splice(
      drawn.findLastIndex(([, { fails }]) => fails.includes('webhooks')),
      1
    )
    await play(...drawn.slice(0, 3).map(([, accident]) => accident))
  })

  it('unsigned inputs to a plain contract that fails on each', async () => {
    const cluster = await Cluster.start({ nodes: 1, contract: 'fails-on-input.sh' })
    const user = await cluster.connect(0)
    const sendAndList = async () => {
      user.send('x\n')
      return (await cluster.node(0).status())?.conditions?.find(({ code }) => code === 'requests-fail')
    }
    await expect
      .poll(sendAndList, { timeout: PATIENCE_MS, interval: 1000 })
      .toMatchObject({ severity: 'warning', cause: expect.stringMatching(/exit code 1.*signing.key/) })
  })

  it('Ctrl-Z', async () => {
    const site = await buildSite(1, 0)
    await site.start()
    const { pid, dir } = site.node
    process.kill(pid, 'SIGSTOP')
    const { printed } = await site.type('status', dir)
    process.kill(pid, 'SIGCONT')
    expect(printed).toContain(`kill -CONT ${pid}`)
    await expectReadiness(site, true)
  })

  it('a mistyped value in each setting', { timeout: 1_800_000 }, async () => {
    const site = await buildSite(1, 0)
    await site.start()
    await addWebhook(site)
    let refusals = 0
    for (const key of Object.keys(CONFIG_KEYS) as ConfigKey[]) {
      const variables = { [variableOf(key)]: 'o!ff' }
      const refusal = await loadConfig(site.node.dir, { variables }).then(() => null, String)
      if (refusal !== null) {
        expect.soft(refusal, key).toMatch(new RegExp(key, 'i'))
        // All refusals of the settings take the same way into `status`.
        if (++refusals > 2) continue
      }
      await site.node.stop()
      site.env[variableOf(key)] = 'o!ff'
      await site.start()
      // The operator's shell lacks the environment of a service.
      delete site.env[variableOf(key)]
      if (site.node.isRunning) await compare(site)
      else
        expect
          .soft((await callCli(['status', site.node.dir])).stderr, key)
          .toMatch(new RegExp(`cannot-start.*${key}`, 'i'))
    }
  })
})

describe('a healthy new network shows only its missing backup', NEEDS_SANDBOX, () => {
  /** These describe the machine that runs the tests. */
  const OF_MACHINE = ['no-process-limit', 'few-open-files']
  for (const template of Object.keys(TEMPLATES) as TemplateName[])
    it(template, needsLanguage(template), async () => {
      // Some templates install packages.
      vi.stubEnv('NODE_EXTRA_CA_CERTS', process.env.HP_REGISTRY_CA_CERTS)
      onTestFinished(() => void vi.unstubAllEnvs())
      const contract = join(await makeTempDir(), 'project')
      expect((await callCli(['init', contract, '--template', template])).code).toBe(0)
      const cluster = await Cluster.start({ nodes: 2, contract, config: { upnp: 'off', restrict: true } })
      const listCodes = async () =>
        (await cluster.statuses()).map(({ lastExecution, conditions = [] }) => [
          lastExecution?.status,
          ...conditions.map(({ code }) => code).filter((code) => !OF_MACHINE.includes(code))
        ])
      await expect.poll(listCodes, { timeout: PATIENCE_MS, interval: 500 }).toEqual(Array(2).fill(['ok', 'no-backup']))
    })
})

const PYTHON_USER = `import sys, hp_client
client = hp_client.Client(sys.argv[1], timeout=10)
for call in (client.read, client.request):
    try:
        call("get")
    except hp_client.ClientError as error:
        print(error.code, error.condition, error)
`

it('each client names the condition behind a refusal and behind a timeout', NEEDS_PYTHON, async () => {
  const site = await buildSite(2, 0)
  const { node, dir, url } = site
  await editConfig(node.dir, { sandbox: 'off' })
  await site.start()
  const client = await HotPocketClient.connect([node.userUrl])
  onTestFinished(() => client.close())
  await expect(client.read('get')).rejects.toMatchObject({ code: 'unsupported', condition: 'reads-unconfined' })
  expect(await client.request('get')).toBe('done')
  await site.cluster.node(0).kill()
  await node.waitFor('the halt', ({ sync }) => sync === 'waiting-for-quorum')
  await expect(client.request('get', { timeoutMs: 10_000 })).rejects.toMatchObject({
    code: 'timeout',
    condition: 'no-quorum'
  })

  expect((await site.type('client', node.userUrl, '--read', 'get')).printed).toContain('[reads-unconfined: ')
  expect((await site.type('client', node.userUrl, '--request', 'get', '--timeout', '10')).printed).toContain(
    '[no-quorum: '
  )
  await writeFile(join(dir, 'hp_client.py'), (await site.type('client', '--python')).printed)
  const { stdout } = await promisify(execFile)('python3', ['-c', PYTHON_USER, url], { cwd: dir })
  expect(stdout).toMatch(/^unsupported reads-unconfined .*\ntimeout no-quorum .*\[no-quorum: /)
})
