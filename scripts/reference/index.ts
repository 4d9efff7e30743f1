import { describeAdminRoutes } from './admin.js'
import { describeClient, describePythonClient } from './clients.js'
import { describeCommands } from './commands.js'
import { describeExports } from './exports.js'

const MARK = '<!-- `npm run generate:docs` makes this page from the source. -->\n'

const CONTRACT = `# The contract library

These are the exports of \`hp-p2p/contract\`. The libraries for [Python](../../src/sdk/hp_contract.py) and [Go](../../src/sdk/hp.go) have the same calls
in their language's style, which \`pydoc\` and \`go doc\` show in a project. [Write a contract](../contracts.md) is the manual.
`

const CONTRACT_GROUPS = {
  'Serve requests': ['serve', 'Handler', 'Request', 'Ledger', 'Refusal', 'ServeOptions'],
  'Store data': ['State', 'RangeOptions', 'Range', 'Database', 'Statement'],
  Other: ['PartyLine', 'limits']
}

/** The pages of docs/reference that are made from the source, by name. They need a build. */
export function makeReferences(): Record<string, string> {
  return {
    commands: MARK + describeCommands(),
    'admin-routes': MARK + describeAdminRoutes(),
    'client-library': MARK + describeClient(),
    'python-client': MARK + describePythonClient(),
    'contract-library': `${MARK}${CONTRACT}\n${describeExports(['sdk/contract.d.ts'], CONTRACT_GROUPS)}`
  }
}
