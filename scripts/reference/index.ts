import { describeAdminRoutes } from './admin.js'
import { describeClient, describePythonClient } from './clients.js'
import { describeCommands } from './commands.js'
import { describeConfiguration } from './configuration.js'
import { describeContractJson } from './contract-json.js'
import { describeContractLibraries } from './contracts/pages.js'
import { describeHttpRoutes } from './http.js'
import { describeUserLimits } from './user-limits.js'

const MARK = '<!-- `npm run generate:docs` makes this page from the source. -->\n'

/** The pages of docs/reference that are made from the source, by name. They need a build. */
export function makeReferences(): Record<string, string> {
  return {
    commands: MARK + describeCommands(),
    configuration: MARK + describeConfiguration(),
    'contract-json': MARK + describeContractJson(),
    'user-limits': MARK + describeUserLimits(),
    'http-routes': MARK + describeHttpRoutes(),
    'admin-routes': MARK + describeAdminRoutes(),
    'client-library': MARK + describeClient(),
    'python-client': MARK + describePythonClient(),
    ...Object.fromEntries(Object.entries(describeContractLibraries()).map(([name, text]) => [name, MARK + text]))
  }
}
