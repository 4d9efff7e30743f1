import { describeAdminRoutes } from './admin.js'
import { describeCommands } from './commands.js'
import { describeExports } from './exports.js'

const MARK = '<!-- `npm run generate:docs` makes this page from the source. -->\n'

const CLIENT = `# The client library

These are the exports of \`hp-p2p/client\` in browsers and Node.js. \`loadOrCreateKeyFile\`, \`nodeKeyTools\` and \`wsOpener\` exist only in Node.js. [Clients](../clients.md) is the manual.
`
const CONTRACT = `# The contract library

These are the exports of \`hp-p2p/contract\`. The libraries for [Python](../../src/sdk/hp_contract.py) and [Go](../../src/sdk/hp.go) have the same calls
in their language's style, which \`pydoc\` and \`go doc\` show in a project. [Write a contract](../contracts.md) is the manual.
`

/** The pages of docs/reference that are made from the source, by name. They need a build. */
export function makeReferences(): Record<string, string> {
  return {
    commands: MARK + describeCommands(),
    'admin-routes': MARK + describeAdminRoutes(),
    'client-library': `${MARK}${CLIENT}\n${describeExports('client/index.d.ts', 'client/node.d.ts')}`,
    'contract-library': `${MARK}${CONTRACT}\n${describeExports('sdk/contract.d.ts')}`
  }
}
