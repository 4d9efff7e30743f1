import { rmSync } from 'node:fs'
import { copyFile, cp, mkdtemp, realpath, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { Vitest } from 'vitest/node'
import { ROOT } from './bundle.ts'
import { applyReplacements, type Replacement } from './replacements.ts'

/** Stands for a failure outside of any test, as in a hook. */
export const UNNAMED = 'the tests'
const LINKED = ['node_modules', 'package.json', 'tsconfig.json', 'protocols', 'cfg', 'examples', 'docs']
const TEST_MAX_MS = 60_000
const RUN_MAX_MS = 180_000

/** A copy of the repository, with a vitest that stays and so transforms each unchanged file only once. */
interface Copy {
  root: string
  vitest: Vitest
}

let copy: Copy | undefined

async function createCopy(): Promise<Copy> {
  const root = await realpath(await mkdtemp(join(tmpdir(), 'hp-p2p-mutant-')))
  process.once('exit', () => rmSync(root, { recursive: true, force: true }))
  for (const part of ['src', 'test']) await cp(join(ROOT, part), join(root, part), { recursive: true })
  for (const part of LINKED) await symlink(join(ROOT, part), join(root, part))
  // Tests that start programs must find the faulty sources, too.
  process.chdir(root)
  const { createVitest } = await import('vitest/node')
  const vitest = await createVitest('test', {
    root,
    config: false,
    watch: false,
    cache: false,
    bail: 1,
    reporters: [{}],
    testTimeout: TEST_MAX_MS,
    hookTimeout: TEST_MAX_MS
  })
  await vitest.standalone()
  return { root, vitest }
}

/**
 * Runs a file of tests on sources with faults. Calls must not overlap.
 *
 * @param only the full name of the one test to run
 * @returns the full name of the first test that fails, or null when none does
 * @throws Error when a text to replace is not there once, or the tests cannot run
 */
export async function findFailingTest(
  test: string,
  faults: readonly Replacement[],
  only?: string
): Promise<string | null> {
  const texts = applyReplacements('src', faults)
  copy ??= await createCopy()
  const { root, vitest } = copy
  try {
    for (const [file, text] of texts) {
      await writeFile(join(root, 'src', file), text)
      vitest.invalidateFile(join(root, 'src', file))
    }
    return await runTests(vitest, join(root, test), only)
  } finally {
    for (const file of texts.keys()) {
      await copyFile(join(ROOT, 'src', file), join(root, 'src', file))
      vitest.invalidateFile(join(root, 'src', file))
    }
  }
}

async function runTests(vitest: Vitest, path: string, only?: string): Promise<string | null> {
  vitest.setGlobalTestNamePattern(only === undefined ? '' : `^${only.replace(/[^\w ]/g, '\\$&')}$`)
  const running = vitest.runTestSpecifications([vitest.getRootProject().createSpecification(path)])
  const result = await Promise.race([running, delay(RUN_MAX_MS, null, { ref: false })])
  if (result === null) {
    // No test's own timeout ends an endless loop. The next run gets a new vitest.
    copy = undefined
    void vitest.close()
    throw new Error(`the tests did not end within ${RUN_MAX_MS / 1000} s`)
  }
  const module = result.testModules.find(({ moduleId }) => moduleId === path)
  if (module === undefined || module.children.size === 0)
    throw new Error(`no test ran: ${module?.errors()[0]?.message}`)
  const [failed] = module.children.allTests('failed')
  if (failed !== undefined) return failed.fullName.replaceAll(' > ', ' ')
  return module.ok() ? null : UNNAMED
}
