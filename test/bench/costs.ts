/**
 * Counts what the hot paths cost. Unlike a time, a count is the same on every machine, busy or not. Three
 * real data servers, a real client and a real Redis listener run in this process. Their sockets, disks,
 * clocks and event loops are fakes that count their calls. Turn off the optimizing compilers, and make the
 * young generation so large that it is never collected:
 *
 *     node --expose-gc --no-opt --no-sparkplug --min-semi-space-size=256 --max-semi-space-size=256 \
 *       dist/test/bench/costs.js
 */
import { Client } from '../../client/client.ts'
import { DEFAULT_CLIENT_LIMITS } from '../../client/core/limits.ts'
import { createClientState } from '../../client/core/state.ts'
import { ClientEngine } from '../../client/engine.ts'
import { SuspendDetector } from '../../protocol/suspend-detector.ts'
import type { EventLoop } from '../../protocol/timers.ts'
import type { Transport } from '../../protocol/transport.ts'
import type { DataServer } from '../../server/data/data-server.ts'
import type { DataServerEnvironment } from '../../server/data/environment.ts'
import { RedisListenerCore } from '../../server/redis/listener/listener.ts'
import { nodeRedisListenerEnvironment } from '../../server/redis/listener/node-environment.ts'
import { SharedProgramServices } from '../../server/redis/programs/program-services.ts'
import { ServerRedisStore } from '../../server/redis/routing/server-store.ts'
import { createMemoryNetwork, type MemoryNetwork } from '../support/memory-network.ts'
import { startMemoryServers } from '../support/memory-servers.ts'
import { encodeRequest } from '../support/redis-wire.ts'
import { environmentWithoutDisk } from '../support/solo-server.ts'

const KEYS = Array.from({ length: 1024 }, (_, i) => `user/${i}`)
const VALUE = new Uint8Array(100).fill(7)
const WARM_UP_ROUNDS = 32

/** The costs of one round of a load, at all processes together. */
export interface Costs {
  /** The bytes that are allocated on the heap. */
  bytes: number
  /** System calls. A write to a socket also costs its receiver a read, and one to the log may need a sync. */
  socketWrites: number
  logWrites: number
  clockReads: number
  /** The iterations of an event loop. Each wakes a process that was idle. */
  wakeUps: number
}

const costs: Costs = { bytes: 0, socketWrites: 0, logWrites: 0, clockReads: 0, wakeUps: 0 }

function readClock(): number {
  costs.clockReads++
  return 1000.5
}

const NO_TIMER = { cancel: () => {} }

/** The event loop of one process. No time passes in it, so no timer fires. */
class CountingLoop implements EventLoop {
  readonly timers = { nowMs: readClock, after: () => NO_TIMER, every: () => NO_TIMER }
  readonly wallMs = readClock
  /** The events of sockets and of the disk, which the next iteration handles first. */
  readonly input: (() => void)[] = []
  readonly #immediates: (() => void)[] = []

  readonly nextIteration = (run: () => void): void => void this.#immediates.push(run)

  /** Runs one iteration. @returns false if there was nothing to do. */
  async iterate(): Promise<boolean> {
    if (this.input.length + this.#immediates.length === 0) return false
    costs.wakeUps++
    for (const run of this.input.splice(0)) run()
    await null // promises that were resolved run before the iteration ends
    for (const run of this.#immediates.splice(0)) run()
    return true
  }
}

const loops = new Map(['client', 'n1', 'n2', 'n3'].map((name) => [name, new CountingLoop()]))
const loopOf = (name: string) => loops.get(name) as CountingLoop
const links = createMemoryNetwork({ delivery: 'manual' })

/** Opens transports that count one write for each peer and flush, as those over TCP make. */
const open: MemoryNetwork['open'] = (self, events): Transport => {
  const transport = links.open(self, {
    ...events,
    onPayload: (...payload) => void loopOf(self).input.push(() => events.onPayload(...payload)),
  })
  const peers = new Set<string>()
  return {
    ...transport,
    send: (to, payload) => peers.add(to).size > 0 && transport.send(to, payload),
    flush: () => {
      costs.socketWrites += peers.size
      peers.clear()
    },
  }
}

function countingEnvironment(id: string, onBug: (error: unknown) => void): DataServerEnvironment {
  const loop = loopOf(id)
  const sync = (onDurable: () => void) => {
    costs.logWrites++
    loop.input.push(onDurable)
  }
  return {
    ...environmentWithoutDisk(onBug, sync),
    clock: new SuspendDetector({ monotonicMs: readClock, wallMs: readClock }),
    timers: loop.timers,
    atIterationEnd: loop.nextIteration,
  }
}

/** Lets the processes take turns until none has anything to do. */
async function settle(): Promise<void> {
  for (let isBusy = true; isBusy;) {
    isBusy = false
    for (const loop of loops.values()) {
      links.pump()
      if (await loop.iterate()) isBusy = true
    }
  }
}

async function startClient(): Promise<Client> {
  const state = createClientState({
    bootstrap: ['n1'],
    rng: { next: () => 0 },
    zone: null,
    exactlyOnce: true,
    limits: DEFAULT_CLIENT_LIMITS,
  })
  const engine = new ClientEngine({ state, bootstrap: new Map(), loop: loopOf('client') })
  await Promise.all([engine.start(open('client', engine.events), 1000), settle()])
  return new Client({ engine, timeoutMs: 1000, readPolicy: 'head' })
}

/** Connects to the Redis listener of a server. @returns a function that sends it one packet. */
function connectRedis(server: DataServer): (packet: Buffer) => void {
  const loop = loopOf(server.id)
  const { timers, wallMs, nextIteration } = loop
  const onBug = (error: unknown) => {
    throw error
  }
  const listener = new RedisListenerCore({
    programs: new SharedProgramServices({ ...nodeRedisListenerEnvironment, timers, wallMs, nextIteration }),
    store: new ServerRedisStore(server),
    host: server.id,
    version: 'test',
    onProtocolError: onBug,
    onBug,
  })
  let onData = (_: Buffer) => {}
  const nothing = () => {}
  const on = (event: string, handler: (packet: Buffer) => void) => {
    if (event === 'data') onData = handler
  }
  const write = (reply: Uint8Array) => {
    costs.socketWrites++
    if (reply.length < VALUE.length) throw new Error(`a GET has got ${Buffer.from(reply)}`)
  }
  const idle = { pause: nothing, resume: nothing, setTimeout: nothing, end: nothing, destroy: nothing }
  listener.accept({ writableLength: 0, destroyed: false, on, write, ...idle }, false)
  return (packet) => void loop.input.push(() => onData(packet))
}

/**
 * Returns the costs of one round. A round begins its requests, and ends when all have their answers. The heap
 * grows in steps, so a cheap round must be repeated more often.
 */
async function costsOf(rounds: number, round: (number: number) => Promise<unknown>[]): Promise<Costs> {
  const { gc } = globalThis
  if (gc === undefined) throw new Error('run this with --expose-gc')
  const run = async (from: number, count: number) => {
    for (let number = from; number < from + count; number++) await Promise.all([...round(number), settle()])
  }
  await run(0, WARM_UP_ROUNDS)
  gc()
  const before = { ...costs, bytes: process.memoryUsage().heapUsed }
  await run(WARM_UP_ROUNDS, rounds)
  const after = { ...costs, bytes: process.memoryUsage().heapUsed }
  const perRound = (name: keyof Costs) => [name, Math.round((after[name] - before[name]) / rounds)]
  return Object.fromEntries((Object.keys(costs) as (keyof Costs)[]).map(perRound))
}

async function measureCosts() {
  const network = { ...links, open } as MemoryNetwork
  const { servers } = await startMemoryServers({
    servers: 3,
    chains: 1,
    network,
    environmentFor: countingEnvironment,
  })
  await settle()
  const client = await startClient()
  const sendToRedis = connectRedis(servers[0] as DataServer)
  const keysOf = (round: number, count: number) => KEYS.slice((round * count) % KEYS.length).slice(0, count)
  const gets = (count: number) => {
    const packet = Buffer.concat(keysOf(0, count).map((key) => encodeRequest(['GET', key])))
    return () => {
      sendToRedis(packet)
      return []
    }
  }
  const overheadBytes = (await costsOf(2048, () => [])).bytes
  const all = {
    '64 writes': await costsOf(64, (round) => keysOf(round, 64).map((key) => client.put(key, VALUE))),
    '64 reads': await costsOf(64, (round) => keysOf(round, 64).map((key) => client.get(key))),
    'one read': await costsOf(2048, () => [client.get('user/0')]),
    '16 GETs': await costsOf(2048, gets(16)),
    'one GET': await costsOf(2048, gets(1)),
  }
  for (const one of Object.values(all)) one.bytes -= overheadBytes
  return all
}

console.log(JSON.stringify(await measureCosts()))
