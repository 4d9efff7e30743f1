import { DEFAULT_LIMITS as DEFAULT_CONTRACT_LIMITS } from '../contract/limits.ts'
import { DEFAULT_SANDBOX } from '../contract/sandbox/types.ts'
import { bytesKey, integerKey, pathsKey, switchKey, wordKey } from './specs.ts'

const KIB = 1024
const MIB = 1024 * KIB

/** The keys of hp.cfg for the contract's limits, sandbox and logs. */
export const contractKeys = {
  contractcpuseconds: integerKey({
    min: 1,
    max: 86_400,
    fallback: DEFAULT_CONTRACT_LIMITS.cpuSeconds,
    unit: 'a number of seconds',
    doc: 'Seconds of CPU time that one execution may use.'
  }),
  contractmemory: bytesKey({
    min: MIB,
    max: 2 ** 48,
    fallback: DEFAULT_CONTRACT_LIMITS.memoryBytes,
    doc: 'Bytes of memory for the contract and its child processes. The default is lower on a small machine, so give all nodes the same value.'
  }),
  contractfiles: integerKey({
    min: 16,
    max: 1e6,
    fallback: DEFAULT_CONTRACT_LIMITS.openFiles,
    unit: 'a number of files',
    doc: 'Files that each process of the contract may open, besides the descriptors that the node gives it.'
  }),
  contractprocesses: integerKey({
    min: 1,
    max: 100_000,
    fallback: DEFAULT_CONTRACT_LIMITS.processes,
    unit: 'a number of processes',
    doc: 'Processes that the contract may run at once.'
  }),
  contractfilebytes: bytesKey({
    min: MIB,
    max: 2 ** 48,
    fallback: DEFAULT_CONTRACT_LIMITS.fileBytes,
    doc: 'The largest file that the contract may write, in bytes.'
  }),
  contractstatebytes: bytesKey({
    min: MIB,
    max: 2 ** 48,
    fallback: DEFAULT_CONTRACT_LIMITS.stateBytes,
    doc: 'Bytes of disk space for the state and the contract’s private files.'
  }),
  sandbox: wordKey({
    words: ['on', 'off', 'auto'],
    fallback: DEFAULT_SANDBOX.mode,
    doc: 'With `on`, the contract runs in a bubblewrap sandbox, and the node does not start without one. With `off`, the contract has all rights of the node, and can read its key. `auto` means `on`.'
  }),
  sandboxnetwork: wordKey({
    words: ['none', 'host'],
    fallback: DEFAULT_SANDBOX.network,
    doc: 'The network that the contract has in the sandbox: `none`, or `host` for the machine’s own.'
  }),
  sandboxpaths: pathsKey({
    max: 64,
    doc: 'Additional absolute paths that the contract may read in the sandbox.'
  }),
  sandboxtmpbytes: bytesKey({
    min: 64 * KIB,
    max: 1024 * 1024 * MIB,
    fallback: DEFAULT_CONTRACT_LIMITS.tmpBytes,
    doc: 'The size of /tmp in the sandbox, in bytes. It is held in memory.'
  }),
  startahead: switchKey({
    fallback: true,
    doc: 'Start a sandboxed Node.js or Python before its ledger closes, to answer sooner. The contract’s uptime then includes the wait.'
  }),
  keepresident: switchKey({
    fallback: true,
    doc: 'Keep a resident program running between executions. Turn this off to find out whether its results depend on what it keeps in memory. A server under the http adapter is always kept.'
  }),
  checkreads: switchKey({
    fallback: false,
    doc: 'Run each read of a resident program in a new process too, and warn if the answers differ. This makes reads slow. `dev` sets it.'
  }),
  contractlogbytes: bytesKey({
    min: 4 * KIB,
    max: 1024 * MIB,
    fallback: DEFAULT_CONTRACT_LIMITS.logBytes,
    doc: 'The size at which a contract log is rotated, in bytes.'
  }),
  contractlogfiles: integerKey({
    min: 1,
    max: 100,
    fallback: DEFAULT_CONTRACT_LIMITS.logFiles,
    unit: 'a number of files',
    doc: 'How many log files are kept for each of stdout and stderr, including the current one.'
  })
}
