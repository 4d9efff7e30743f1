import { type Browser, fieldOf, formWith } from '../browser.ts'
import { BASIC, noteOf, PASSWORD, USER, type Visit } from '../visit.ts'

export const dokuwiki: Visit = {
  name: 'dokuwiki',
  runtime: 'PHP',
  tools: ['php', 'apt-get'],
  async begin(browser) {
    await browser.get('/doku.php?id=start&do=login')
    await browser.send('POST', '/doku.php', 302, { form: { id: 'start', do: 'login', u: USER, p: PASSWORD } })
  },
  forbidden: {
    "read a page's file": (browser) => browser.get(`/data/pages/${noteOf(1)}.txt`),
    'read it by another path': (browser) => browser.get(`/lib/..%2fdata/pages/${noteOf(1)}.txt`),
    'sign up': async (browser) => (await browser.get('/doku.php?do=register')).find(/(dw__register)/)
  },
  async write(browser, id) {
    const page = await browser.get(`/doku.php?id=${id}&do=edit`)
    const hidden = { sectok: fieldOf(page, 'sectok'), changecheck: fieldOf(page, 'changecheck') }
    await browser.send('POST', '/doku.php', 302, { form: { ...hidden, id, wikitext: id, 'do[save]': '1' } })
  },
  // The rest of the page names the pages that the visitor has seen.
  list: async (browser) =>
    (await browser.get('/doku.php?id=start&do=index')).find(/id="index__tree"(.*?)<!-- wikipage stop/s),
  file: {
    async upload(browser, bytes) {
      const sectok = fieldOf(await browser.get('/lib/exe/mediamanager.php'), 'sectok')
      const body = formWith('upload', 'file.zip', bytes, { sectok, ns: '' })
      const page = await browser.send('POST', '/lib/exe/mediamanager.php', 200, { body })
      page.find(/(Upload successful)/)
    },
    download: async (browser) => (await browser.get('/lib/exe/fetch.php?media=file.zip')).bytes
  }
}

async function askMediaWiki(browser: Browser, type: string): Promise<string> {
  const answer = await browser.get(`/api.php?action=query&meta=tokens&type=${type}&format=json`)
  return JSON.parse(answer.find(/token":("[^"]+")/))
}

export const mediawiki: Visit = {
  name: 'mediawiki',
  runtime: 'PHP',
  tools: ['php', 'apt-get'],
  async begin(browser) {
    const path = '/index.php?title=Special:UserLogin'
    const wpLoginToken = fieldOf(await browser.get(path), 'wpLoginToken')
    const form = { wpName: 'Ada', wpPassword: PASSWORD, wploginattempt: '1', authAction: 'login', wpLoginToken }
    await browser.send('POST', path, 302, { form })
    browser.session.known.set('token', await askMediaWiki(browser, 'csrf'))
  },
  forbidden: {
    'download the database': (browser) => browser.get('/data/my_wiki.sqlite'),
    'sign up': async (browser) =>
      fieldOf(await browser.get('/index.php?title=Special:CreateAccount'), 'wpCreateaccountToken'),
    async 'edit as a guest'(browser) {
      const form = { action: 'edit', format: 'json', title: 'Guest', text: 'hi', token: '+\\' }
      return (await browser.send('POST', '/api.php', 200, { form })).find(/"result":"(Success)"/)
    }
  },
  async write(browser, title) {
    const token = browser.session.known.get('token') ?? ''
    const form = { action: 'edit', format: 'json', assert: 'user', title, text: title, token }
    const answer = await browser.send('POST', '/api.php', 200, { form })
    answer.find(/"result":"(Success)"/)
  },
  // MediaWiki begins each title with a capital.
  list: async (browser) => (await browser.get('/index.php?title=Special:AllPages')).text.toLowerCase()
}

export const rails: Visit = {
  name: 'rails',
  runtime: 'Ruby',
  tools: ['ruby', 'apt-get'],
  async begin(browser) {
    browser.session.headers.authorization = BASIC
    browser.session.known.set('token', fieldOf(await browser.get('/notes/new'), 'authenticity_token'))
  },
  write: (browser, text) =>
    browser.send('POST', '/notes', 302, {
      form: { 'note[text]': text, authenticity_token: browser.session.known.get('token') ?? '' }
    }),
  list: async (browser) => (await browser.get('/notes')).text
}

export const fossil: Visit = {
  name: 'fossil',
  runtime: 'C',
  tools: ['apt-get'],
  async begin(browser) {
    await browser.send('POST', '/login', 302, { form: { u: USER, p: PASSWORD, in: 'Login' } })
  },
  async write(browser, page) {
    const form = { page, content: page, mimetype: 'text/plain', isnew: '1' }
    await browser.send('POST', '/wikiajax/save', 200, { form })
  },
  list: async (browser) => (await browser.get('/wikiajax/list')).text,
  file: {
    async upload(browser, bytes) {
      await browser.send('POST', '/attachadd', 302, {
        body: formWith('f', 'file.bin', bytes, { page: noteOf(1), ok: 'Add' })
      })
    },
    download: async (browser) => (await browser.get(`/attachdownload?page=${noteOf(1)}&file=file.bin`)).bytes
  }
}

export const wiremock: Visit = {
  name: 'wiremock',
  runtime: 'Java',
  tools: ['java', 'mvn'],
  async begin(browser) {
    browser.session.headers.authorization = BASIC
  },
  write: (browser, note) =>
    browser.send('POST', '/__admin/mappings', 201, {
      json: { persistent: true, request: { url: `/${note}` }, response: { body: note } }
    }),
  list: async (browser) => (await browser.get('/__admin/mappings')).text,
  file: {
    upload: (browser, body) => browser.send('PUT', '/__admin/files/file.bin', 200, { body }),
    download: async (browser) => (await browser.get('/file.bin')).bytes
  }
}
