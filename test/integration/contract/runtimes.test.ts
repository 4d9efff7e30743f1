import { execFileSync } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync
} from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, it, vi } from 'vitest'
import { applyPatch } from '../../../src/contract/hotpocket/patch.ts'
import { explainHidden } from '../../../src/contract/sandbox/hidden.ts'
import { buildLayout } from '../../../src/contract/sandbox/layout.ts'
import { findPrograms } from '../../../src/contract/sandbox/programs.ts'
import { findRuntimes } from '../../../src/contract/sandbox/runtimes.ts'
import { NEEDS_PYTHON, skipFor } from '../../helpers/needs.ts'
import { findSandboxLack } from '../../helpers/sandbox-lack.ts'
import { makeDir, makeExecution, makeRunner, onCleanup, type TestOptions, textOf } from '../../unit/contract/helpers.ts'
import { AGREED, makeNode } from '../../unit/contract/hotpocket-helpers.ts'

const IN_SANDBOX = skipFor(await findSandboxLack())

/** Makes executable files, and a symlink for each content that begins with `->`. */
function makeTree(files: Record<string, string>, root = realpathSync(makeDir())): string {
  for (const [name, content] of Object.entries(files)) {
    const path = join(root, name)
    const text = content.replaceAll('ROOT', root)
    mkdirSync(dirname(path), { recursive: true })
    if (text.startsWith('->')) symlinkSync(text.slice(2), path)
    else writeFileSync(path, text, { mode: 0o755 })
  }
  return root
}

function makeContractDir(files: Record<string, string> = {}, dir?: string): string {
  return makeTree({ 'cfg/hp.cfg': 'secret', 'bin/none': '', 'state/none': '', ...files }, dir)
}

/** Returns the output of one execution in the sandbox, or its standard error if it fails. */
async function run(binary: string, { sandbox, ...options }: TestOptions = {}): Promise<string> {
  const runner = makeRunner(binary, { dir: makeContractDir(), ...options, sandbox: { mode: 'on', ...sandbox } })
  const outcome = await runner.execute(makeExecution([['x']]))
  return outcome.status === 'ok' ? textOf(outcome) : readFileSync(join(runner.dir, 'log/contract.stderr.log'), 'utf8')
}

const shell = (script: string, options: TestOptions = {}) => run('/bin/sh', { ...options, args: ['-c', script] })

/** Like Python and Java, this runtime finds its files from its real path. */
const RUNTIME = '#!/bin/sh\nhome=$(dirname "$(readlink -f "$0")")/..\ncat "$home/lib/a" "$home/share/b" >&6\n'

describe('runtimes in the sandbox', IN_SANDBOX, () => {
  it.each(['jö sé/.tool/3.1/bin/tool', 'jö sé/.tool/current/bin/tool', 'jö sé/bin/tool'])('run as %s', async (path) => {
    const root = makeTree({
      ...{ 'jö sé/.tool/3.1/bin/tool': RUNTIME, 'jö sé/.tool/3.1/include/h': '' },
      ...{ 'jö sé/.tool/3.1/lib/a': 'a', 'jö sé/.tool/3.1/share/b': 'b' },
      ...{ 'jö sé/.tool/current': '->3.1', 'jö sé/bin/tool': '->../.tool/current/bin/tool' }
    })
    expect(await run(join(root, path))).toBe('ab')
  })

  it('are found through a first line with any letters, and through env', async () => {
    const tool = join(makeTree({ 'é/bin/tool': '#!/bin/sh\nprintf ran >&6' }), 'é/bin/tool')
    expect(await run('bin/script', { dir: makeContractDir({ 'bin/script': `#!${tool}\n` }) })).toBe('ran')
    expect(await run('/usr/bin/env', { args: ['A=b', tool] })).toBe('ran')
  })

  it.each(['/var/tmp', '/dev/shm'])('run from %s, as the node directory does', async (parent) => {
    const root = mkdtempSync(join(parent, 'hp-runtime-'))
    onCleanup(() => rmSync(root, { recursive: true }))
    makeTree(
      { 'tool/lib/a': 'a', 'tool/bin/tool': `cat ROOT/tool/lib/a cfg/hp.cfg >&6; : >state/b; : >${parent}/c` },
      root
    )
    const dir = makeContractDir({}, join(root, 'node'))
    expect(
      await run('/bin/sh', { dir, args: [join(root, 'tool/bin/tool')], sandbox: { paths: [join(root, 'tool')] } })
    ).toBe('a')
    expect(existsSync(join(dir, 'state/b'))).toBe(true)

    const sight = { sandbox: { paths: [join(root, 'tool')] }, secretPaths: [join(root, 'tool/lib/a')] }
    expect(await shell(`cat ${root}/tool/lib/a >&6; printf hidden >&6`, sight)).toBe('hidden')
  })

  it('are shown if the operator grants a folder, and also the symlinks in it', async () => {
    const root = makeTree({ 'tool/a': 'a', 'tool/near': '->a', 'tool/far': '->ROOT/other/b', 'other/b': 'b' })
    const paths = ['tool', 'tool/near', 'tool/far'].map((path) => join(root, path))
    expect(await shell(`cat ${root}/tool/near ${root}/tool/far >&6`, { sandbox: { paths } })).toBe('ab')
  })

  it('are mounted through no symlink, which bubblewrap 0.8 cannot follow', () => {
    const dir = mkdtempSync('/var/tmp/hp-runtime-')
    onCleanup(() => rmSync(dir, { recursive: true }))
    const paths = { dir, readable: ['/dev/shm/tool'], secretPaths: [], programs: [], programLinks: [] }
    const words = buildLayout({ ...paths, binary: '/bin/sh', system: [], tmpBytes: null }).args.join(' ')
    expect(words).toContain(`bind ${dir} ${dir.replace('/var', '')} `)
    expect(words).toContain(' /dev/shm/tool /tmp/tool ')
  })

  it('include the packages of a virtual environment, but not its secrets', NEEDS_PYTHON, async () => {
    const root = makeTree({ 'base/bin/python3': '->/usr/bin/python3', 'app/.env': 'secret', 'app/pip.conf': 'secret' })
    const app = join(root, 'app')
    const version = execFileSync('/usr/bin/python3', [
      '-c',
      'import sys; print("%d.%d" % sys.version_info[:2], end="")'
    ])
    makeTree(
      { 'bin/python3': `->${root}/base/bin/python3`, 'bin/activate': 'secret', 'pyvenv.cfg': 'home = /usr/bin\n' },
      app
    )
    makeTree({ [`lib/python${version}/site-packages/extra.py`]: '' }, app)
    const code = `import os, sys, extra; print(sorted(os.listdir(sys.prefix)), os.listdir(sys.prefix + "/bin"), file=open(6, "w"))`
    const python = join(app, 'bin/python3')
    expect(await run(python, { args: ['-c', code] })).toBe("['bin', 'lib', 'pyvenv.cfg'] ['python3']\n")
    // The operator shows the environment, and its interpreter comes with it.
    expect(await shell(`${python} -c 'import extra' && printf ran >&6`, { sandbox: { paths: [app] } })).toBe('ran')
  })

  it("do not show the node's files where these lie among their libraries", async () => {
    const script = '#!/bin/sh\ngrep -r secret ROOT/1 ROOT/current >&6; printf ran >&6'
    const root = makeTree({
      '1/bin/tool': script.replace('secret', 'secre[t]'),
      '1/lib/tls.key': 'secret',
      current: '->1'
    })
    const dir = makeContractDir({}, join(root, '1/lib/node'))
    expect(await run(join(root, 'current/bin/tool'), { dir, secretPaths: [join(root, '1/lib/tls.key')] })).toBe('ran')
  })

  it('find a user, a group, a home and localhost', async () => {
    const script =
      '{ id -un; id -gn; getent passwd 1000 | cut -d: -f6; getent hosts localhost | cut -c1-9; grep -c . /etc/passwd; } >&6'
    expect(await shell(script)).toBe('contract\ncontract\n/tmp\n127.0.0.1\n2\n')
  })

  it('leave a line in the log if they miss a hidden file, and none without a sandbox', async () => {
    const script = 'cat /opt/hp-nowhere/data'
    expect(await shell(script)).toMatch(
      /directory\n\[hp-p2p\] The sandbox does not show \/opt\/hp-nowhere\/data\..*"sandboxpaths".*\n$/
    )
    expect(await shell(script, { sandbox: { mode: 'off' } })).not.toContain('sandbox')
    expect(await shell('cat /usr/hp-nowhere "$PWD/state/nowhere"')).not.toContain('[hp-p2p]')
  })

  it('are told of a bin/ that links to a hidden folder', async () => {
    const target = makeTree({ data: '' })
    const linked = () => makeTree({ 'cfg/hp.cfg': '', 'state/none': '', bin: `->${target}` })
    const words = `bin is a link to ${target}`
    expect(await shell('cat bin/data', { dir: linked() })).toContain(words)
    expect(await shell('cat "$PWD/bin/data"', { dir: linked() })).toContain(words)
    expect(await shell('cat bin/none', { dir: linked(), sandbox: { paths: [target] } })).not.toContain('[hp-p2p]')
  })
})

describe('the files of a runtime', () => {
  const shownFor = (root: string, program: string, dir = join(root, 'node')) =>
    findRuntimes([join(root, program)], dir).paths.map((path) => path.slice(root.length + 1))

  it.each(['home', 'home/.local'])('are only the libraries in %s', (prefix) => {
    const names = ['bin/tool', 'bin/other', 'include/h', 'lib/a', 'share/keyrings/key']
    const root = makeTree(Object.fromEntries(names.map((name) => [`${prefix}/${name}`, ''])))
    vi.stubEnv('HOME', join(root, 'home'))
    onCleanup(() => void vi.unstubAllEnvs())
    symlinkSync(join(root, 'home'), join(root, prefix, 'libexec'))
    expect(shownFor(root, `${prefix}/bin/tool`)).toEqual([`${prefix}/bin/tool`, `${prefix}/lib`])
  })

  it.each(['home', 'home/.local'])('are none of %s, if it only has a link to them', (prefix) => {
    const uv = 'home/.local/share/uv/3.15'
    const root = makeTree({
      ...{ [`${uv}/bin/python3`]: '', [`${uv}/lib/a`]: '', [`${prefix}/lib/secret`]: '' },
      ...{ [`${prefix}/bin/python3`]: `->ROOT/${uv}/bin/python3`, 'usr/bin/python3': `->ROOT/${prefix}/bin/python3` },
      ...{ 'v/bin/python3': `->ROOT/${prefix}/bin/python3`, 'v/pyvenv.cfg': `home = ROOT/${prefix}/bin\n` },
      ...{ [`${prefix}/bin/tool`]: '->../lib/node_modules/tool/cli', [`${prefix}/lib/node_modules/tool/cli`]: '' }
    })
    vi.stubEnv('HOME', join(root, 'home'))
    onCleanup(() => void vi.unstubAllEnvs())
    expect(shownFor(root, 'v/bin/python3')).toEqual([`${uv}/bin/python3`, 'v/pyvenv.cfg', `${uv}/lib`])
    expect(shownFor(root, 'usr/bin/python3')).toEqual([`${uv}/bin/python3`, `${uv}/lib`])
    expect(shownFor(root, `${prefix}/bin/tool`)).toEqual([`${prefix}/lib`])
  })

  it('include the Python from which an environment was copied', () => {
    const root = makeTree({
      'env/bin/python': '',
      'env/pyvenv.cfg': 'home = ROOT/base/bin\n',
      'base/bin/python3': '',
      'base/lib/a': ''
    })
    expect(shownFor(root, 'env/bin/python')).toEqual([
      'env/bin/python',
      'base/bin/python3',
      'env/pyvenv.cfg',
      'base/lib'
    ])
  })

  it('are never chosen by what the contract can write', () => {
    const root = makeTree({
      ...{ 'base/bin/python3': '', 'base/lib/a': '', link: '->node', 'node/lib': '->ROOT/base' },
      ...{ 'node/bin/tool': '', 'node/pyvenv.cfg': 'home = ROOT/base/bin\n' },
      ...{ 'node/bin/hop': '->../state/hop', 'node/state/hop': '->ROOT/base/bin/python3' }
    })
    expect(shownFor(root, 'node/bin/tool')).toEqual([])
    expect(shownFor(root, 'link/bin/tool', join(root, 'link'))).toEqual(['node/bin/tool'])
    expect(shownFor(root, 'node/bin/hop')).toEqual([])
  })

  /** What a command is shown of a folder beside the node. */
  function privateFor(files: Record<string, string>, ...command: string[]): string[] {
    const root = makeTree({ 'private/backup': '', 'node/bin/deep': '->a/b/c', 'node/bin/a/b/c/d': '', ...files })
    const [binary = '', ...args] = command.map((word) => word.replace('ROOT', root))
    const dir = join(root, 'node')
    const { paths } = findRuntimes(findPrograms(binary, dir, '/bin', args), dir)
    return paths.filter((path) => realpathSync(path).startsWith(join(root, 'private')))
  }

  it('are never chosen by a path that steps back from a link', () => {
    const own = { 'node/bin/private': '' }
    const script = { 'node/bin/run': '#!ROOT/node/bin/deep/../../../private\n' }
    expect(privateFor({ ...own, ...script }, 'ROOT/node/bin/run')).toEqual([])
    expect(privateFor({ ...own, 'node/run': '->bin/deep/../../../private' }, 'ROOT/node/run')).toEqual([])
    const hidden = { 'node/bin/private/backup': '' }
    expect(privateFor(hidden, '/usr/bin/env', 'bin/deep/../../../private/backup')).toEqual([])
    expect(privateFor({ 'node/bin/run': '->../../private/backup' }, 'ROOT/node/bin/run')).toHaveLength(1)
  })

  it('are never chosen through another name of the node directory', () => {
    const files = { alias: '->node', 'node/own/bin/run': '', 'node/own/lib': '->ROOT/private' }
    expect(privateFor(files, 'ROOT/alias/own/bin/run')).toEqual([])
  })

  it('include what `env` starts, and no other of its arguments', () => {
    const backup = 'ROOT/private/backup'
    expect(privateFor({}, '/usr/bin/env', '-i', '-u', 'A', '-S', 'B=c', backup)).toHaveLength(1)
    for (const options of [['-u'], ['-iu'], ['-Ssh bin/run'], ['-S', 'A=b sh bin/run'], ['--split-string=sh']])
      expect(privateFor({}, '/usr/bin/env', ...options, backup, 'sh'), options.join(' ')).toEqual([])
    expect(privateFor({ 'node/bin/env': '' }, 'ROOT/node/bin/env', backup)).toEqual([])
  })
})

describe('the explanation of a failure', () => {
  const sight = { shown: ['/usr', '/n'], dir: '/n', isReadOnly: false, hasNetwork: false }

  it.each([
    ["FileNotFoundError: [Errno 2] No such file or directory: '/srv/my data/a'", 'does not show /srv/my data/a.'],
    ["Error: ENOENT: no such file or directory, open '/usr/../srv/a'\n    at x (/n/bin/a.js:1:1)", 'show /srv/a.'],
    ['/n/bin/run: 2: exec: /opt/env/bin/python: not found', 'does not show /opt/env/bin/python.'],
    ['sh: 1: exec: /opt/my env/python: not found', 'does not show /opt/my env/python.'],
    ['cat: /tmp/kept: No such file or directory', 'its own /tmp'],
    ["ModuleNotFoundError: No module named 'extra'", 'only the libraries'],
    [
      'a: error while loading shared libraries: libb.so: cannot open shared object file: No such file',
      'only the libraries'
    ],
    ["Error: ENOENT: no such file or directory, open '../cfg/hp.cfg'", "the node's own folders"],
    ['Error: getaddrinfo EAI_AGAIN example.org', '"sandboxnetwork"'],
    ["OSError: [Errno 30] Read-only file system: 'bin/a'", 'only to its state']
  ])('for %s', (stderr, words) => {
    expect(explainHidden(stderr, sight)).toContain(words)
  })

  it('is missing where the sandbox is not the cause, and quotes no control characters', () => {
    expect(explainHidden('ZeroDivisionError in /srv/a', sight)).toBeNull()
    expect(explainHidden('connect ECONNREFUSED', { ...sight, hasNetwork: true })).toBeNull()
    expect(explainHidden("no such file: '/a\u001b[2J' /b\u009b2J", sight)).toContain('show /b.')
  })
})

describe('Python', NEEDS_PYTHON, () => {
  const code = 'import sys; sys.path.insert(0, sys.argv[1]); import rules; print(sys.flags.hash_randomization)'
  const resultIn = (dir: string) => ({
    isRandom: readFileSync(join(dir, 'log/contract.stdout.log'), 'utf8') === '1\n',
    hasCache: existsSync(join(dir, 'state/__pycache__'))
  })

  it.each([5, 6])('is tamed only when no validator lacks that: wire version %i', async (wireVersion) => {
    const expected = { isRandom: wireVersion < 6, hasCache: wireVersion < 6 }
    const runner = makeRunner('/usr/bin/python3', {
      dir: makeContractDir({ 'state/rules.py': '' }),
      args: ['-c', code, 'state']
    })
    const { interface: _, patch: __, ...fdlist } = AGREED
    await runner.execute({ ...makeExecution([]), config: { ...fdlist, wireVersion } })
    expect(resultIn(runner.dir)).toEqual(expected)

    const { dir, runner: hotpocket } = makeNode({})
    makeTree({ 'state/rules.py': '', 'state/main.py': code }, dir)
    const { config } = applyPatch({ ...AGREED, wireVersion }, { bin_path: '/usr/bin/python3', bin_args: 'main.py .' })
    await hotpocket.execute({ ...makeExecution([]), config })
    expect(resultIn(dir)).toEqual(expected)
  })
})
