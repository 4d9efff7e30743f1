import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'vitest'
import { BANK, updateUnderLoad } from '../../helpers/update-under-load.ts'

it('an update under load keeps every transfer of ledger.db', { timeout: 900_000 }, () =>
  updateUnderLoad('/v1/request', (release) => ({
    'contract.json': JSON.stringify({
      binary: '/usr/bin/env',
      binargs: ['python3', '-B', 'bin/contract.py'],
      resident: true,
      frames: true,
      onetimeusers: true
    }),
    'bin/contract.py': BANK,
    'bin/hp_contract.py': readFileSync(join(release, 'dist/sdk/hp_contract.py'), 'utf8')
  }))
)
