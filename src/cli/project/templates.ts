import { readdir, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { PACKAGE_DIR } from '../../base/package.js'

interface Template {
  /** The programs that build and run the contract. `needs` describes them to the user. */
  tools: string[]
  needs: string
  source: string
  library: string
  test: string
  ignored: string[]
  /** Files of this package by their place in the project. A copy needs no registry, and is the same on every node. */
  copies: Record<string, string>
}

export const TEMPLATES = {
  node: {
    tools: ['node'],
    needs: 'Node.js 20.19 or later',
    source: 'bin/contract.mjs',
    library: 'bin/hp-contract.mjs',
    test: 'npm test',
    ignored: ['node_modules/'],
    copies: { 'bin/hp-contract.mjs': 'dist/sdk/contract.js', 'bin/hp-contract.d.mts': 'dist/sdk/contract.d.ts' }
  },
  python: {
    tools: ['python3'],
    needs: 'Python 3.8 or later',
    source: 'bin/contract.py',
    library: 'bin/hp_contract.py',
    test: 'python3 -m unittest',
    ignored: ['__pycache__/'],
    copies: { 'bin/hp_contract.py': 'src/sdk/hp_contract.py' }
  },
  go: {
    tools: ['go'],
    needs: 'Go 1.19 or later',
    source: 'contract.go',
    library: 'hp/hp.go',
    test: 'go test',
    ignored: ['/bin/'],
    copies: { 'hp/hp.go': 'src/sdk/hp.go' }
  },
  rust: {
    tools: ['cargo'],
    needs: 'Rust with cargo',
    source: 'src/main.rs',
    library: 'src/hp.rs',
    test: 'cargo test',
    ignored: ['/bin/', '/target/'],
    copies: {}
  },
  c: {
    tools: ['cc', 'make'],
    needs: 'a C compiler with make',
    source: 'contract.c',
    library: 'hp.c',
    test: 'make test',
    ignored: ['/bin/'],
    copies: {}
  }
} satisfies Record<string, Template>

export type TemplateName = keyof typeof TEMPLATES

const CLIENT_COPIES = { 'public/hp-client.js': 'dist/program/hp-client.js' }
const CLIENT_WORDS =
  '\nEvery node serves `public/` as a web page, and `dev` prints its address. `public/app.js` talks to the contract.\n'

/** Returns the text of each file of a new project, by its path. */
export async function renderProject(
  name: string,
  language: TemplateName,
  withClient: boolean
): Promise<Map<string, string>> {
  const { needs, source, library, test, ignored, copies }: Template = TEMPLATES[language]
  const words: Record<string, string> = {
    name,
    needs,
    source,
    library,
    test,
    ignored: `${ignored.join('\n')}\n`,
    client: withClient ? CLIENT_WORDS : ''
  }
  const files = new Map<string, string>()
  const addFolder = async (folder: string, place: string) => {
    const root = join(PACKAGE_DIR, 'templates', folder)
    for (const path of await readdir(root, { recursive: true })) {
      if (!(await stat(join(root, path))).isFile()) continue
      const text = (await readFile(join(root, path), 'utf8')).replace(/\{\{(\w+)\}\}/g, (all, key) => words[key] ?? all)
      // npm leaves a .gitignore out of a package, so a template spells the dot as an underscore.
      files.set(join(place, path.replace(/^_/, '.')), text)
    }
  }
  await addFolder('common', '.')
  await addFolder(language, '.')
  if (withClient) await addFolder('client', 'public')
  for (const [path, from] of Object.entries({ ...copies, ...(withClient ? CLIENT_COPIES : {}) })) {
    files.set(path, (await readFile(join(PACKAGE_DIR, from), 'utf8')).replace(/^\/\/# sourceMappingURL=.*/m, ''))
  }
  return files
}
