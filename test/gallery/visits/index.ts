import type { Visit } from '../visit.ts'
import { gitea, pocketbase, rclone } from './go.ts'
import { express, jsonServer, nodeRed, tiddlywiki, verdaccio } from './node.ts'
import { dokuwiki, fossil, mediawiki, rails, wiremock } from './others.ts'
import { datasette, django, fastapi, otterwiki, radicale } from './python.ts'

export const VISITS: readonly Visit[] = [
  ...[datasette, django, fastapi, otterwiki, radicale],
  ...[express, jsonServer, nodeRed, tiddlywiki, verdaccio],
  ...[gitea, pocketbase, rclone],
  ...[dokuwiki, mediawiki, rails, fossil, wiremock]
]
