/** A node serves every address, so a project must keep out whoever lacks its password. */
import { Browser, Session } from './browser.ts'
import { noteOf, type Visit } from './visit.ts'

/** Says what a visitor without the password can do, once the owner has written notes. */
export async function findOpenings(visit: Visit, origin: string): Promise<string[]> {
  const steps: Visit['forbidden'] = {
    'read the notes': async (browser) => {
      if (!/note-\d/.test(await visit.list(browser))) throw new Error('no note is shown')
    },
    'write a note': (browser) => visit.write(browser, noteOf(999)),
    ...visit.forbidden
  }
  const openings: string[] = []
  for (const [what, step] of Object.entries(steps))
    await step(new Browser(origin, new Session())).then(
      () => openings.push(`a stranger can ${what}`),
      () => {}
    )
  return openings
}
