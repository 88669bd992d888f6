import { testSameTraces } from './same-traces.ts'

// This defines a test that runs 100 seeds here and in another process, and compares their traces.
testSameTraces(100)
