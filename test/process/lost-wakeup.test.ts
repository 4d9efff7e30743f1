import { execFile } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, it } from 'vitest'
import { makeTempDir } from '../helpers/cluster.ts'
import { NEEDS_CC, NEEDS_LINUX } from '../helpers/needs.ts'
import { MAIN } from '../helpers/node-process.ts'
import { PATIENCE_MS } from '../helpers/wait.ts'

const run = promisify(execFile)

/** Drops the main thread's wakeups while the file `lose` exists. */
const LIBRARY = `#define _GNU_SOURCE
#include <dlfcn.h>
#include <unistd.h>
static int (*real)(void *);
__attribute__((constructor)) static void find(void) { real = dlsym(RTLD_NEXT, "pthread_cond_signal"); }
int pthread_cond_signal(void *cond) { return gettid() == getpid() && access("lose", F_OK) == 0 ? 0 : real(cond); }`

/** Loses the wakeup for the first folder that the command creates, once the pool sleeps. */
const PRELOAD = `const fs = require('node:fs'), { mkdir } = fs.promises
let isLost = false
fs.promises.mkdir = async (...given) => {
  if (isLost) return mkdir(...given)
  isLost = true
  await fs.promises.access('.')
  await require('node:timers/promises').setTimeout(300)
  fs.writeFileSync('lose', '')
  const made = mkdir(...given)
  fs.unlinkSync('lose')
  console.error('a wakeup is lost')
  return made
}`

describe('a command', NEEDS_LINUX, () => {
  it('finishes although its thread pool misses a wakeup', NEEDS_CC, async () => {
    const cwd = await makeTempDir()
    await writeFile(join(cwd, 'lose.c'), LIBRARY)
    await writeFile(join(cwd, 'lose.cjs'), PRELOAD)
    await run('cc', ['-shared', '-fPIC', '-o', 'lose.so', 'lose.c', '-ldl'], { cwd })
    const env = { ...process.env, LD_PRELOAD: join(cwd, 'lose.so') }
    const words = ['--require', './lose.cjs', MAIN, 'init', 'project', '--template', 'node']
    const { stderr } = await run(process.execPath, words, { cwd, env, timeout: PATIENCE_MS, killSignal: 'SIGKILL' })
    expect(stderr).toContain('a wakeup is lost')
  })
})
