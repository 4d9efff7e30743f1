/** `hp-p2p integration` manages the users for whom a node acts. It works whether or not the node runs. */

import { type Command, InvalidArgumentError } from 'commander'
import { acquireNodeLock } from '../../base/system/directory-lock.ts'
import { DAY_MS, durationMs } from '../../base/util/duration.ts'
import { formatCount } from '../../base/util/format.ts'
import { splitSavedLines } from '../../base/util/saved-text.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { loadConfig } from '../../config/index.ts'
import { adminPost, adminRequest } from '../../operator/admin-api/index.ts'
import type {
  EditedIntegration,
  IntegrationOperations,
  IntegrationRequest,
  IntegrationRow,
  IssuedIntegration
} from '../../operator/admin-api/integrations.ts'
import {
  describeAttempt,
  describeWebhook as describeDelivery,
  describeSharing
} from '../../operator/admin-api/webhook-words.ts'
import { operateIntegrations } from '../../operator/integrations.ts'
import { IntegrationStore } from '../../users/integrations/store.ts'
import { ATTEMPTS_MAX } from '../../users/integrations/types.ts'
import { usageError } from '../errors.ts'
import { describeFile, readNamedText } from '../named-file.ts'
import { type OfflineLedgers, orOffline, withLedgersIfAny } from '../operator/node-api.ts'
import { refuseOldNode } from '../operator/old-node.ts'
import { collect, type JsonOption, onlyOnce, requireContractDir, wholeNumber } from '../options.ts'
import { formatTime, printable, printLine, printNote, printValue } from '../terminal/output.ts'
import { formatTable } from '../terminal/table.ts'
import { addWebhookCommands } from './webhook.ts'

interface WebhookOptions extends JsonOption {
  webhook?: string
  topic?: string[]
  method?: string
  header?: string[]
  reply?: boolean
  api?: boolean
  maxAttempts?: number | false
  overlap?: number
  dropWaiting?: boolean
}

interface EditOptions extends Omit<WebhookOptions, 'webhook'> {
  webhook?: string | false
  newSecret?: boolean
  unshare?: boolean
  confirm?: boolean
}

const FILE_BYTES_MAX = 16 * 1024
const EXPORT_BYTES_MAX = 1024 * 1024
/** `--json` has all that the node remembers. */
const ATTEMPTS_SHOWN = 5

function readOverlap(text: string): number {
  const ms = /^0[a-z]*$/.test(text) ? 0 : durationMs(text)
  if (ms === null) throw new InvalidArgumentError('It must be a time such as 30min, 24h or 7d, or 0.')
  return ms
}

function readNodeKey(text: string): string {
  if (/^[0-9a-f]{64}$/i.test(text.trim())) return text.trim().toLowerCase()
  throw new InvalidArgumentError("It must be the other node's public key, 64 hex digits: see `hp-p2p id` there.")
}

/** As in curl, `@FILE` stands for the lines of a file, and `@-` for those of the standard input. */
async function readLines(word: string): Promise<string[]> {
  if (!word.startsWith('@')) return [word]
  const lines = splitSavedLines(await readNamedText(word.slice(1), FILE_BYTES_MAX)).filter((line) => line.trim() !== '')
  if (lines.length === 0) throw usageError(`${describeFile(word.slice(1))} is empty`)
  return lines
}

async function readHeaders(words: string[]): Promise<Record<string, string>> {
  const headers = new Map<string, string>()
  for (const word of words.filter((each) => each !== ''))
    for (const line of await readLines(word)) {
      // No error quotes the line, which may be a secret.
      const [, name, value = ''] = /^\s*([^:\s]+)\s*:(.*)$/s.exec(line) ?? []
      if (name === undefined) throw usageError('a --header must have the form "Name: value", also in a file')
      if (headers.has(name.toLowerCase())) throw usageError('two of the headers have the same name: give each once')
      headers.set(name.toLowerCase(), value.trim())
    }
  return Object.fromEntries(headers)
}

async function toRequest(name: string, options: WebhookOptions): Promise<IntegrationRequest> {
  const { webhook, topic, method, header, reply, api, maxAttempts, overlap } = options
  if ([webhook, ...(header ?? [])].filter((word) => word === '@-').length > 1)
    throw usageError('only one option can read the standard input: put the other into a file')
  const given = Object.entries({
    url: webhook === undefined ? undefined : (await readLines(webhook)).join(' ').trim(),
    topics: topic?.flatMap((each) => each.split(',')),
    method,
    headers: header && (await readHeaders(header)),
    dropHeaders: header?.includes('') || undefined,
    reply,
    api,
    maxAttempts: maxAttempts === false ? null : maxAttempts
  }).filter(([, value]) => value !== undefined)
  return { name, webhook: given.length === 0 ? undefined : Object.fromEntries(given), overlapMs: overlap }
}

/** Asks the running node, or else changes the store under the directory's lock. */
async function operate<T>(
  dir: string,
  online: () => Promise<T>,
  offline: (operations: IntegrationOperations) => Promise<T> | T
): Promise<T> {
  await requireContractDir(dir)
  const nodeKey = async () => (await loadConfig(dir, { checkFiles: false })).keys.publicKey
  const use = async (ledgers?: OfflineLedgers) => {
    const seq = (await ledgers?.ledger('latest'))?.seq ?? 0
    const host = { lastSeq: () => seq, nodeKey, storedSeq: ledgers?.deliveredSeq }
    return { result: await offline(operateIntegrations(await IntegrationStore.open(dir), host)) }
  }
  return await orOffline(online, async () => {
    const done = await withLedgersIfAny(dir, use)
    if (done !== null) return done.result
    await using _lock = await acquireNodeLock(dir, 'command')
    return (await use()).result
  })
}

async function issue(verb: 'add' | 'renew', dir: string, name: string, options: WebhookOptions): Promise<void> {
  const request = { ...(await toRequest(name, options)), dropWaiting: options.dropWaiting }
  const online = async () => {
    if (verb === 'renew') await refuseOldNode(dir, 'waiting events')
    return await adminPost(dir, `/v1/integrations/${verb}`, request)
  }
  const issued = await operate(dir, online, (operations) => operations[verb](request))
  if (options.json) printValue(issued)
  else printIssued(issued, verb === 'renew')
  warnOfChange(dir, issued, options)
  // The token is shown only once, so a fault in hp.cfg must not come before it.
  const users = await loadConfig(dir, { checkFiles: false }).then(
    (config) => config.users,
    () => null
  )
  if (users?.port === null || users?.isHttpOff)
    printNote('warning: this node serves no HTTP, so the token cannot be used: see "pubport" and "pubhttp" in hp.cfg')
}

function printIssued(issued: IssuedIntegration, isRenewed: boolean): void {
  const { name, publicKey, token, secret } = issued
  // A table would wrap these lines in a narrow terminal, and they are meant to be copied.
  printLine(`name        ${name}\npublic key  ${publicKey}\ntoken       ${token}`)
  if (secret !== undefined) printLine(`secret      ${secret}\nwebhook     ${describeWebhook(issued)}`)
  const secrets = secret === undefined ? 'the token' : 'the token and the secret'
  printNote(`\nSave ${secrets} now: no command shows ${secret === undefined ? 'it' : 'them'} again.`)
  if (isRenewed)
    printNote(
      `The old ${secret === undefined || issued.webhook?.overlapsUntilMs ? 'token has' : 'ones have'} stopped working.`
    )
  else printNote('The contract knows this user by its public key. Call this node with "Authorization: Bearer TOKEN".')
}

function warnOfLosses({ droppedHeaders, droppedEvents }: EditedIntegration): void {
  if (droppedHeaders) printNote(`warning: the webhook no longer sends ${droppedHeaders.join(', ')}`)
  if (droppedEvents === undefined) return
  const { count, from } = droppedEvents
  const events = count === null ? 'any waiting events' : formatCount(count, 'waiting event')
  printNote(
    `warning: this drops ${events} that only the old settings deliver. To undo that, restore those settings and run \`hp-p2p integration resume\` with --from ${from ?? 'LEDGER'}.`
  )
}

function warnOfChange(dir: string, changed: EditedIntegration, { api }: { api?: boolean }): void {
  warnOfLosses(changed)
  if (changed.hasNewPath)
    printNote("note: the URL's path or query has changed. It is not shown, because it may hold a key.")
  if (api)
    printNote(
      "note: the network's program now acts with this webhook's API key, anywhere below its URL. Give that key only the rights that it needs. The contract must address each call to this integration's public key with `emitTo`."
    )
  if (changed.nodes)
    printNote(
      `warning: the other node keeps its token and settings until it imports the output of \`hp-p2p integration export ${shellWord(dir)} ${changed.name}\`.`
    )
}

async function runEdit(dir: string, name: string, options: EditOptions): Promise<void> {
  const { webhook: url, newSecret, unshare, dropWaiting, confirm, ...rest } = options
  const { webhook, overlapMs } = await toRequest(name, { ...rest, ...(typeof url === 'string' && { webhook: url }) })
  if (url === false && (webhook || newSecret)) throw usageError('--no-webhook cannot be used with webhook settings')
  if (overlapMs !== undefined && !newSecret) throw usageError('--overlap needs --new-secret')
  const isChange = url === false || webhook || newSecret || unshare
  if (confirm && isChange) throw usageError('--confirm takes no other change: make that first')
  if (!confirm && !isChange) throw usageError('specify what to change, such as --webhook URL or --new-secret')
  const flags = { newSecret, unshare, dropWaiting, confirm }
  const request = { name, webhook: url === false ? null : webhook, overlapMs: overlapMs ?? DAY_MS, ...flags }
  const edited = await operate(
    dir,
    () => adminPost(dir, '/v1/integrations/edit', request),
    (operations) => operations.edit(request)
  )
  if (options.json) printValue(edited)
  else printEdited(edited)
  if (!confirm) warnOfChange(dir, edited, options)
  if (edited.wasHeld)
    printNote(
      `warning: the token of the backup's time works again, and so does its webhook. If you have replaced the token or the webhook's secret since, run \`hp-p2p integration renew ${shellWord(dir)} ${edited.name}\` now.`
    )
  if (unshare) printNote('Remove the integration at the other node, or both will deliver its events.')
}

function printEdited(edited: EditedIntegration): void {
  printLine(`name        ${edited.name}\npublic key  ${edited.publicKey}\nwebhook     ${describeWebhook(edited)}`)
  if (edited.secret === undefined) return
  printLine(`secret      ${edited.secret}`)
  printNote('\nSave the secret now. The token stays as it is.')
}

async function runExport(dir: string, name: string, { to }: { to?: string }): Promise<void> {
  if (process.stdout.isTTY)
    throw usageError("this prints the integration's secret key: pipe it into `hp-p2p integration import DIR -`")
  const { text } = await operate(
    dir,
    () => adminPost(dir, '/v1/integrations/export', { name, to }),
    (operations) => operations.export({ name, to })
  )
  printLine(text)
}

async function runImport(dir: string, file: string, { json, dropWaiting }: EditOptions): Promise<void> {
  const request = { text: await readNamedText(file, EXPORT_BYTES_MAX), dropWaiting }
  const imported = await operate(
    dir,
    () => adminPost(dir, '/v1/integrations/import', request),
    (operations) => operations.import(request)
  )
  if (json) printValue(imported)
  else printEdited(imported)
  warnOfLosses(imported)
}

function printDetails({ name, nodes, isHeld, sharing, delivery, attempts = [] }: IntegrationRow): void {
  const shared = sharing ? describeSharing(sharing) : nodes && `is shared by the nodes ${nodes.join(' and ')}`
  const lines = [
    ...(isHeld ? [`The integration ${name} is off since a restore: \`integration renew\` ends that`] : []),
    ...(shared ? [`The integration ${name} ${shared}`] : []),
    ...(delivery ? [`The webhook of ${name} ${describeDelivery(delivery)}`] : []),
    ...attempts
      .slice(-ATTEMPTS_SHOWN)
      .map((each) => `  ${formatTime(each.atMs)}  ${each.event}  ${each.outcome.padEnd(9)}  ${describeAttempt(each)}`)
  ]
  if (lines.length > 0) printLine(`\n${lines.map(printable).join('\n')}`)
}

function describeWebhook({ webhook }: IntegrationRow): string {
  if (webhook === undefined) return '-'
  const { method, origin, topics, reply, api, maxAttempts, headers, overlapsUntilMs } = webhook
  const overlap = overlapsUntilMs ? `; the old secret signs too until ${formatTime(overlapsUntilMs)}` : ''
  const named = headers.length === 0 ? '' : `; headers: ${headers.join(', ')}`
  const bound = maxAttempts ? `; gives a call up after ${formatCount(maxAttempts, '5xx response')}` : ''
  return `${method} ${origin} for ${topics.join(',')}${api ? ', as API calls' : ''}${reply ? ', with reply' : ''}${bound}${named}${overlap}`
}

async function runList(dir: string, { json }: JsonOption): Promise<void> {
  const rows = await operate(
    dir,
    () => adminRequest(dir, '/v1/integrations'),
    (operations) => operations.list()
  )
  if (json) return printValue(rows)
  if (rows.length === 0)
    return printNote(`This node has no integrations: \`hp-p2p integration add ${shellWord(dir)} NAME\` makes one.`)
  const columns = [
    { title: 'NAME', value: (row: IntegrationRow) => row.name },
    { title: 'PUBLIC KEY', value: (row: IntegrationRow) => row.publicKey },
    { title: 'ADDED', value: (row: IntegrationRow) => formatTime(row.addedMs).slice(0, 10) },
    { title: 'WEBHOOK', value: describeWebhook }
  ]
  printLine(formatTable(rows, columns, null))
  for (const row of rows) printDetails(row)
}

async function runRemove(dir: string, name: string, { json }: JsonOption): Promise<void> {
  const removed = await operate(
    dir,
    () => refuseOldNode(dir, 'the key').then(() => adminPost(dir, '/v1/integrations/remove', { name })),
    (operations) => operations.remove({ name })
  )
  if (removed.nodes)
    printNote('warning: the token and the webhook still work at the other node, until you remove them there too')
  if (json) return printValue(removed)
  printLine(`${removed.name} is removed. Its key ${removed.publicKey} is kept in ${printable(removed.keptIn)}`)
  printNote(
    'Revoke the permissions of that key in the contract, and then delete the file. `integration import` brings it back.'
  )
}

function addWebhookOptions(command: Command): Command {
  return command
    .option('--webhook <url>', 'send events to this URL; @FILE or @- reads a secret one', onlyOnce('--webhook'))
    .option('--topic <pattern>', 'the topics to send, such as orders/*; repeatable', collect)
    .option('--reply', "make each response a request of the integration's user")
    .option(
      '--api',
      "let each event choose a path below the URL, a query and a body, with the webhook's API key; the contract addresses it to this integration with emitTo"
    )
    .option(
      '--max-attempts <count>',
      'with --api: give a call up after this many 5xx responses; in an outage, one call a day',
      wholeNumber(1, ATTEMPTS_MAX)
    )
    .option('--method <method>', 'POST (default), PUT, PATCH, DELETE or GET', onlyOnce('--method'))
    .option(
      '--header <header>',
      'an extra header, as "Name: value"; @FILE or @- reads secret ones; repeatable',
      collect
    )
}

export function addIntegrationCommands(program: Command): void {
  const integration = program
    .command('integration')
    .description('Let other systems call this node with a token, and send them events as webhooks.')
    .addHelpText('after', '\nExample:\n  hp-p2p integration add ./node1 erp')
  addWebhookOptions(integration.command('add <dir> <name>'))
    .description('Create a user for whom this node acts, and print its public key and its token.')
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      "\nExample:\n  hp-p2p integration add ./node1 erp\n  hp-p2p integration add ./node1 crm --webhook https://crm.example/in --topic '*'"
    )
    .action((dir: string, name: string, options: WebhookOptions) => issue('add', dir, name, options))
  integration
    .command('ls <dir>')
    .description("List the integrations and their webhooks' last attempts, without secrets.")
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p integration ls ./node1')
    .action(runList)
  addWebhookOptions(integration.command('edit <dir> <name>'))
    .description('Change the webhook or its secret, and keep the token.')
    .option('--no-reply', 'ignore the responses from now on')
    .option('--no-api', 'send events in the usual envelope from now on')
    .option('--no-max-attempts', 'retry each call until it gets a final response')
    .option('--no-webhook', 'remove the webhook')
    .option('--new-secret', "replace the webhook's secret")
    .option('--overlap <time>', 'how long to keep signing with the old secret too (default: 24h)', readOverlap)
    .option('--confirm', 'after a restore: let the token and the webhook of the backup work again')
    .option('--unshare', 'stop sharing the integration with another node')
    .option('--drop-waiting', 'make the change even if it drops waiting events')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p integration edit ./node1 crm --webhook https://crm.example/new')
    .action(runEdit)
  integration
    .command('export <dir> <name>')
    .description('Share an integration with a second node of your organization, and print it with its secrets.')
    .option('--to <key>', "that node's public key; needed only the first time", readNodeKey)
    .addHelpText('after', '\nExample:\n  hp-p2p integration export ./node1 erp')
    .action(runExport)
  integration
    .command('import <dir> <file>')
    .description('Add or update an integration that another node has exported. "-" reads the standard input.')
    .option('--drop-waiting', 'update it even if that drops waiting events')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p integration import ./node2 erp.json')
    .action(runImport)
  addWebhookOptions(integration.command('renew <dir> <name>'))
    .description("Replace the token and the webhook's secret, and keep the key. Options change the webhook.")
    .option(
      '--overlap <time>',
      'how long to keep signing with the old secret too, such as 24h (default: 0)',
      readOverlap
    )
    .option('--no-reply', 'ignore the responses from now on')
    .option('--drop-waiting', 'change the webhook even if that drops waiting events')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p integration renew ./node1 erp')
    .action((dir: string, name: string, options: WebhookOptions) => issue('renew', dir, name, options))
  integration
    .command('remove <dir> <name>')
    .description('Remove an integration, and keep only its key in cfg/. Its token stops working at once.')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p integration remove ./node1 erp')
    .action(runRemove)
  addWebhookCommands(integration)
}
