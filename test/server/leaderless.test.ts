import { expect, test } from 'vitest'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ServerRegistration } from '../../protocol/cluster.ts'
import { decodeBatch } from '../../protocol/codec/batch.ts'
import { encodeChainBatch } from '../../protocol/codec/chain-codec.ts'
import type { WriteCommand } from '../../protocol/commands.ts'
import { asIncarnation, asKey, asServerId, NO_SEQ, type ServerId } from '../../protocol/ids.ts'
import type { ReplicaStatus } from '../../protocol/status.ts'
import { BaseHost, encodedMessages, type ProtocolEvent } from '../../replication/base-host.ts'
import { DataServer } from '../../server/data-server.ts'
import type { ReplicationProtocol } from '../../server/hosting/replica-host.ts'
import { fakeChain } from '../support/fake-server.ts'
import { portsWithoutDisk } from '../support/solo-server.ts'

/**
 * A toy protocol for a grow-only set. Any member accepts a put and sends it to the other members, in no
 * defined order.
 */
class GrowingSet extends BaseHost<string> {
  config: ChainConfig | null = null
  readonly held = null
  readonly #keys = new Set<string>()

  get status(): ReplicaStatus {
    const { epoch = 0, members = [] } = this.config ?? {}
    const counts = { keys: this.#keys.size, sessions: 0, waitingReads: 0, counters: { writes: 0 } }
    return { chain: this.chain, role: 'member', epoch, members, serving: true, ...counts }
  }

  restore(): void {}

  protected run(event: ProtocolEvent<string>): void {
    if (event.type === 'config') this.config = event.config
    if (event.type === 'message') this.#keys.add(event.message)
    if (event.type !== 'write' || event.command.type !== 'put') return
    this.#keys.add(event.command.key)
    for (const { server } of this.config?.members ?? [])
      if (server !== this.server.id) this.send(server, event.command.key)
    this.reply(event.request, { type: 'written', version: NO_SEQ, number: null })
  }
}

const KEYS = encodedMessages(
  (key: string) => new TextEncoder().encode(key),
  (bytes) => new TextDecoder().decode(bytes),
)

const protocol: ReplicationProtocol = {
  summary: 'a set that only grows',
  writers: 'any',
  readers: 'any',
  members: 'fixed',
  operations: ['put'],
  tickMs: 1000,
  makeHost: (options) => new GrowingSet(options, KEYS),
}

const config = fakeChain({ chain: 'c0', servers: ['n1', 'n2'] })

function unexpected(error: unknown): never {
  throw error
}

function start(id: ServerId, servers: Map<ServerId, DataServer>): DataServer {
  const options = { id, incarnation: asIncarnation(1), clusterId: 'c', fsync: 'never', protocol } as const
  const server = new DataServer(
    { ...options, onReport: () => {}, onStorageFailed: unexpected },
    portsWithoutDisk(unexpected),
  )
  server.listen(
    {
      toServer: (to, items) => servers.get(to)?.incoming.onBatch(id, decodeBatch(encodeChainBatch(items))),
      toClient: () => true,
      flush: () => {},
      setAddress: () => {},
      close: () => Promise.resolve(),
    },
    null,
  )
  for (const { server: peer } of config.members)
    server.learnServer({ server: peer, host: 'host', zone: String(peer) } as ServerRegistration)
  void server.learnConfig(config)
  servers.set(id, server)
  return server
}

test('a protocol without a leader or a log runs in a server, and gets only what it declares', async () => {
  const servers = new Map<ServerId, DataServer>()
  const [n1, n2] = [start(asServerId('n1'), servers), start(asServerId('n2'), servers)]
  const write = (server: DataServer, command: WriteCommand) =>
    new Promise((done) => server.local.write(config.chain, command, done))
  const put = { type: 'put', value: new Uint8Array(), expiry: { type: 'keep' }, condition: null } as const

  expect(await write(n1, { ...put, key: asKey('a') })).toMatchObject({ type: 'written' })
  expect(await write(n2, { ...put, key: asKey('b') })).toMatchObject({ type: 'written' })
  await expect.poll(() => [n1, n2].map((server) => server.status().replicas[0]?.keys)).toEqual([2, 2])

  const key = asKey('c')
  const refusal = (what: string) => ({ code: 'BAD_ARGUMENT', message: expect.stringContaining(what) })
  expect(await write(n1, { type: 'increment', key, by: 1 })).toMatchObject(refusal('"increment"'))
  expect(await write(n1, { ...put, key, condition: { type: 'absent' } })).toMatchObject(
    refusal('"conditions"'),
  )
  await Promise.all([n1.stop(), n2.stop()])
})
