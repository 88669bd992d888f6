import { testSameTraces } from './same-traces.ts'

testSameTraces(100)
