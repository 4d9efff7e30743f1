import type { Visit } from '../visit.js'
import { gitea, pocketbase, rclone } from './go.js'
import { express, jsonServer, nodeRed, tiddlywiki, verdaccio } from './node.js'
import { dokuwiki, fossil, mediawiki, rails, wiremock } from './others.js'
import { datasette, django, fastapi, otterwiki, radicale } from './python.js'

export const VISITS: readonly Visit[] = [
  ...[datasette, django, fastapi, otterwiki, radicale],
  ...[express, jsonServer, nodeRed, tiddlywiki, verdaccio],
  ...[gitea, pocketbase, rclone],
  ...[dokuwiki, mediawiki, rails, fossil, wiremock]
]
