#!/bin/sh
# Express from npm, with a small application whose sessions are in express-session's default store: the memory.
# Its user is ada, with the password gallery-secret.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

# The date pins the packages that they depend on.
(cd bin && echo "{}" >package.json && npm install --silent --no-audit --no-fund --ignore-scripts --before 2027-01-08 express@5.3.0 express-session@1.19.0)

cat >bin/app.js <<'END'
const { existsSync } = require('node:fs')
const { appendFile, readFile, writeFile } = require('node:fs/promises')
const express = require('express')
const session = require('express-session')

const app = express()
app.use(express.urlencoded(), session({ secret: 'gallery-secret', resave: false, saveUninitialized: false }))
app.post('/login', (request, response) => {
  if (request.body?.name !== 'ada' || request.body.password !== 'gallery-secret') return response.sendStatus(401)
  request.session.user = request.body.name
  response.redirect('/notes')
})
app.use((request, response, next) => (request.session.user ? next() : response.sendStatus(401)))
app.get('/notes', async (_, response) => {
  const lines = existsSync('notes.jsonl') ? (await readFile('notes.jsonl', 'utf8')).trim().split('\n') : []
  response.json(lines.map((line) => JSON.parse(line)))
})
app.post('/notes', async (request, response) => {
  const note = { id: crypto.randomUUID(), time: new Date(), author: request.session.user, text: request.body?.text }
  await appendFile('notes.jsonl', `${JSON.stringify(note)}\n`)
  response.status(201).json(note)
})
app.put('/file', express.raw({ type: '*/*', limit: '5mb' }), async (request, response) => {
  await writeFile('file.bin', request.body)
  response.sendStatus(204)
})
app.get('/file', (_, response) => response.sendFile('file.bin', { root: '.' }))
app.listen(process.argv[2], '127.0.0.1')
END

touch .installed
