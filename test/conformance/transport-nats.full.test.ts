import { afterAll, beforeAll } from 'vitest'
import { type NatsServer, startNatsServer } from '../support/nats-server.ts'
import { createNatsFabric } from '../transport/fabrics.ts'
import { testTransport } from './transport-suite.ts'

let broker: NatsServer
beforeAll(async () => {
  broker = await startNatsServer()
})
afterAll(() => broker?.dispose())

testTransport('nats', () => createNatsFabric(broker))
