import { DEFAULT_LIMITS as DEFAULT_CONTRACT_LIMITS } from '../contract/limits.js'
import { DEFAULT_SANDBOX } from '../contract/sandbox/types.js'
import { integerKey, pathsKey, switchKey, wordKey } from './specs.js'

const KIB = 1024
const MIB = 1024 * KIB

/** The keys of hp.cfg for the contract's limits, sandbox and logs. */
export const contractKeys = {
  contractcpuseconds: integerKey({
    min: 1,
    max: 86_400,
    fallback: DEFAULT_CONTRACT_LIMITS.cpuSeconds,
    unit: 'a number of seconds',
    doc: 'CPU seconds per execution.'
  }),
  contractmemory: integerKey({
    min: MIB,
    max: 2 ** 48,
    fallback: DEFAULT_CONTRACT_LIMITS.memoryBytes,
    unit: 'a number of bytes',
    doc: 'Memory bytes, including child processes. Small machines default to less; give all nodes one value.'
  }),
  contractfiles: integerKey({
    min: 16,
    max: 1e6,
    fallback: DEFAULT_CONTRACT_LIMITS.openFiles,
    unit: 'a number of files',
    doc: 'Open files per process, besides the given descriptors.'
  }),
  contractprocesses: integerKey({
    min: 1,
    max: 100_000,
    fallback: DEFAULT_CONTRACT_LIMITS.processes,
    unit: 'a number of processes',
    doc: 'Limit of simultaneous processes.'
  }),
  contractfilebytes: integerKey({
    min: MIB,
    max: 2 ** 48,
    fallback: DEFAULT_CONTRACT_LIMITS.fileBytes,
    unit: 'a number of bytes',
    doc: 'Bytes per file.'
  }),
  contractstatebytes: integerKey({
    min: MIB,
    max: 2 ** 48,
    fallback: DEFAULT_CONTRACT_LIMITS.stateBytes,
    unit: 'a number of bytes',
    doc: 'Disk bytes for the state and private files.'
  }),
  sandbox: wordKey({
    words: ['auto', 'on', 'off'],
    fallback: DEFAULT_SANDBOX.mode,
    doc: 'Use bubblewrap: `on` (required), `off`, or `auto` (warns if unavailable).'
  }),
  sandboxnetwork: wordKey({
    words: ['none', 'host'],
    fallback: DEFAULT_SANDBOX.network,
    doc: 'Network in the sandbox: `none` or `host`.'
  }),
  sandboxpaths: pathsKey({
    max: 64,
    doc: 'Additional absolute paths readable in the sandbox.'
  }),
  sandboxtmpbytes: integerKey({
    min: 64 * KIB,
    max: 1024 * 1024 * MIB,
    fallback: DEFAULT_CONTRACT_LIMITS.tmpBytes,
    unit: 'a number of bytes',
    doc: 'Bytes of the sandbox’s in-memory /tmp.'
  }),
  startahead: switchKey({
    fallback: true,
    doc: 'Start sandboxed Node.js and Python before the ledger. Their uptime includes the wait.'
  }),
  keepresident: switchKey({
    fallback: true,
    doc: 'Keep a resident program alive between executions. Without this it starts anew each time, which shows what it wrongly remembers.'
  }),
  tracewrites: switchKey({
    fallback: false,
    doc: 'Has no effect. For large files, see docs/data.md.'
  }),
  contractlogbytes: integerKey({
    min: 4 * KIB,
    max: 1024 * MIB,
    fallback: DEFAULT_CONTRACT_LIMITS.logBytes,
    unit: 'a number of bytes',
    doc: 'Bytes at which a contract log rotates.'
  }),
  contractlogfiles: integerKey({
    min: 1,
    max: 100,
    fallback: DEFAULT_CONTRACT_LIMITS.logFiles,
    unit: 'a number of files',
    doc: 'Log files kept per stream, including the current one.'
  })
}
