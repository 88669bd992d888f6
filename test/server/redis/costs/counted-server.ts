/**
 * A server whose store counts the items and bytes that it reads and writes. Its clocks stand still and its
 * random numbers are seeded, so a request has the same cost on every machine.
 */
import { setImmediate as nextIteration } from 'node:timers/promises'
import type { ItemReadMode, ScanOptions } from '../../../../chain/store/clean-store.ts'
import type { VersionedValue } from '../../../../protocol/commands.ts'
import type { Entry } from '../../../../protocol/entry.ts'
import { asChainId, asMillis, type Key } from '../../../../protocol/ids.ts'
import { SuspendDetector } from '../../../../protocol/suspend-detector.ts'
import type { Timers } from '../../../../protocol/timers.ts'
import { openRedisListener } from '../../../../server/redis/listener/node-listener.ts'
import { mixBits } from '../../../../server/redis/programs/mix-bits.ts'
import { ServerRedisStore } from '../../../../server/redis/routing/server-store.ts'
import { encodeRequest, RedisWire } from '../../../support/redis-wire.ts'
import { startSoloServer, VolatileStore } from '../../../support/solo-server.ts'

export interface Cost {
  readonly items: number
  readonly bytes: number
}

export interface Outcome extends Cost {
  /** The first error among the replies, or null. */
  readonly error: string | null
}

export interface CountedServer {
  /** Sends a request whose changes stay. @throws it was answered with an error. */
  load(words: readonly string[]): Promise<void>
  /**
   * Sends requests, counts their cost, and undoes their changes. The word `$` stands for
   * the first string of the previous reply.
   *
   * @param options.withBackground - whether the head then does its background work, which counts too.
   */
  measure(requests: readonly (readonly string[])[], options: { withBackground: boolean }): Promise<Outcome>
  close(): Promise<void>
}

class CountingStore extends VolatileStore {
  cost = { items: 0, bytes: 0 }
  /** The earlier value of each changed key. Null while changes are kept. */
  #before: Map<Key, VersionedValue | null> | null = null

  #count(key: Key, value: Uint8Array | null | undefined): void {
    this.cost.items++
    this.cost.bytes += key.length + (value?.length ?? 0)
  }

  override get(key: Key, mode?: ItemReadMode) {
    const found = super.get(key, mode)
    this.#count(key, found?.value)
    return found
  }

  override scan(options: ScanOptions) {
    const found = super.scan(options)
    this.#count(options.prefix, null)
    for (const { key, value } of found) this.#count(key, value)
    return found
  }

  override apply(entry: Entry): void {
    for (const { key, value } of entry.writes) {
      this.#count(key, value)
      if (this.#before?.has(key) === false) this.#before.set(key, super.get(key))
    }
    super.apply(entry)
  }

  begin(): void {
    this.cost = { items: 0, bytes: 0 }
    this.#before = new Map()
  }

  /** Gives each key that has changed since `begin` its old value and version. */
  undo(): void {
    const before = [...(this.#before ?? [])]
    const writes = before.map(([key]) => ({ key, value: null, expiresAtWallMs: asMillis(0) }))
    super.apply({ ...this.meta.applied, writes, origin: null, sessions: null })
    for (const [key, item] of before) if (item !== null) this.putSnapshotItem({ key, ...item })
    this.#before = null
  }
}

const NOW_MS = 1_700_000_000_000
/** An entry commits within this many iterations of the event loop. */
const COMMIT_ITERATIONS = 6

const errorIn = (reply: string): string | null => /(?:^|\r\n)-([A-Z]{3,} .*)/.exec(reply)?.[1] ?? null

function firstStringIn(reply: string): string {
  const header = /\$(\d+)\r\n/.exec(reply)
  if (header === null) return ''
  const start = header.index + header[0].length
  return reply.slice(start, start + Number(header[1]))
}

export async function startCountedServer(): Promise<CountedServer> {
  const store = new CountingStore()
  const periodic = new Set<{ readonly run: () => void }>()
  const timers: Timers = {
    nowMs: () => 0,
    after: () => ({ cancel: () => {} }),
    every: (_, run) => {
      const timer = { run }
      periodic.add(timer)
      return { cancel: () => void periodic.delete(timer) }
    },
  }
  let draws = 0
  const solo = await startSoloServer({
    proxies: true,
    rng: { next: () => mixBits(++draws) / 2 ** 32 },
    environment: {
      openStore: () => store,
      clock: new SuspendDetector({ monotonicMs: () => 0, wallMs: () => NOW_MS }),
      timers,
    },
  })
  // A proxy refuses CLUSTER, so that command goes to a second listener.
  const ofCluster = await openRedisListener({
    programs: solo.listener.programServices,
    store: new ServerRedisStore(solo.server),
    host: '127.0.0.1',
    port: 0,
    proxies: false,
    version: 'test',
    onProtocolError: () => {},
    onBug: (error) => {
      throw error
    },
  })
  const [wire, clusterWire] = [await RedisWire.open(solo.listener.port), await RedisWire.open(ofCluster.port)]

  /** Sends the requests as one pipeline, which waits only where a request needs the reply before it. */
  async function askAll(requests: readonly (readonly string[])[]): Promise<string[]> {
    const to = requests[0]?.[0] === 'CLUSTER' ? clusterWire : wire
    const waitsAt = requests.findIndex((words) => words.includes('$'))
    const pipeline = waitsAt < 0 ? requests : requests.slice(0, waitsAt)
    to.send(Buffer.concat(pipeline.map(encodeRequest)))
    const replies: string[] = []
    while (replies.length < pipeline.length) replies.push(await to.reply())
    if (waitsAt < 0) return replies
    const string = firstStringIn(replies.at(-1) ?? '')
    const rest = requests.slice(waitsAt).map((words) => words.map((word) => (word === '$' ? string : word)))
    return [...replies, ...(await askAll(rest))]
  }

  /**
   * Returns the newest committed seq. Asking the server for it also applies the entries that it has delayed.
   */
  const applied = (): number => solo.listener.store.committed(asChainId('c0'))

  /** Ticks until the head writes nothing more. */
  async function finishBackground(): Promise<void> {
    for (let seq = -1; seq !== applied();) {
      seq = applied()
      for (const { run } of [...periodic]) run()
      for (let i = 0; i < COMMIT_ITERATIONS; i++) await nextIteration()
    }
  }

  return {
    async load(words) {
      const error = errorIn((await askAll([words])).join(''))
      if (error !== null) throw new Error(`${words[0]} ${words[1]}: ${error}`)
    },
    async measure(requests, { withBackground }) {
      const seq = applied()
      store.begin()
      const error = errorIn((await askAll(requests)).join(''))
      if (applied() !== seq && withBackground) await finishBackground()
      const { items, bytes } = store.cost
      store.undo()
      if (solo.bugs.length > 0) throw solo.bugs[0]
      return { items, bytes, error }
    },
    async close() {
      wire.close()
      clusterWire.close()
      await ofCluster.close()
      await solo.close()
    },
  }
}
