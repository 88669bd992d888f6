/**
 * Each server keeps the records of two chains in one log. The busy chain writes, and the quiet one does not.
 * The old records of the quiet chain must not prevent the trimming of that log.
 */
import { expect, test } from 'vitest'
import { CLIENT_TICK_MS } from '../../../client/core/limits.ts'
import { asChainId, asKey, type ChainId, NEVER_EXPIRES } from '../../../protocol/ids.ts'
import type { ReplicationProtocolName } from '../../../protocol/replication.ts'
import { slotOfKey } from '../../../protocol/slots.ts'
import { SimClient } from '../../../workbench/sim/client/sim-client.ts'
import { SimCluster } from '../../../workbench/sim/cluster.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import type { SimDataServer } from '../../../workbench/sim/server/sim-data-server.ts'

const [QUIET, BUSY] = [asChainId('c0'), asChainId('c1')]
const KEYS = Array.from({ length: 20 }, (_, i) => asKey(`key ${i}`))

/** Starts two chains and one writer, and writes to both chains. The quiet chain gets one key. */
async function startCluster(replication: ReplicationProtocolName) {
  // A log is trimmed by whole segments. These are so small that a few values fill one.
  const shape = { replication, chains: 2, clients: 0, codec: true, segmentBytes: 2000 }
  const cluster = new SimCluster({ rng: new Rng(1), shape })
  expect(await cluster.begin()).toBe(true)
  const client = new SimClient({
    network: cluster.network,
    process: cluster.addProcess('writer'),
    servers: cluster.servers.map(({ name }) => name),
    exactlyOnce: false,
    caches: false,
    lostRecalls: 0,
    codec: true,
    tickMs: CLIENT_TICK_MS,
  })
  client.boot()
  /** Writes a value to a chain, and lets half a second pass. The write may time out. */
  const put = async (chain: ChainId) => {
    // Before its first request, the client does not know which chain has which key. Any key will do then.
    const key = KEYS.find((one) => client.chainOf(one) === chain) ?? asKey('first')
    const expiry = { type: 'set', atWallMs: NEVER_EXPIRES } as const
    const command = { type: 'put', key, value: new Uint8Array(300), expiry, condition: null } as const
    const destination = { type: 'slot', slot: slotOfKey(key) } as const
    const waiter = { done: () => {}, failed: () => {} }
    client.process.run(() =>
      client.submit({ type: 'write', command, destination, timeoutMs: 400, bytes: 300 }, waiter),
    )
    await cluster.runForSeconds(0.5)
  }
  for (const chain of [BUSY, QUIET, BUSY, QUIET]) await put(chain)

  /** Expects that all records which a server has now are trimmed while the busy chain writes. */
  const expectTrimmed = async (server: SimDataServer) => {
    const newestPosition = server.logRecords.at(-1)?.walPosition ?? Number.NaN
    for (let i = 0; i < 50; i++) await put(BUSY)
    expect(cluster.failure).toBeNull()
    expect(server.logRecords[0]?.walPosition).toBeGreaterThan(newestPosition)
  }
  /** Crashes a server, so that it loses all unsynced writes, and starts it again. */
  const cutPower = async (server: SimDataServer) => {
    server.disk.keeps = 'none'
    server.crash()
    cluster.start(server.name)
    await cluster.runForSeconds(0.001)
  }
  const quietReplicaAt = (server: SimDataServer) =>
    server.hosted(QUIET) ?? expect.fail(`${server.name} has no replica of the quiet chain`)
  /** Makes a replica of the quiet chain ignore all messages, until its server restarts. */
  const mute = (server: SimDataServer) => Object.assign(quietReplicaAt(server), { receive: () => {} })
  const unmute = (server: SimDataServer) => Reflect.deleteProperty(quietReplicaAt(server), 'receive')
  return { cluster, put, expectTrimmed, cutPower, mute, unmute }
}

// With the other protocols, a replica that serves again writes to its store, and that flush trims the log.
test.each(['raft', 'abd'] as const)(
  'a chain that stays quiet after a restart does not prevent the trimming of the log: %s',
  async (replication) => {
    const { cluster, expectTrimmed, cutPower } = await startCluster(replication)
    await cluster.runForSeconds(6)
    for (const server of cluster.servers) await cutPower(server)
    expect(await cluster.until(() => cluster.isWhole)).toBe(true)
    await expectTrimmed(cluster.server('n1'))
    // The key of the quiet chain survives a power cut, although its records have been trimmed.
    await cutPower(cluster.server('n1'))
    await cluster.runForSeconds(5)
    expect(cluster.server('n1').hosted(QUIET)?.keyCount).toBe(1)
  },
)

test.each(['craq', 'primary-backup', 'raft'] as const)(
  'a stuck chain lets the log be trimmed, and still keeps its uncommitted entries: %s',
  async (replication) => {
    const { cluster, put, expectTrimmed, cutPower, mute } = await startCluster(replication)
    const [head = expect.fail('there is no head'), ...others] = cluster.members(QUIET)
    cluster.process('coordinator-1')?.crash() // so that nobody repairs the chain
    others.forEach(mute)
    await put(QUIET)
    // `held` has the seq of the replica's last entry, and its commit point.
    const held = head.hosted(QUIET)?.held
    expect(held?.last).toBeGreaterThan(held?.commit ?? Number.NaN)
    await expectTrimmed(head)
    // The uncommitted entry survives a power cut, although its original record has been trimmed.
    cluster.start('coordinator-1')
    await cluster.runForSeconds(0.001)
    await cutPower(head)
    // Wait until the replica has read its entries back.
    expect(await cluster.until(() => head.hosted(QUIET)?.status.last !== 0)).toBe(true)
    expect(head.hosted(QUIET)?.held).toMatchObject({ last: held?.last, commit: held?.commit })
  },
)

test('a former member with uncommitted entries does not prevent the trimming of the log', async () => {
  const { cluster, put, expectTrimmed, cutPower, mute, unmute } = await startCluster('craq')
  const [head = expect.fail('there is no head'), ...others] = cluster.members(QUIET)
  others.forEach(mute)
  await put(QUIET) // only the head gets this entry
  await cutPower(head)
  mute(head) // it leaves the chain, and cannot join again
  others.forEach(unmute)
  await cluster.runForSeconds(10)
  await expectTrimmed(head)
  const { serving, last = 0, commit = 0 } = head.hosted(QUIET)?.status ?? {}
  expect(serving).toBe(false)
  expect(last).toBeGreaterThan(commit)
})
