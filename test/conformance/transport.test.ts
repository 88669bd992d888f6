import { createMemoryFabric, createTcpFabric } from '../transport/fabrics.ts'
import { testTransport } from './transport-suite.ts'

testTransport('memory', createMemoryFabric)
testTransport('tcp', createTcpFabric)
