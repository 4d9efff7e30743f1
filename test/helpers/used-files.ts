/**
 * Finds the files that a test or a script uses, from the paths in its text. That covers imports, modules that it bundles
 * or starts, and the pages that it follows.
 */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { posix } from 'node:path'

const ROOT = new URL('../../', import.meta.url)
const PATH = /(?<=['"`}])[\w./-]+\.(?:[cm]?[jt]s|md)(?=['"`])/g
const IS_FOLLOWED = /^(?:test\/(?!fixtures\/)|scripts\/|vitest\.config).*\.ts$/

export const TEST_FILES = readdirSync(new URL('test', ROOT), { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.test.ts'))
  .map((file) => `test/${file}`)
  .sort()

export function remembered<T>(find: (file: string) => T): (file: string) => T {
  const known = new Map<string, T>()
  return (file) => known.get(file) ?? (known.set(file, find(file)).get(file) as T)
}

const isFile = remembered((path) => {
  try {
    return statSync(new URL(path, ROOT)).isFile()
  } catch {
    return false
  }
})

export const textOf = (file: string): string => (isFile(file) ? readFileSync(new URL(file, ROOT), 'utf8') : '')

/** The files of CI that a long file imports, to run them with all their seeds and cases. */
export function importedByLongTier(): string[] {
  return TEST_FILES.filter((file) => file.startsWith('test/long/')).flatMap((file) =>
    (textOf(file).match(/(?<=^import ').*\.test\.ts(?='$)/gm) ?? []).map((path) =>
      posix.join(posix.dirname(file), path)
    )
  )
}

const filesNamedIn = remembered((file): string[] => {
  if (!IS_FOLLOWED.test(file)) return []
  const paths = textOf(file).match(PATH) ?? []
  return paths
    .flatMap((path) => [posix.dirname(file), '.', 'docs'].map((folder) => posix.join(folder, path)))
    .flatMap((path) => [path, path.replace(/js$/, 'ts')])
    .filter(isFile)
})

/**
 * A source of the product counts only if a test itself names it. The shared helpers import most of `src`, so following
 * them there would make every test depend on everything.
 */
export const filesUsedBy = remembered((entry): ReadonlySet<string> => {
  const used = new Set([entry])
  for (const file of used) {
    const isShared = file.startsWith('test/helpers/')
    for (const named of filesNamedIn(file)) if (!(isShared && named.startsWith('src/'))) used.add(named)
  }
  return used
})

/** Whether this is a helper or a script whose users can be found. Of any other file, nobody knows who needs it. */
export const isTestCode = remembered(
  (file) =>
    IS_FOLLOWED.test(file) &&
    (/^scripts\/[^/]+$/.test(file) || ['vitest.config.ts', ...TEST_FILES].some((test) => filesUsedBy(test).has(file)))
)
