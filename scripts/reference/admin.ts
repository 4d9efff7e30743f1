import { OPERATIONS } from '../../src/operator/admin-api/requests.ts'
import { READS } from '../../src/operator/admin-api/routes.ts'
import { blocks, table } from './markdown.ts'

/** A route stands in the first section whose pattern fits its path. */
const SECTIONS: [title: string, paths: RegExp][] = [
  ['See how the node is doing', /^\/v1\/(status|id|doctor|console)$/],
  ['Peers', /^\/v1\/(peers|ping)/],
  ['Ledgers, state and backups', /^\/v1\/(ledgers|state|verify|backup|export)/],
  ['Validators, settings and programs', /./]
]

/** These routes do just what a command does, whose options also explain their fields. */
const COMMANDS: Record<string, string> = {
  '/v1/id': 'id',
  '/v1/status': 'status',
  '/v1/doctor': 'doctor',
  '/v1/peers': 'peers',
  '/v1/peers/connect': 'peers connect',
  '/v1/peers/ban': 'peers ban',
  '/v1/peers/unban': 'peers unban',
  '/v1/peers/admit': 'peers admit',
  '/v1/peers/expel': 'peers expel',
  '/v1/guests': 'peers guests',
  '/v1/ping': 'ping',
  '/v1/verify': 'ledger verify',
  '/v1/state/diff': 'state diff',
  '/v1/unl': 'unl ls',
  '/v1/integrations': 'integration ls',
  '/v1/integrations/renew': 'integration renew',
  '/v1/integrations/edit': 'integration edit',
  '/v1/integrations/import': 'integration import',
  '/v1/integrations/remove': 'integration remove',
  '/v1/webhooks/skip': 'integration skip',
  '/v1/webhooks/resume': 'integration resume'
}

function explain(path: string, doc: string): string {
  const command = COMMANDS[path]
  return command === undefined ? doc : `As \`${command}\`.`
}

export function describeAdminRoutes(): string {
  const reads = Object.entries(READS).map(([path, { doc }]) => ({
    path,
    row: [`\`GET ${path}\``, '', explain(path, doc)]
  }))
  const operations = Object.entries(OPERATIONS).map(([path, { doc, schema }]) => {
    const names = Object.entries(schema.entries).map(
      ([name, { type }]) => `\`${name}${type === 'optional' ? '?' : ''}\``
    )
    return { path, row: [`\`POST ${path}\``, names.join(', '), explain(path, doc)] }
  })
  const sections = SECTIONS.map((section) => {
    const own = [...reads, ...operations].filter(
      ({ path }) => SECTIONS.find(([, paths]) => paths.test(path)) === section
    )
    return blocks(
      `## ${section[0]}`,
      table(
        ['Route', 'Body', 'What it returns or does'],
        own.map(({ row }) => row)
      )
    )
  })
  return `# Admin routes

Use these routes to watch or control a running node from your own scripts.
The node serves them on a Unix socket, which only the owner of the node's directory and root can open:

    $ curl --unix-socket mynode/hist/admin.sock http://node/v1/state
    {"root":"fc929ead…","isIntact":true,"files":1,"bytes":17,"copy":null}

A POST needs the header \`Content-Type: application/json\` and a JSON object as its body. Fields with \`?\` are optional.
In Node.js, [\`adminRequest\`](../reference/embedding.md) makes these calls, and has a type for each answer.
Some routes do the same as [a command](../reference/commands.md). The optional \`adminport\` serves none of them.

${blocks(...sections)}

The field \`wish\` names the change that this node approves:

| Change | \`wish\` |
|---|---|
| Add a validator | \`{"kind": "add-validator", "key": PUBLIC_KEY}\` |
| Remove a validator | \`{"kind": "remove-validator", "key": PUBLIC_KEY}\` |
| Change a setting | \`{"kind": "set", "name": NAME, "value": NUMBER}\` |
| Deploy a program | \`{"kind": "program", "hash": HASH}\` |

## Errors

    $ curl --unix-socket mynode/hist/admin.sock http://node/v1/ledgers/9999
    {"error":{"code":"not-found","message":"there is no ledger 9999: ledgers 1 to 21 are kept here"}}

| Status | \`code\` | Meaning |
|---|---|---|
| 400 | \`bad-request\` | A parameter or a field is wrong or missing. |
| 404 | \`not-found\` | The node does not have this route, or the thing that you named. |
| 409 | \`refused\` | The node refuses to do this, and \`message\` says why. |
| 500 | \`failed\` | The node failed. |
| 503 | \`not-ready\` | The node cannot serve users just now. |
`
}
