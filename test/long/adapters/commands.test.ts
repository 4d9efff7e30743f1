/** Real command-line programs under the stdio adapter: those of docs/gallery.md, cryptographic libraries, and `check`. */
import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { install, setRequestTimeout } from '../../gallery/install.ts'
import { GalleryNetwork } from '../../gallery/network.ts'
import { PASSWORD } from '../../gallery/visit.ts'
import { openAdapted } from '../../helpers/adapted.ts'
import { runCli } from '../../helpers/cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { IS_DEBIAN_12 } from '../../helpers/debian.ts'
import { installed, talk } from '../../helpers/devnet-talk.ts'
import { needs, skipFor } from '../../helpers/needs.ts'
import { buildRelease, PREVIOUS_RELEASE } from '../../helpers/old-release.ts'
import { findTracingLack } from '../../helpers/tracing-lack.ts'
import { writeTree } from '../../helpers/trees.ts'

const TRACED = { timeout: 600_000, ...skipFor(findTracingLack()) }
/** In each text, @ stands for a name. */
const GALLERY = [
  { name: 'easy-rsa', tool: 'openssl', write: 'build-client-full @ nopass', read: 'show-cert @', shown: '= @' },
  { name: 'khal', tool: 'khal', write: "new 2035-03-01 10:00 '@ $(id) 会議'", read: 'search @', shown: '@ $(id) 会議' },
  { name: 'pass', tool: 'gpg', write: 'insert --multiline @\nthe code of @', read: 'show @', shown: 'the code of @' }
]
const FROM_DEBIAN = ['easy-rsa', 'pass']

describe('on four validators of two releases, with reads and a kill', TRACED, () => {
  for (const { name, tool, write, read, shown } of GALLERY)
    it(name, { ...installed(tool), ...needs('Debian 12', IS_DEBIAN_12 || !FROM_DEBIAN.includes(name)) }, async () => {
      const project = await install(name, await makeTempDir())
      await setRequestTimeout(project, 60)
      const previous = buildRelease(PREVIOUS_RELEASE.commit, await makeTempDir())
      const layout = { project, dir: join(await makeTempDir(), 'net'), nodes: 4, timeout: 60, previous }
      await GalleryNetwork.with(layout, async (network) => {
        const ask = async (node: number, route: string, line: string, user: string, password = PASSWORD) => {
          const body = line.replaceAll('@', user).replace(/$/m, ` ${password}`)
          const response = await fetch(`${network.originOf(node)}/v1/${route}`, { method: 'POST', body })
          return `${response.status} ${await response.text()}`
        }
        expect(await ask(0, 'request', write, 'ada')).toMatch(/^200/)
        expect(await ask(0, 'read', write, 'eve')).toContain('nothing was saved: send a request')
        await network.settle()
        await network.killNode(3)
        expect(await ask(1, 'request', write, 'bob')).toMatch(/^200/)
        await network.startNode(3)
        expect(await ask(3, 'request', read, 'ada')).toContain(shown.replace('@', 'ada'))
        expect(await network.hasOneState()).toBe(true)
        for (const node of [0, 1, 2, 3])
          expect(await ask(node, 'read', read, 'bob')).toContain(shown.replace('@', 'bob'))
        expect(await ask(0, 'read', read, 'eve')).not.toContain(shown.replace('@', 'eve'))
        for (const line of [read, write])
          for (const password of ['', 'wrong'])
            expect(await ask(0, 'request', line, 'bob', password)).toContain('the program exited with 1')
        expect(network.countUnrest().differences).toBe(0)
      })
    })
})

it('make sees a changed file on four validators of two releases, across a kill and a state copy', {
  ...installed('make'),
  ...TRACED
}, async () => {
  const project = writeTree(await makeTempDir(), {
    'contract.json': JSON.stringify({ adapter: 'stdio', binary: 'sh', adapteroptions: { timeout: 60, lines: true } }),
    'bin/readme.txt': '',
    'state/Makefile': 'page: price\n\t@cp price page; echo built\n'
  })
  const previous = buildRelease(PREVIOUS_RELEASE.commit, await makeTempDir())
  await GalleryNetwork.with(
    { project, dir: join(await makeTempDir(), 'net'), nodes: 4, timeout: 60, previous },
    async (network) => {
      const ask = async (node: number, body: string, route = 'request') =>
        (await fetch(`${network.originOf(node)}/v1/${route}`, { method: 'POST', body })).text()
      const publish = (node: number) => ask(node, 'make -s; cp -u price copy; cat page copy')
      const readAll = (body: string) => Promise.all([0, 1, 2, 3].map((node) => ask(node, body, 'read')))
      await ask(0, 'echo 100 > price')
      expect(await publish(1)).toBe('built\n100\n100')
      await ask(0, 'echo 200 > price')
      await network.settle()
      await network.killNode(3)
      expect(await publish(1)).toBe('built\n200\n200')
      await network.startNode(3)
      expect(await publish(3)).toBe('200\n200')
      await ask(0, 'echo 300 > price')
      await network.settle()
      expect(network.countUnrest().differences).toBe(0)

      const { dir } = network.nodes[3]!
      await network.killNode(3)
      for (const path of ['state', 'hist/state']) rmSync(join(dir, path), { recursive: true })
      await network.startNode(3)
      expect([await network.hasOneState(), network.countUnrest().copies > 0]).toEqual([true, true])
      expect(await readAll('make -q; echo $?')).toEqual(['1', '1', '1', '1'])
      expect(new Set(await readAll('stat -c %.9Y price page Makefile')).size).toBe(1)
      const { differences } = network.countUnrest()
      // The quorum now needs the node that has copied.
      await network.killNode(0)
      expect([await publish(3), await publish(1)]).toEqual(['built\n300\n300', '300\n300'])
      await network.startNode(0)
      expect([await network.hasOneState(), network.countUnrest().differences]).toEqual([true, differences])
    }
  )
})

const RANDOM_DEVICE = '#include <cstdio>\n#include <random>\nint main() { printf("%u", std::random_device()()); }'

describe('a library gets agreed bytes', TRACED, () => {
  for (const [library, tool, script] of [
    ['OpenSSL', 'openssl', 'openssl genpkey -algorithm EC -pkeyopt group:P-256'],
    ['GnuTLS', 'certtool', 'certtool --generate-privkey --key-type ecdsa'],
    ['libsodium', 'minisign', 'cd $TMPDIR; minisign -G -W -p public -s secret'],
    [
      'libgcrypt',
      'gpg',
      'export GNUPGHOME=$TMPDIR; gpg --batch --passphrase "" --quick-gen-key a future-default; gpg -a --export'
    ],
    // The sandbox would not show a compiler below /opt.
    ['libstdc++', '/usr/bin/g++', 'test -e a.out || /usr/bin/g++ ../bin/device.cc; ./a.out']
  ] as const)
    it(library, installed(tool), async () => {
      const run = async () => {
        const { send } = await openAdapted({ adapter: 'stdio', binary: 'sh' }, { 'bin/device.cc': RANDOM_DEVICE })
        return (await send([script, script, script])).answers
      }
      const answers = await run()
      expect(new Set(answers).size, answers[0]).toBe(3)
      expect(await run()).toEqual(answers)
    })
})

describe('check', TRACED, () => {
  const check = async (program: string, ...more: string[]) =>
    JSON.parse(
      (await runCli(['check', program, '--adapter', 'stdio', '--rounds', '1', '--json', ...more], 600_000)).stdout
    )

  it('proposes arguments for a program that only prints its usage, and devnet takes them', async () => {
    const found = { ok: false, okWithSettings: true, settings: { adapteroptions: { input: 'arguments' } } }
    expect(await check('seq', '--input', '-s, 3')).toMatchObject(found)
    expect(await talk(['seq', '--adapter', 'stdio', '--adapter-option', 'input=arguments'], ["-s ' $ ' 2"])).toEqual([
      '1 $ 2'
    ])
  })

  const checkScript = async (script: string) =>
    await check(join(writeTree(await makeTempDir(), { tool: `#!/bin/sh\n${script}\n` }), 'tool'))

  it('proposes arguments for a silent command, unless it saves its standard input', async () => {
    const { settings } = await checkScript('test $# = 0 || echo "$1" >> list')
    expect(settings).toEqual({ adapteroptions: { input: 'arguments' } })
    expect((await checkScript('cat >> list')).settings).toEqual({})
  })

  it.for([0, 2])('quotes a command that does nothing and exits with %i', async (code) => {
    const { notes } = await checkScript(`echo no rc file >&2; exit ${code}`)
    expect(notes.join()).toMatch(/has printed: no rc file.*state\//)
  })

  it('names NSS, which cannot get agreed bytes', installed('certutil'), async () => {
    const { notes } = await check('certutil', '--binargs', '-N -d . --empty-password')
    expect(notes.join()).toContain("entropy from the machine's memory and files in NSS")
  })

  it('proposes nothing for a filter that rejects its input', async () => {
    const folder = writeTree(await makeTempDir(), { filter: '#!/bin/sh\nsed -n "s/..*/usage: add N/p"\n' })
    expect((await check(join(folder, 'filter'))).settings).toEqual({})
  })

  it('names entropy from the processor', {
    ...needs('x86-64', process.arch === 'x64'),
    ...installed('g++')
  }, async () => {
    const program = join(await makeTempDir(), 'dice')
    execFileSync('g++', ['-static-libstdc++', '-xc++', '-', '-o', program], { input: RANDOM_DEVICE })
    expect((await check(program)).notes.join()).toMatch(/entropy from the processor.*RDRAND/)
  })
})
