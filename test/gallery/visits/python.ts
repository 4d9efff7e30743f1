import { type Browser, fieldOf, formWith } from '../browser.ts'
import { BASIC, PASSWORD, USER, type Visit } from '../visit.ts'

export const datasette: Visit = {
  name: 'datasette',
  runtime: 'Python',
  tools: ['python3'],
  // It draws a key at its start, and signs the tokens of its forms with it.
  loggedOutStatus: 403,
  async begin(browser) {
    browser.session.headers.authorization = BASIC
  },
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

export const fastapi: Visit = {
  name: 'fastapi',
  runtime: 'Python',
  tools: ['python3'],
  async begin(browser) {
    await browser.send('POST', '/login', 200, { form: { name: USER, password: PASSWORD } })
  },
  write: (browser, text) => browser.send('POST', '/notes', 201, { json: { text } }),
  list: async (browser) => (await browser.get('/notes')).text,
  file: {
    upload: (browser, bytes) => browser.send('POST', '/file', 204, { body: formWith('file', 'file.bin', bytes) }),
    download: async (browser) => (await browser.get('/file')).bytes
  }
}

const tokenOf = (browser: Browser) => ({ csrf_token: browser.session.known.get('token') ?? '' })

export const otterwiki: Visit = {
  name: 'otterwiki',
  runtime: 'Python',
  tools: ['python3', 'git'],
  async begin(browser) {
    browser.session.known.set('token', fieldOf(await browser.get('/-/login'), 'csrf_token'))
    const form = { ...tokenOf(browser), email: `${USER}@example.org`, password: PASSWORD }
    await browser.send('POST', '/-/login', 302, { form })
  },
  forbidden: { 'sign up': (browser) => browser.get('/-/register') },
  write: (browser, note) =>
    browser.send('POST', `/${note}/save`, 302, { form: { ...tokenOf(browser), content: note, commit: 'add' } }),
  // The page also shows a message about each save, which comes from a cookie and proves nothing.
  list: async (browser) =>
    (await browser.get('/-/index')).text
      .match(/href="[^"]*"/g)
      ?.join()
      .toLowerCase() ?? '',
  file: {
    upload: (browser, bytes) =>
      browser.send('POST', '/Home/attachments', 302, { body: formWith('file', 'file.bin', bytes, tokenOf(browser)) }),
    download: async (browser) => (await browser.get('/Home/a/file.bin')).bytes
  }
}
