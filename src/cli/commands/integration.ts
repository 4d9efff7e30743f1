/** `hp-p2p integration` manages the users for whom a node acts. It works whether or not the node runs. */

import type { Command } from 'commander'
import { acquireNodeLock } from '../../base/system/directory-lock.js'
import { shellWord } from '../../base/util/shell-word.js'
import { loadConfig } from '../../engine/config/index.js'
import { AdminError, adminPost, adminRequest } from '../../operator/admin-api/index.js'
import type {
  IntegrationOperations,
  IntegrationRequest,
  IntegrationRow,
  IssuedIntegration
} from '../../operator/admin-api/integrations.js'
import { operateIntegrations } from '../../operator/integrations.js'
import { IntegrationStore } from '../../users/integrations/store.js'
import { CliError, usageError } from '../errors.js'
import { describeFile, readNamedText } from '../named-file.js'
import { orOffline, withLedgersIfAny } from '../operator/node-api.js'
import { collect, type JsonOption, onlyOnce, requireContractDir } from '../options.js'
import { formatTime, printLine, printNote, printValue } from '../terminal/output.js'
import { formatTable } from '../terminal/table.js'
import { addWebhookCommands } from './webhook.js'

interface WebhookOptions extends JsonOption {
  webhook?: string
  topic?: string[]
  method?: string
  header?: string[]
  reply?: boolean
}

const FILE_BYTES_MAX = 16 * 1024

/** As in curl, `@FILE` stands for the lines of a file, and `@-` for those of the standard input. */
async function readLines(word: string): Promise<string[]> {
  if (!word.startsWith('@')) return [word]
  const lines = (await readNamedText(word.slice(1), FILE_BYTES_MAX)).split(/\r?\n/).filter((line) => line.trim() !== '')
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
  const { webhook, topic, method, header, reply } = options
  if ([webhook, ...(header ?? [])].filter((word) => word === '@-').length > 1)
    throw usageError('only one option can read the standard input: put the other into a file')
  const given = Object.entries({
    url: webhook === undefined ? undefined : (await readLines(webhook)).join(' ').trim(),
    topics: topic?.flatMap((each) => each.split(',')),
    method,
    headers: header && (await readHeaders(header)),
    dropHeaders: header?.includes('') || undefined,
    reply
  }).filter(([, value]) => value !== undefined)
  return { name, webhook: given.length === 0 ? undefined : Object.fromEntries(given) }
}

/** Asks the running node, or else changes the store under the directory's lock. */
async function operate<T>(
  dir: string,
  online: () => Promise<T>,
  offline: (operations: IntegrationOperations) => Promise<T> | T
): Promise<T> {
  await requireContractDir(dir)
  const ask = () =>
    online().catch((error: unknown) => {
      if (!(error instanceof AdminError) || error.code !== 'not-found') throw error
      throw new CliError('the node runs an older release, which has no integrations: restart it with this one')
    })
  const use = async (seq: number) => ({
    result: await offline(operateIntegrations(await IntegrationStore.open(dir), () => seq))
  })
  return await orOffline(ask, async () => {
    const done = await withLedgersIfAny(dir, async (ledgers) => use((await ledgers.ledger('latest'))?.seq ?? 0))
    if (done !== null) return done.result
    const lock = await acquireNodeLock(dir, 'command')
    return (await use(0).finally(() => lock.release())).result
  })
}

async function issue(verb: 'add' | 'renew', dir: string, name: string, options: WebhookOptions): Promise<void> {
  const request = await toRequest(name, options)
  const issued = await operate(
    dir,
    () => adminPost(dir, `/v1/integrations/${verb}`, request),
    (operations) => operations[verb](request)
  )
  if (options.json) printValue(issued)
  else printIssued(issued, verb === 'renew')
  if (issued.droppedHeaders) printNote(`warning: the webhook no longer sends ${issued.droppedHeaders.join(', ')}`)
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
  if (isRenewed) printNote(`The old ${secret === undefined ? 'token has' : 'ones have'} stopped working.`)
  else printNote('The contract knows this user by its public key. Call this node with "Authorization: Bearer TOKEN".')
}

function describeWebhook({ webhook }: IntegrationRow): string {
  if (webhook === undefined) return '-'
  const { method, origin, topics, reply, headers } = webhook
  const named = headers.length === 0 ? '' : `; headers: ${headers.join(', ')}`
  return `${method} ${origin} for ${topics.join(',')}${reply ? ', with reply' : ''}${named}`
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
}

async function runRemove(dir: string, name: string, { json }: JsonOption): Promise<void> {
  const removed = await operate(
    dir,
    () => adminPost(dir, '/v1/integrations/remove', { name }),
    (operations) => operations.remove({ name })
  )
  if (json) return printValue(removed)
  printLine(`${removed.name} is removed, with its key ${removed.publicKey}`)
  printNote('Older backups still hold that key, so take its rights away in the contract too.')
}

function addWebhookOptions(command: Command): Command {
  return command
    .option('--webhook <url>', 'send events to this URL; @FILE or @- reads a secret one', onlyOnce('--webhook'))
    .option('--topic <pattern>', 'the topics to send, such as orders/*; repeatable', collect)
    .option('--reply', "make each response a request of the integration's user")
    .option('--method <method>', 'POST (default), PUT, PATCH, DELETE or GET', onlyOnce('--method'))
    .option('--header <header>', 'a further "Name: value"; @FILE or @- reads secret ones; repeatable', collect)
}

export function addIntegrationCommands(program: Command): void {
  const integration = program
    .command('integration')
    .description('Let other systems call this node with a token, and send them events as webhooks.')
    .addHelpText('after', '\nExample:\n  hp-p2p integration add ./node1 erp')
  addWebhookOptions(integration.command('add <dir> <name>'))
    .description('Make a user for whom this node acts, and print its public key and its token.')
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      "\nExample:\n  hp-p2p integration add ./node1 erp\n  hp-p2p integration add ./node1 crm --webhook https://crm.example/in --topic '*'"
    )
    .action((dir: string, name: string, options: WebhookOptions) => issue('add', dir, name, options))
  integration
    .command('ls <dir>')
    .description('List the integrations, without their secrets.')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p integration ls ./node1')
    .action(runList)
  addWebhookOptions(integration.command('renew <dir> <name>'))
    .description("Replace the token and the webhook's secret, and keep the key. Options change the webhook.")
    .option('--no-reply', 'ignore the responses from now on')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p integration renew ./node1 erp')
    .action((dir: string, name: string, options: WebhookOptions) => issue('renew', dir, name, options))
  integration
    .command('remove <dir> <name>')
    .description('Delete an integration with its key. Its token stops working at once.')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p integration remove ./node1 erp')
    .action(runRemove)
  addWebhookCommands(integration)
}
