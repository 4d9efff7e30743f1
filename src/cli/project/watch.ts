import { setTimeout as delay } from 'node:timers/promises'
import { adminRequest } from '../../admin/index.js'
import { messageOf } from '../../base/thrown.js'
import type { Cluster } from '../devnet/cluster.js'
import { printable } from '../terminal/output.js'
import { installProgram } from './install.js'
import type { MergedOutput } from './merged-output.js'
import type { Project } from './project.js'

const POLL_MS = 300

export interface Workbench {
  project: Project
  cluster: Cluster
  output: MergedOutput
  show: (text: string) => void
}

/** Installs each edit of the project, and reports a program that fails. Ends when the signal aborts. */
export async function watchProject({ project, cluster, output, show }: Workbench, signal: AbortSignal): Promise<void> {
  let problem: string | null = null
  let failure: string | null = null
  let firstSeq = 0
  const installEdit = async () => {
    if (!(await project.update(show, signal))) return
    const seq = await installProgram(project.staged, cluster)
    if (seq !== null) {
      output.forget()
      show(`the new program runs on all nodes from ledger ${seq}`)
      firstSeq = seq
      failure = null
    } else if (problem !== null) show('the program is again the one that runs')
    problem = null
  }
  while (await delay(POLL_MS, true, { signal }).catch(() => false)) {
    await installEdit().catch((error: unknown) => {
      if (!signal.aborted && messageOf(error) !== problem)
        show(`${printable(messageOf(error))}; the old program goes on`)
      problem = messageOf(error)
    })
    const status = await adminRequest(cluster.network.nodeDirs[0] as string, '/v1/status').catch(() => null)
    const run = status?.lastExecution
    if (!run || run.seq < firstSeq) continue
    output.isFailing = run.status === 'failed'
    const reason = output.isFailing ? String(run.reason) : null
    if (reason !== null && reason !== failure) show(`the contract fails in ledger ${run.seq}: ${printable(reason)}`)
    failure = reason
  }
}
