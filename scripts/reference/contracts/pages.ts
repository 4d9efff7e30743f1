/** The references of the contract libraries, one page for each language. */
import { readFileSync } from 'node:fs'
import {
  C_CONTRACT,
  GO_CONTRACT,
  likeJavaScript,
  PYTHON_CONTRACT,
  PYTHON_HARNESS,
  RUST_CONTRACT
} from '../differences.ts'
import { describeExports } from '../exports.ts'
import { blocks } from '../markdown.ts'
import { CONTRACT_OMISSIONS } from '../omissions.ts'
import { describePython } from '../python.ts'
import { readHeader, writeCStruct } from './c.ts'
import { describeDeclarations } from './declarations.ts'
import { describeGo } from './go.ts'
import { checkPythonNames } from './python.ts'
import { readRust, writeRustStruct } from './rust.ts'

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')

const describeCheckedPython: typeof describePython = (file, ...rest) => {
  checkPythonNames(read(file))
  return describePython(file, ...rest)
}

interface Library {
  title: string
  /** The template of `init` that has this library, and the path of its contract. */
  template: string
  contract: string
  intro: string
  describe(): string
}

const LIKE_JAVASCRIPT = likeJavaScript('../reference/contract-library.md')
const SMALL =
  'It has only requests, answers, reads and files: keep your data under `state/`, and change it through the calls below, so that a failed request is undone. Its programs cannot be [resident](../contracts.md#resident-programs), so a node restarts them for each ledger.'

const LIBRARIES: Record<string, Library> = {
  'contract-library': {
    title: 'Node.js',
    template: 'node',
    contract: 'bin/contract.mjs',
    intro:
      'A Node.js project imports the library from `bin/hp-contract.mjs`, and the test harness from `hp-testing.mjs`.\n' +
      'A TypeScript project imports them from `hp-p2p/contract` and `hp-p2p/testing`. Your editor explains the members that this page only declares.',
    describe: () =>
      describeExports(
        ['sdk/contract.d.ts', 'sdk/testing.d.ts'],
        {
          'Serve requests': ['serve', 'ServeOptions', 'Handler', 'Request', 'Refusal', 'Ledger'],
          'Keep data': ['State', 'RangeOptions', 'Range', 'Database', 'Statement'],
          'Serve live lists': ['selectPage', 'checkPage', 'Page', 'announce'],
          'Take and serve files': ['UploadedFile', 'Files', 'FileAnswer'],
          'Schedule jobs': ['Schedule', 'Job'],
          'Talk to the other nodes': ['PartyLine', 'CollectOptions'],
          'Stay within limits': ['limits'],
          'Test a contract': ['startNetwork', 'TestOptions', 'TestNetwork', 'TestUser', 'TestValidator']
        },
        CONTRACT_OMISSIONS
      )
  },
  'python-contract': {
    title: 'Python',
    template: 'python',
    contract: 'bin/contract.py',
    intro:
      'The library is the module `hp_contract`, and the test harness is `hp_testing`. Their docstrings explain each call, in your editor or with `help()`.',
    describe: () =>
      [
        `${LIKE_JAVASCRIPT}\n`,
        describeCheckedPython('dist/sdk/hp_contract.py', PYTHON_CONTRACT, ['FileAnswer']),
        describeCheckedPython('dist/sdk/hp_testing.py', PYTHON_HARNESS, ['Network'])
      ].join('\n')
  },
  'go-contract': {
    title: 'Go',
    template: 'go',
    contract: 'contract.go',
    intro:
      'The library is the package `hp` in your project. It has no SQLite database, uploads or test harness. `go doc -all ./hp` explains each call.',
    describe: () => blocks(LIKE_JAVASCRIPT, describeGo(read('dist/sdk/hp.go'), GO_CONTRACT))
  },
  'rust-contract': {
    title: 'Rust',
    template: 'rust',
    contract: 'src/main.rs',
    intro: `The library is the module \`hp\` in your project, whose comments explain each call.\n${SMALL}`,
    describe: () =>
      describeDeclarations('rust', readRust(read('templates/rust/src/hp.rs')), RUST_CONTRACT, writeRustStruct)
  },
  'c-contract': {
    title: 'C',
    template: 'c',
    contract: 'contract.c',
    intro: `The library is the files \`hp.h\` and \`hp.c\` in your project. The header explains each call.\n${SMALL}`,
    describe: () => describeDeclarations('c', readHeader(read('templates/c/hp.h')), C_CONTRACT, writeCStruct)
  }
}

function pageOf({ title, template, contract, intro, describe }: Library): string {
  return blocks(
    `# The contract library for ${title}`,
    intro,
    `[Write a contract](../contracts.md) is the guide, and [the template](../../templates/${template}/${contract}) is an example.`,
    describe()
  )
}

/** Returns each page's text by its name. */
export function describeContractLibraries(): Record<string, string> {
  return Object.fromEntries(Object.entries(LIBRARIES).map(([name, library]) => [name, pageOf(library)]))
}
