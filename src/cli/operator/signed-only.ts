import { printNote } from '../terminal/output.ts'

export const ONE_TIME_USERS = 'onetimeusers=true'

/**
 * Warns before a program shuts out the callers who cannot sign. A network keeps `unsignedinputs` for good, whereas
 * `onetimeusers` belongs to each program, so it goes missing when another project is deployed. A program that takes only
 * signed calls is a valid choice, which is why this is no refusal.
 *
 * @param before the settings of the program that is replaced
 */
export function warnIfUnsignedRefused(signedOnly: boolean, settings: string[] = [], before: string[] = []): void {
  if (!signedOnly || settings.includes(ONE_TIME_USERS)) return
  if (!settings.includes('adapter=http') && !before.includes(ONE_TIME_USERS)) return
  printNote(
    'warning: the network takes only signed inputs, so with this program every POST from a browser or curl gets 403 signed_only: ' +
      'to serve them, put "onetimeusers": true into its contract.json'
  )
}
