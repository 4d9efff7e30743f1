import { spawnSync } from 'node:child_process'
import { closeSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { TEMPLATES, type TemplateName } from '../../src/cli/project/templates.ts'
import { hasTool } from '../../src/cli/project/tools.ts'
import { encodeFdList, type FdPair } from '../../src/contract/fdlist/stdin.ts'
import { makeTempDir } from './cluster.ts'
import { needs } from './needs.ts'

/** The templates whose tools are not installed. */
export const MISSING_LANGUAGES = new Set<TemplateName>()
for (const [language, { tools }] of Object.entries(TEMPLATES)) {
  if (!(await Promise.all(tools.map(hasTool))).includes(false)) continue
  MISSING_LANGUAGES.add(language as TemplateName)
}

export const needsLanguage = (language: TemplateName) =>
  needs(TEMPLATES[language].tools.join(' and '), !MISSING_LANGUAGES.has(language))

/**
 * Runs a contract once on an empty state, and returns each user's output. A network could not be made to put the
 * inputs of several users into one ledger.
 */
export async function executeOnce(argv: string[], inputs: string[], readOnly = false): Promise<string[]> {
  const cwd = await makeTempDir()
  mkdirSync(join(cwd, 'state'))
  const open = (name: string, content: string) => {
    writeFileSync(join(cwd, name), content)
    return openSync(join(cwd, name), 'r+')
  }
  const key = 'f'.repeat(64)
  const users = new Map(
    inputs.map((_, index): [string, FdPair] => [`${index}`.repeat(64), [5 + 2 * index, 6 + 2 * index]])
  )
  const list = String(encodeFdList({ seq: 1, lcl: key, timeMs: 0, unl: [key], users: [] }, key, [3, 4], users))
  const stdio = [
    open('stdin', readOnly ? list.replace(' "time"', ' "readonly": true,\n "time"') : list),
    ...['stdout', 'stderr', 'heard', 'said'].map((name) => open(name, '')),
    ...inputs.flatMap((input, index) => [open(`input${index}`, input), open(`output${index}`, '')])
  ]
  const { status, error } = spawnSync(argv[0] as string, argv.slice(1), { cwd, stdio })
  for (const fd of stdio) closeSync(fd)
  if (status !== 0) throw error ?? new Error(readFileSync(join(cwd, 'stderr'), 'utf8'))
  return inputs.map((_, index) => readFileSync(join(cwd, `output${index}`), 'utf8'))
}
