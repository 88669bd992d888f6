import { everyOtherIsKilled } from './killed.ts'

everyOtherIsKilled(1)
