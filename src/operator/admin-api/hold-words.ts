/** What `restore` and `status` say of the guests and integrations that a restore holds. */
import { listSome } from '../../base/util/format.ts'
import { shellWord } from '../../base/util/shell-word.ts'

export function describeHolds(
  dir: string,
  { guests, integrations }: { guests: string[]; integrations: string[] }
): { subject: string; cause: string; remedy: string }[] {
  const place = shellWord(dir)
  const ofGuests = {
    subject: 'guests',
    cause: `these admitted nodes are held, because they may have been expelled since its backup: ${listSome(guests)}`,
    remedy: `confirm each with \`hp-p2p peers admit ${place} KEY\`, or expel it; \`hp-p2p peers guests\` lists their keys`
  }
  const ofIntegrations = {
    subject: 'integrations',
    cause: `the tokens and webhooks of these integrations are off, because they may have been revoked since the backup: ${integrations.join(', ')}`,
    remedy: `give each a new token with \`hp-p2p integration renew ${place} NAME\`, or remove it. \`hp-p2p integration edit ${place} NAME --confirm\` revives the token of the backup's time, even if it has been replaced since`
  }
  return [...(guests.length > 0 ? [ofGuests] : []), ...(integrations.length > 0 ? [ofIntegrations] : [])]
}
