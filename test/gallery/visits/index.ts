import type { Visit } from '../visit.js'
import { gitea, pocketbase, rclone } from './go.js'
import { jsonServer, tiddlywiki, verdaccio } from './node.js'
import { dokuwiki, fossil, wiremock } from './others.js'
import { datasette, django, radicale } from './python.js'

export const VISITS: readonly Visit[] = [
  ...[datasette, django, radicale],
  ...[jsonServer, tiddlywiki, verdaccio],
  ...[pocketbase, rclone, gitea],
  ...[dokuwiki, fossil, wiremock]
]
