import { testMutants } from './killed.ts'

testMutants(3)
