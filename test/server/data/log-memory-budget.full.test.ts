/** The chains of a server share the memory for committed entries. */
import { expect, test } from 'vitest'
import { asChainId } from '../../../protocol/ids.ts'
import { ChainOutboxHost } from '../../../server/data/chain-host/outbox-host.ts'
import { LogMemoryBudget } from '../../../server/data/hosting/log-memory-budget.ts'
import type { ReplicaHost } from '../../../server/data/hosting/replica-host.ts'
import { QuorumHost } from '../../../workbench/protocols/quorum/quorum-host.ts'
import { SimCluster } from '../../../workbench/sim/cluster.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'

/** The window is the newest part of the logs, which all chains together keep in memory. */
const WINDOW_BYTES = 64_000
/** After this many ticks of steady writes, the window holds no earlier ones. */
const SETTLING_TICKS = 500

class FakeLog {
  loggedBytes = 0
  keptBytes = 0

  retain(bytesMax: number): void {
    this.keptBytes = Math.min(this.keptBytes, bytesMax)
  }
}

function createServer({ chainCount }: { chainCount: number }) {
  const memoryBudget = new LogMemoryBudget(WINDOW_BYTES)
  const logs = Array.from({ length: chainCount }, () => new FakeLog())
  const replicas = new Map(logs.map((log, i) => [asChainId(`c${i}`), log]))
  return {
    /** Lets chain `i` write `bytesPerTick[i]` in every tick. Returns the bytes that each chain then keeps. */
    write(bytesPerTick: readonly number[], { ticks = SETTLING_TICKS } = {}): number[] {
      for (let tick = 0; tick < ticks; tick++) {
        for (const [i, log] of logs.entries()) {
          log.loggedBytes += bytesPerTick[i] ?? 0
          log.keptBytes += bytesPerTick[i] ?? 0
        }
        memoryBudget.advance(replicas)
      }
      return logs.map(({ keptBytes }) => keptBytes)
    },
  }
}

test('busy chains divide the window by what they write', () => {
  const bytesPerTick = [500, 300, 100, 100]
  const totalPerTick = 1000
  const shares = bytesPerTick.map((bytes) => (WINDOW_BYTES * bytes) / totalPerTick)
  expect(createServer({ chainCount: 4 }).write(bytesPerTick)).toEqual(shares)
})

test('a busy chain gets the whole window, and quiet chains keep their reserve', () => {
  const server = createServer({ chainCount: 4 })
  server.write([100, 100, 100, 100])
  // Now only the first chain writes. The reserve is a quarter of the window, divided among the four chains.
  const reserve = WINDOW_BYTES / 4 / 4
  expect(server.write([1000, 0, 0, 0])).toEqual([WINDOW_BYTES, reserve, reserve, reserve])
})

test('nothing of the last tick is dropped, however large it is', () => {
  const bytes = [WINDOW_BYTES, WINDOW_BYTES]
  expect(createServer({ chainCount: 2 }).write(bytes, { ticks: 3 })).toEqual(bytes)
})

/** Returns the bytes of committed entries that a replica keeps in memory. */
function keptBytesOf(host: ReplicaHost): number {
  if (host instanceof ChainOutboxHost) return host.replica.log.retainedBytes - host.replica.log.dirtyBytes
  const log = host instanceof QuorumHost ? host.raft?.log : undefined
  return log?.bytesBetween(log.base.lastIndex, log.snapshot.lastIndex) ?? 0
}

test.each(['craq', 'raft'] as const)(
  '%s: the four chains of a simulated server together keep less than twice `retainedBytesMax`',
  async (replication) => {
    const retainedBytesMax = 2000
    const shape = { replication, retainedBytesMax, chains: 4, servers: 3, thinkMs: [20, 60] } as const
    const cluster = new SimCluster({ rng: new Rng(1), shape, slotsStay: true })
    expect(await cluster.begin()).toBe(true)
    await cluster.runForSeconds(6)
    const hosts = cluster.chains.flatMap((chain) => cluster.servers[0]?.hosted(chain) ?? [])
    expect(hosts).toHaveLength(shape.chains)
    // Each chain has written over half of the limit. If they dropped nothing, they would keep over twice it.
    expect(Math.min(...hosts.map(({ loggedBytes = 0 }) => loggedBytes))).toBeGreaterThan(retainedBytesMax / 2)
    expect(hosts.reduce((sum, host) => sum + keptBytesOf(host), 0)).toBeLessThan(2 * retainedBytesMax)
    expect(cluster.failure).toBeNull()
  },
)
