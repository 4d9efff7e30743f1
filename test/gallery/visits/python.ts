import type { Browser } from '../browser.js'
import { BASIC, PASSWORD, USER, type Visit } from '../visit.js'

export const datasette: Visit = {
  name: 'datasette',
  runtime: 'Python',
  tools: ['python3'],
  async write(browser, text) {
    const csrftoken = (await browser.get('/data/add')).find(/name="csrftoken" value="([^"]+)"/)
    await browser.send('POST', '/data/add', 302, { form: { text, csrftoken } })
  },
  list: async (browser) => (await browser.get('/data/note.json?_shape=array&_size=max')).text
}

async function submitToDjango(browser: Browser, path: string, fields: Record<string, string>): Promise<void> {
  const csrfmiddlewaretoken = (await browser.get(path)).find(/name="csrfmiddlewaretoken" value="([^"]+)"/)
  await browser.send('POST', path, 302, { form: { ...fields, csrfmiddlewaretoken } })
}

export const django: Visit = {
  name: 'django',
  runtime: 'Python',
  tools: ['python3'],
  begin: (browser) => submitToDjango(browser, '/admin/login/', { username: USER, password: PASSWORD, next: '/admin/' }),
  write: (browser, name) => submitToDjango(browser, '/admin/auth/group/add/', { name }),
  async list(browser) {
    // The page also shows a message about the last group, which comes from a cookie and proves nothing.
    return (await browser.get('/admin/auth/group/?all=')).find(/id="result_list"(.*?)<\/table>/s)
  }
}

function putEvent(browser: Browser, path: string, lines: string[]) {
  const event = ['BEGIN:VEVENT', 'DTSTART:20270101T100000Z', ...lines, 'END:VEVENT']
  const body = ['BEGIN:VCALENDAR', 'VERSION:2.0', 'PRODID:gallery', ...event, 'END:VCALENDAR', ''].join('\r\n')
  return browser.send('PUT', path, 201, { body, headers: { 'content-type': 'text/calendar' } })
}

export const radicale: Visit = {
  name: 'radicale',
  runtime: 'Python',
  tools: ['python3'],
  async begin(browser) {
    browser.session.headers.authorization = BASIC
    await browser.send('MKCALENDAR', '/ada/plans/', 201)
  },
  write: (browser, note) => putEvent(browser, `/ada/plans/${note}.ics`, [`UID:${note}`, `SUMMARY:${note}`]),
  list: async (browser) => (await browser.send('PROPFIND', '/ada/plans/', 207, { headers: { depth: '1' } })).text,
  file: {
    upload: (browser, bytes) =>
      putEvent(browser, '/ada/plans/file.ics', ['UID:file', `DESCRIPTION:${bytes.toString('base64')}`]),
    async download(browser) {
      const folded = (await browser.get('/ada/plans/file.ics')).find(/DESCRIPTION:(.*?)\r\n(?! )/s)
      return Buffer.from(folded, 'base64')
    }
  }
}
