import { testMutants } from './killed.ts'

testMutants(4)
