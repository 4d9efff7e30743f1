/** The subcommands of `hp-p2p integration` with which an operator gets a webhook past a fault. They need a running node. */

import type { Command } from 'commander'
import { adminPost, MAX_SEQ } from '../../operator/admin-api/index.ts'
import { type JsonOption, requireContractDir, wholeNumber } from '../options.ts'
import { printLine, printNote, printValue } from '../terminal/output.ts'

type SkipOptions = JsonOption & { reply?: boolean }

async function runSkip(
  dir: string,
  name: string,
  event: string | undefined,
  { json, reply }: SkipOptions
): Promise<void> {
  await requireContractDir(dir)
  const answer = await adminPost(dir, '/v1/webhooks/skip', { name, event, reply })
  if (json) printValue(answer)
  else printLine(`${answer.skipped} is skipped, and the webhook of ${name} continues with the next event`)
  if (answer.sendsReply)
    printNote('The contract first gets a reply, which says that the effect of the call is unknown.')
  if (answer.expectsReply)
    printNote(
      'warning: the contract gets no reply to this event, unless one was already submitted, and may keep waiting for it.'
    )
}

async function runResume(dir: string, name: string, { from, json }: JsonOption & { from?: number }): Promise<void> {
  await requireContractDir(dir)
  const answer = await adminPost(dir, '/v1/webhooks/resume', { name, from })
  if (json) printValue(answer)
  else printLine(`the webhook of ${name} continues with ledger ${answer.from}`)
}

export function addWebhookCommands(integration: Command): void {
  integration
    .command('skip <dir> <name> [event]')
    .description('Skip the event on which a webhook is failing. With its id, no other event can be skipped.')
    .option('--reply', "tell the contract that the call's effect is unknown (default with --max-attempts)")
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p integration skip ./node1 erp evt_812_1798299049507_0')
    .action(runSkip)
  integration
    .command('resume <dir> <name>')
    .description('Retry a webhook now, or resend its events from a given ledger.')
    .option(
      '--from <ledger>',
      'send the events from this ledger on, even if they were sent before',
      wholeNumber(1, MAX_SEQ)
    )
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p integration resume ./node1 erp --from 812')
    .action(runResume)
}
