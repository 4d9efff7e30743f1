import { startApp } from './app.tsx'
import { Notices } from './notices.tsx'

startApp({ Notices })
