import { appendFileSync } from 'node:fs'
import type { Reporter, TestModule } from 'vitest/node'

declare module 'vitest' {
  interface TaskMeta {
    /** The CPU time of a test file, with that of its children. */
    cpuMs?: number
  }
}

const seconds = (ms = 0): string => (ms / 1000).toFixed(1).padStart(7)

/** Appends a line for each test file to `path`: its CPU time, its duration and its name. */
export class CpuReporter implements Reporter {
  private readonly path: string

  constructor(path: string) {
    this.path = path
  }

  onTestModuleEnd(file: TestModule): void {
    const times = seconds(file.meta().cpuMs) + seconds(file.diagnostic().duration)
    appendFileSync(this.path, `${times}  ${file.relativeModuleId}\n`)
  }
}
