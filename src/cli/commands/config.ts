/**
 * `hp-p2p config ls` and `hp-p2p config set`. A setting is either local to one node's hp.cfg, or agreed by the network.
 * An agreed setting changes once a quorum of validators has approved the same value. The admin API calls an approval a
 * `wish`.
 */
import type { Command } from 'commander'
import { numberOf } from '../../base/model/config-numbers.ts'
import type { ConfigNumber } from '../../base/model/index.ts'
import { wireOf } from '../../base/model/wire.ts'
import { formatCount } from '../../base/util/format.ts'
import {
  AGREED_KEYS,
  AGREED_NUMBERS,
  applyVariables,
  COMPATIBILITY_KEYS,
  CONFIG_KEY_NAMES,
  CONFIG_KEYS,
  type ConfigKey,
  EVERYDAY_KEYS,
  readConfigValues,
  readNotedVariables,
  variableOf
} from '../../config/index.ts'
import type { NodeNames } from '../../config/names.ts'
import { adminRequest, type ConfigView } from '../../operator/admin-api/index.ts'
import { CliError, usageError } from '../errors.ts'
import { type ApprovalOptions, addApprovalOptions, describePending, submitApproval } from '../operator/approvals.ts'
import { readSetApproval } from '../operator/config-names.ts'
import { noteIfCutOff } from '../operator/data-age.ts'
import { loadShownNames } from '../operator/node-names.ts'
import { type JsonOption, requireContractDir } from '../options.ts'
import { printLine, printValue } from '../terminal/output.ts'
import { formatTable } from '../terminal/table.ts'

/** A setting that is local to this node. */
interface LocalSetting {
  name: ConfigKey
  value: unknown
  /** `hp.cfg`, `default`, or the name of a variable. */
  source: string
}

/** Lists the local settings with the running node's variables, whichever this command has. The secret key stays hidden. */
async function readLocal(dir: string): Promise<LocalSetting[]> {
  const written = await readConfigValues(dir)
  const variables = await readNotedVariables(dir)
  const values = applyVariables(written, variables)
  return CONFIG_KEY_NAMES.filter((name) => CONFIG_KEYS[name].scope === 'node').flatMap((name): LocalSetting[] => {
    const isVariable = variableOf(name) in variables
    if (name === 'seckey') return isVariable ? [{ name, value: values.seckey, source: variableOf(name) }] : []
    if (isVariable) return [{ name, value: CONFIG_KEYS[name].read(values[name]), source: variableOf(name) }]
    if (values[name] !== undefined) return [{ name, value: values[name], source: 'hp.cfg' }]
    if (name === 'pubkey') return []
    return [{ name, value: CONFIG_KEYS[name].fallback ?? null, source: 'default' }]
  })
}

interface AgreedRow {
  name: ConfigKey
  value: number
  pending: string[]
  doc: string
}

function rowOf(config: ConfigView, number: ConfigNumber): AgreedRow {
  const name = AGREED_KEYS[number]
  const pending = config.pending.flatMap((change) =>
    change.wish.kind === 'set' && change.wish.name === number
      ? [`${change.wish.value} (${change.supporters.length} of ${change.needed})`]
      : []
  )
  return { name, value: numberOf(config.agreed, number), pending, doc: CONFIG_KEYS[name].doc }
}

function formatValue(value: unknown): string {
  if (value === null) return 'off'
  if (Array.isArray(value)) return value.length === 0 ? '-' : value.map(String).join(' ')
  return typeof value === 'object' ? JSON.stringify(value) : String(value)
}

function formatDefault(name: ConfigKey): string {
  const { fallback } = CONFIG_KEYS[name]
  return fallback === undefined ? '-' : formatValue(fallback)
}

function titleOf({ name }: LocalSetting): string {
  if (EVERYDAY_KEYS.includes(name)) return 'of this node'
  return COMPATIBILITY_KEYS.includes(name) ? 'for compatibility' : 'rarely changed'
}

/** The column `from` says nothing new without variables, and scripts may cut the table by position. */
function formatLocal(local: LocalSetting[], title: string): string {
  const hasVariables = local.some(({ name, source }) => source === variableOf(name))
  const from = { title: 'from', value: (row: LocalSetting) => (row.source === 'default' ? '-' : row.source) }
  return formatTable(
    local.filter((row) => titleOf(row) === title),
    [
      { title, value: (row) => row.name },
      {
        title: hasVariables ? 'value' : 'in hp.cfg',
        value: (row) => (row.source === 'default' ? '-' : formatValue(row.value)),
        wraps: true
      },
      { title: 'default', value: (row) => formatDefault(row.name), wraps: true },
      ...(hasVariables ? [from] : [])
    ]
  )
}

function formatConfig(config: ConfigView, local: LocalSetting[], names: NodeNames): string {
  const agreed = formatTable(
    AGREED_NUMBERS.map((number) => rowOf(config, number)),
    [
      { title: 'agreed', value: (row) => row.name },
      { title: 'in force', value: (row) => String(row.value), right: true },
      { title: 'pending', value: (row) => (row.pending.length === 0 ? '-' : row.pending.join('; ')), wraps: true },
      { title: 'meaning', value: (row) => row.doc, wraps: true }
    ]
  )
  const { length } = config.agreed.unl
  const unl = `unl: ${formatCount(length, 'validator')} (\`hp-p2p unl ls\`)`
  const pending = config.pending.map((change) => describePending(change, names))
  const own = ['of this node', 'rarely changed', 'for compatibility'].flatMap((title) => [
    '',
    formatLocal(local, title)
  ])
  const wire = `wire version: ${wireOf(config.agreed)}`
  return [agreed, unl, wire, ...pending, ...own].join('\n')
}

async function runList(dir: string, options: JsonOption): Promise<void> {
  await requireContractDir(dir)
  const config = await adminRequest(dir, '/v1/config')
  await noteIfCutOff(dir)
  const local = await readLocal(dir)
  if (options.json) {
    const agreed = Object.fromEntries(
      AGREED_NUMBERS.map((number) => [AGREED_KEYS[number], numberOf(config.agreed, number)])
    )
    const { hash, pending, role, quorum } = config
    const own = Object.fromEntries(local.map(({ name, value }) => [name, value]))
    return printValue({
      role,
      quorum,
      hash,
      agreed: { unl: config.agreed.unl, ...agreed },
      wireVersion: wireOf(config.agreed),
      pending,
      local: own,
      sources: Object.fromEntries(local.map(({ name, source }) => [name, source]))
    })
  }
  printLine(formatConfig(config, local, await loadShownNames(dir)))
}

async function runSet(words: string[], options: ApprovalOptions): Promise<void> {
  if (words.length < 3) throw usageError('missing argument: directory, name and value are needed: see --help')
  const [name, value] = words.slice(-2) as [string, string]
  for (const dir of words.slice(0, -2)) {
    if (variableOf(name) in (await readNotedVariables(dir)))
      throw new CliError(
        `${name} comes from ${variableOf(name)}, which overrides hp.cfg: change that variable and start the node again`
      )
  }
  await submitApproval(words.slice(0, -2), readSetApproval(name, value), options)
}

export function addConfigCommands(program: Command): void {
  const config = program
    .command('config')
    .description('List all settings, or change one that the network has agreed on.')
    .addHelpText('after', '\nExample:\n  hp-p2p config ls ./node1')
  config
    .command('ls <dir>')
    .description('List the agreed settings, the changes awaiting approval, and the settings of this node.')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p config ls ./node1')
    .action(runList)
  addApprovalOptions(config.command('set'))
    .argument('<dir...>', 'node directories, then the name as in hp.cfg, then the number')
    .usage('[options] <dir...> <name> <value>')
    .description('Approve a new value for a setting that the network agrees on.')
    .addHelpText(
      'after',
      `\nNames: ${Object.values(AGREED_KEYS).join(', ')}.\nThe setting changes once a quorum of validators has approved the same value.\nTo withdraw an approval, set the current value again.\n\nExample:\n  hp-p2p config set ./node1 roundtime 500 --wait\n  hp-p2p config set net/node* threshold 80`
    )
    .action(runSet)
}
