import { afterAll } from 'vitest'
import { runLeftCleanups } from './cleanup.ts'

afterAll(runLeftCleanups)
