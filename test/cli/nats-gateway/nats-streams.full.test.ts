/**
 * Tests JetStream streams together with the gateway: what they store of the feed, and which requests they
 * must not answer.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect, type JetStreamManager, type NatsConnection } from 'nats'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { type NatsGateway, openNatsGateway } from '../../../cli/nats-gateway/gateway.ts'
import type { Client } from '../../../client/client.ts'
import { connectOverTransport } from '../../../client/connect.ts'
import { FakeCluster, fakeChain, fakeMap } from '../../support/fake-server.ts'
import { createMemoryNetwork } from '../../support/memory-network.ts'
import { type NatsServer, startNatsServer } from '../../support/nats-server.ts'

interface StartedGateway {
  readonly client: Client
  readonly gateway: NatsGateway
  readonly logLines: readonly string[]
}

const directory = mkdtempSync(join(tmpdir(), 'catenary-streams-'))
const startedGateways: StartedGateway[] = []
let broker: NatsServer
let nats: NatsConnection
let streams: JetStreamManager

beforeAll(async () => {
  broker = await startNatsServer({ args: ['-js', '-sd', directory] })
  nats = await connect({ servers: broker.url })
  streams = await nats.jetstreamManager()
})

afterAll(async () => {
  for (const { client, gateway } of startedGateways) {
    await gateway.close()
    await client.close()
  }
  await nats?.close()
  await broker?.dispose()
  rmSync(directory, { recursive: true, force: true })
})

/** Starts a cluster of one fake server, and its gateway. */
async function startGateway(cluster: string): Promise<StartedGateway> {
  const network = createMemoryNetwork()
  const map = { ...fakeMap([fakeChain({ chain: 'c0', servers: ['n1'] })]), clusterId: `id-${cluster}` }
  await new FakeCluster(map).listen('n1', (events) => network.open('n1', events))
  const options = { servers: ['n1'], transport: 'nats://test', timeoutMs: 2_000 }
  const client = await connectOverTransport(options, (events) => network.open('client-1', events))
  const logLines: string[] = []
  const logger = {
    info: (_: object, text: string) => logLines.push(text),
    warn: (fields: object, text: string) => logLines.push(`${text} ${JSON.stringify(fields)}`),
  }
  const gateway = await openNatsGateway({
    client,
    url: broker.url,
    cluster,
    version: '1.2.3',
    feed: true,
    logger,
  })
  const started = { client, gateway, logLines }
  startedGateways.push(started)
  await expect.poll(() => logLines.join()).toContain('publishing changes from this position')
  return started
}

test('a stream that two clusters share stores the change of each, and answers no requests', async () => {
  await streams.streams.add({ name: 'changes', subjects: ['catenary.*.feed.>'] })
  for (const cluster of ['main', 'other']) {
    const { client, logLines } = await startGateway(cluster)
    // Both writes have the same chain, epoch and seq. A stream drops a message whose id it has already seen,
    // so the id must also name the cluster.
    await client.put('a', cluster)
    expect(logLines.join()).not.toContain('a stream answers requests')
  }
  const messageCount = async () => (await streams.streams.info('changes')).state.messages
  await expect.poll(messageCount).toBe(2)
  const answer = await nats.request('catenary.main.kv.get', '{"key":"a"}')
  expect(answer.json()).toMatchObject({ found: true, value: 'main' })
})

test('the log names a stream that answers in place of the gateway', async () => {
  await streams.streams.add({ name: 'greedy', subjects: ['catenary.third.kv.get', 'catenary.third.kv.put'] })
  const { logLines } = await startGateway('third')
  await expect.poll(() => logLines.join('\n')).toMatch(/answers requests in place of the gateway.*greedy/)
})
