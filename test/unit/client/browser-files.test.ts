import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'

// A page's bundler copies these characters. A NUL would hide the page's script from the review of a deploy.
it.for(['hp-client.js', 'hp-seal.js'])('the code of %s has only printable ASCII', async (file) => {
  const text = await readFile(join(PACKAGE_DIR, 'dist/program', file), 'utf8')
  const code = text.slice(text.indexOf('*/\n'))
  expect(code).toContain('export{')
  expect(code.match(/[^\n -~]/g)).toBeNull()
})
