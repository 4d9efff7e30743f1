/** The loop of `hp-p2p dev` that polls a project for edits, and deploys each to the local network. */
import { setTimeout as delay } from 'node:timers/promises'
import { restAfter } from '../../base/util/pause.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { isNeed } from '../../config/index.ts'
import { adminRequest } from '../../operator/admin-api/index.ts'
import type { ConfirmOptions } from '../deploy/confirm-defaults.ts'
import type { Cluster } from '../devnet/cluster.ts'
import { printable, printableLines } from '../terminal/output.ts'
import { installProgram, UndoneError } from './install.ts'
import type { MergedOutput } from './merged-output.ts'
import type { Project } from './project.ts'

/** The pause is this many times as long as a poll of the files, so that a large project does not occupy a core. */
const REST = { factor: 5, leastMs: 300 }

export interface Workbench {
  project: Project
  cluster: Cluster
  output: MergedOutput
  show: (text: string) => void
  options: ConfirmOptions
}

/**
 * Deploys each edit of the project, and reports a program that fails. Returns when the signal aborts, or when the nodes
 * must restart, because they read their permissions only at startup.
 */
export async function watchProject(workbench: Workbench, signal: AbortSignal): Promise<void> {
  const { project, cluster, output, show, options } = workbench
  let problem: string | null = null
  let failure: string | null = null
  let firstSeq = 0
  let pauseMs = REST.leastMs
  const readNeeds = () => (project.program.manifest.settings ?? []).filter(isNeed).join('\n')
  const granted = readNeeds()
  const needsRestart = () => readNeeds() !== granted
  const installEdit = async () => {
    const startMs = performance.now()
    if (!(await project.update(show, signal))) {
      pauseMs = restAfter(performance.now() - startMs, REST)
      return
    }
    if (needsRestart()) return
    output.forget()
    const seq = await installProgram(project.program, cluster, options).catch((error: unknown) => {
      // This error reports the failed trial, so the check of the last execution below must not report it again.
      if (error instanceof UndoneError) firstSeq = error.seq + 1
      throw error
    })
    if (seq !== null) {
      show(`the new program runs on all nodes from ledger ${seq}`)
      firstSeq = seq
      failure = null
    } else if (problem !== null) show('the program matches the running one again')
    problem = null
  }
  while (await delay(pauseMs, true, { signal }).catch(() => false)) {
    await installEdit().catch((error: unknown) => {
      if (!signal.aborted && messageOf(error) !== problem)
        show(`${printableLines(messageOf(error))}; the old program keeps running`)
      problem = messageOf(error)
    })
    if (needsRestart()) return show('contract.json asks for other grants: restarting the nodes with their state')
    const status = await adminRequest(cluster.network.nodeDirs[0] as string, '/v1/status').catch(() => null)
    const run = status?.lastExecution
    if (!run || run.seq < firstSeq) continue
    output.isFailing = run.status === 'failed'
    const reason = output.isFailing ? String(run.reason) : null
    if (reason !== null && reason !== failure) show(`the contract fails in ledger ${run.seq}: ${printable(reason)}`)
    failure = reason
  }
}
