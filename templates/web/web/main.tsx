import { startApp } from './app.js'
import { Notices } from './notices.js'

startApp({ Notices })
