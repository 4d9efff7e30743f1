import { describeAdminRoutes } from './admin.ts'
import { describeClient, describePythonClient } from './clients.ts'
import { describeCloseCodes } from './close-codes.ts'
import { describeCommands } from './commands.ts'
import { describeConfiguration } from './configuration.ts'
import { describeContractJson } from './contract-json.ts'
import { describeContractLibraries } from './contracts/pages.ts'
import { describeHttpRoutes } from './http.ts'

const MARK = '<!-- `npm run generate:docs` makes this page from the source. -->\n'

/** The pages that are made from the source, by path. They need a build. */
export function makeReferences(): Record<string, string> {
  const pages = Object.entries(makeManualPages()).map(([name, text]) => [`docs/reference/${name}.md`, text])
  return { ...Object.fromEntries(pages), 'protocols/close-codes.md': MARK + describeCloseCodes() }
}

function makeManualPages(): Record<string, string> {
  return {
    commands: MARK + describeCommands(),
    configuration: MARK + describeConfiguration(),
    'contract-json': MARK + describeContractJson(),
    'http-routes': MARK + describeHttpRoutes(),
    'admin-routes': MARK + describeAdminRoutes(),
    'client-library': MARK + describeClient(),
    'python-client': MARK + describePythonClient(),
    ...Object.fromEntries(Object.entries(describeContractLibraries()).map(([name, text]) => [name, MARK + text]))
  }
}
