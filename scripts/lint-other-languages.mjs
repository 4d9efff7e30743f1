// Runs ruff on the Python files, mypy on those of src, ShellCheck on the shell scripts, go vet on the Go files, and
// actionlint on the workflows. Exits with 1 on a finding, and with 2 if a tool cannot be had. The first run needs pip
// with PyPI, and micromamba with conda-forge.
import { spawnSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync
} from 'node:fs'
import { homedir, tmpdir } from 'node:os'
import { join } from 'node:path'

const PYPI_TOOLS = ['ruff==0.17.9', 'mypy==2.5.0']
/** PyPI has no build of these for Linux on ARM64. */
const CONDA_TOOLS = ['shellcheck==0.11.0', 'actionlint==1.7.12']
const files = ['cfg', 'examples', 'scripts', 'src', 'templates', 'test']
  .flatMap((folder) => readdirSync(folder, { recursive: true }).map((path) => join(folder, path)))
  .filter((path) => !path.includes('node_modules'))
const GO_LIBRARY = 'src/sdk/go'
/** This program needs CometBFT's modules, so the benchmark vets it whole when it builds it. Here its rules are vetted. */
const GO_RIVAL = 'scripts/bench/bank/abci'
const go = files.filter((path) => path.endsWith('.go') && !path.startsWith(GO_RIVAL))
const [goLibrary, goContracts] = [true, false].map((isOwn) =>
  go.filter((path) => path.startsWith(GO_LIBRARY) === isOwn)
)
const python = files.filter((path) => path.endsWith('.py'))
const temp = mkdtempSync(join(tmpdir(), 'hp-lint-'))
process.on('exit', () => rmSync(temp, { recursive: true, force: true }))

const passes = (command, args, options) => spawnSync(command, args, { stdio: 'inherit', ...options }).status === 0

function installByPip(tools, folder) {
  return passes('python3', ['-m', 'pip', 'install', '--quiet', '--only-binary', ':all:', '--target', folder, ...tools])
}

function installByMamba(tools, folder) {
  const options = ['--yes', '--quiet', '--no-rc', '--override-channels', '--channel', 'conda-forge']
  const env = { ...process.env, MAMBA_ROOT_PREFIX: join(temp, 'mamba'), CONDA_PKGS_DIRS: join(temp, 'packages') }
  return passes('micromamba', ['create', ...options, '--always-copy', '--prefix', join(folder, 'env'), ...tools], {
    env
  })
}

/** Returns the cached folder of these tools, or null. */
function installTools(tools, install) {
  const cache = join(process.env.XDG_CACHE_HOME || join(homedir(), '.cache'), 'hp-p2p')
  const folder = join(cache, tools.join('-').replaceAll('==', '-'))
  if (existsSync(folder)) return folder
  mkdirSync(cache, { recursive: true })
  const partial = mkdtempSync(`${folder}.`)
  const isInstalled = install(tools, partial)
  if (isInstalled) renameSync(partial, folder)
  else rmSync(partial, { recursive: true, force: true })
  return isInstalled ? folder : null
}

function checkPython(tools) {
  const env = { ...process.env, PYTHONPATH: tools }
  const typed = python.filter((path) => path.startsWith('src/'))
  const rules = ['--isolated', '--no-cache', '--target-version', 'py315', '--select', 'E4,E7,E9,F']
  return [
    passes(join(tools, 'bin/ruff'), ['check', ...rules, ...python]),
    passes(
      'python3',
      [
        '-m',
        'mypy',
        '--python-version',
        '3.15',
        '--disallow-untyped-defs',
        '--cache-dir',
        join(temp, 'mypy'),
        ...typed
      ],
      { env }
    )
  ]
}

function checkShell(tools) {
  const scripts = ['.ci/run', '.ci/install', '.github/prepare-runner', ...files.filter((path) => path.endsWith('.sh'))]
  return passes(join(tools, 'env/bin/shellcheck'), ['--severity', 'warning', ...scripts])
}

/** The files are named, because actionlint finds them by itself only in a git checkout. */
function checkWorkflows(tools) {
  const workflows = readdirSync('.github/workflows').map((name) => join('.github/workflows', name))
  const options = ['-shellcheck', join(tools, 'env/bin/shellcheck'), '-pyflakes=']
  return passes(join(tools, 'env/bin/actionlint'), [...options, ...workflows])
}

/** Each other Go file is a contract, which is vetted in a project with the library. */
function checkGo(path) {
  const project = mkdtempSync(join(temp, 'contract-'))
  cpSync('templates/go/go.mod', join(project, 'go.mod'))
  cpSync(GO_LIBRARY, join(project, 'hp'), { recursive: true })
  // This fixture calls the library's private functions.
  if (path.endsWith('/replay.go'))
    writeFileSync(join(project, 'hp/contract.go'), readFileSync(path, 'utf8').replace('package main', 'package hp'))
  else cpSync(path, join(project, 'contract.go'))
  const isClean = passes('go', ['vet', './...'], { cwd: project })
  if (!isClean) console.error(`contract.go is ${path}`)
  return isClean
}

/** gofmt needs no modules, and finds errors of syntax. */
function checkRival() {
  return passes('gofmt', ['-e', '-d', GO_RIVAL]) && passes('go', ['vet', join(GO_RIVAL, 'bank.go')])
}

const pypi = installTools(PYPI_TOOLS, installByPip)
const conda = installTools(CONDA_TOOLS, installByMamba)
const hasGo = passes('go', ['version'], { stdio: 'ignore' })
const results = [
  ...(pypi === null ? [] : checkPython(pypi)),
  ...(conda === null ? [] : [checkShell(conda), checkWorkflows(conda)]),
  ...(hasGo ? [passes('go', ['vet', ...goLibrary]), checkRival(), ...goContracts.map(checkGo)] : [])
]
if (pypi === null) console.error('Python is not checked: its linters need python3 with pip, and PyPI')
if (conda === null) console.error('Shell and workflows are not checked: their linters need micromamba, and conda-forge')
if (!hasGo) console.error('Go is not checked: install it')
process.exitCode = results.includes(false) ? 1 : pypi === null || conda === null || !hasGo ? 2 : 0
