/** Pipelined writes keep their order while an operator moves slots and heads, and restarts a server. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import type { Client } from '../../client/index.ts'
import { asKey } from '../../protocol/ids.ts'
import { slotOfKey } from '../../protocol/slots.ts'
import { membersOf, STORY_TIMEOUT_MS, until, withCluster } from '../support/cluster.ts'
import { encodeRequest, RedisWire } from '../support/redis-wire.ts'
import { Operator } from '../support/runbook.ts'

/** A hash tag, which puts all keys of the test into one slot. */
const TAG = '{b}'
const WRITES_PER_BURST = 3
const PENDING_WRITES_MAX = 500

/**
 * Sets a key to a number. Resolves with the previous number, or with null if the write may not have happened.
 */
type Swap = (value: number) => Promise<number | null>

/** Writes 1, 2, 3, ... to one key, without waiting for the answers. Each must replace a lower number. */
class Writer {
  /** The number of writes that overwrote the value of a later call. */
  overtaken = 0
  answered = 0
  #stopped = false
  readonly #running: Promise<void>

  constructor(swap: Swap) {
    this.#running = this.#run(swap)
  }

  async #run(swap: Swap): Promise<void> {
    const pending = new Set<Promise<void>>()
    let next = 1
    while (!this.#stopped) {
      for (let i = 0; i < WRITES_PER_BURST && pending.size < PENDING_WRITES_MAX; i++) {
        const value = next++
        const write = swap(value).then((before) => {
          pending.delete(write)
          if (before !== null) this.answered++
          if (before !== null && before > value) this.overtaken++
        })
        pending.add(write)
      }
      await sleep(1)
    }
    await Promise.all(pending)
  }

  /** Waits for more answers than can be pending, so that some belong to writes sent after this call. */
  async progress(): Promise<void> {
    const wanted = this.answered + PENDING_WRITES_MAX
    await until('a writer goes on', () => this.answered > wanted)
  }

  stop(): Promise<void> {
    this.#stopped = true
    return this.#running
  }
}

const nativeSwap =
  (client: Client): Swap =>
  async (value) =>
    Number((await client.getAndSet(`${TAG}native`, String(value)))?.text() ?? 0)

function redisSwap(wire: RedisWire, key: string): Swap {
  // The replies arrive in the order of the requests, so each is read after the one before.
  let last: Promise<string> = Promise.resolve('')
  return async (value) => {
    wire.send(encodeRequest(['SET', key, String(value), 'GET']))
    last = last.then(() => wire.reply())
    const reply = await last
    // `$` begins a string, whose second line is the old value. That line is empty, so 0, for a new key.
    return reply.startsWith('$') ? Number(reply.split('\r\n')[1]) : null
  }
}

test(
  'WriteOrder holds at a native client and at each proxy, through slot moves, move-head and a clean restart',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster({ servers: 3, chains: 2, coordinators: 1, redis: 'proxy' }, async ({ cluster, connect }) => {
      const operator = new Operator(cluster)
      // One writer uses the native client, and one more uses the proxy of each server. Each has its own key.
      const swaps = new Map([['native', nativeSwap(await connect())]])
      const wires: RedisWire[] = []
      for (const { name } of cluster.servers) {
        const wire = await RedisWire.open(cluster.redisPort(name))
        wires.push(wire)
        swaps.set(name, redisSwap(wire, TAG + name))
      }
      const writers = new Map([...swaps].map(([name, swap]) => [name, new Writer(swap)]))

      /** Describes each step during which a writer was overtaken. */
      const violations: string[] = []
      const checkOrderDuring = async (what: string, act: () => Promise<void>) => {
        await act()
        for (const [name, writer] of writers) {
          await writer.progress()
          if (writer.overtaken > 0) violations.push(`${what}: ${writer.overtaken} at ${name}`)
          writer.overtaken = 0
        }
      }

      try {
        await checkOrderDuring('the start', async () => {})
        // The slot of the keys moves to c1, and then to c0, whose head is moved and restarted below.
        for (const chain of ['c1', 'c0'])
          await checkOrderDuring(`a move to ${chain}`, () =>
            operator.type(`catenary slots move ${slotOfKey(asKey(TAG))} --to ${chain}`),
          )

        const [, newHead = ''] = await membersOf(cluster)
        await checkOrderDuring('move-head', () =>
          operator.type(`catenary chain move-head c0 --to ${newHead}`),
        )

        // The new head restarts. That closes its Redis connection, so its writer stops first.
        await writers.get(newHead)?.stop()
        writers.delete(newHead)
        await checkOrderDuring('a restart', async () => {
          expect(await cluster.process(newHead).stop(STORY_TIMEOUT_MS)).toBe(0)
          cluster.process(newHead).start()
          await cluster.untilWhole()
        })
      } finally {
        await Promise.all([...writers.values()].map((writer) => writer.stop()))
        for (const wire of wires) wire.close()
      }
      expect(violations).toEqual([])
    }),
)
