import { existsSync, readFileSync } from 'node:fs'

const SYSTEM = existsSync('/etc/os-release') ? readFileSync('/etc/os-release', 'utf8') : ''

/** Some programs of the gallery are downloaded by apt, in the versions that only this release of Debian has. */
export const IS_DEBIAN_12 = /^ID=debian$/m.test(SYSTEM) && /^VERSION_ID="12"$/m.test(SYSTEM)
