import { afterAll } from 'vitest'
import { runLeftCleanups } from './cleanup.js'

afterAll(runLeftCleanups)
