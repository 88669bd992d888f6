/**
 * The simulated clients for the papers' figures. Some send the next request as soon as they have an answer (a
 * closed loop). Others write at a given rate. A `Meter` records their throughput and latency.
 */
import { type ChainConfig, headOf, memberOf, servingMembers, tailOf } from '../../protocol/chain-config.ts'
import type { ReadCommand, WriteCommand } from '../../protocol/commands.ts'
import { asChainId, asKey, asMillis, type ServerId } from '../../protocol/ids.ts'
import type { Rng } from '../../sim/kernel/rng.ts'
import type { Scheduler } from '../../sim/kernel/scheduler.ts'
import type { Meter, Outcome } from './meter.ts'
import type { Answer } from './packets.ts'
import type { Done, PaperWorld } from './paper-world.ts'

export const CHAIN = asChainId('c0')
const KEY = asKey('object')
export const GET: ReadCommand = { type: 'get', keys: [KEY] }

export const putOf = (bytes: number): WriteCommand & { type: 'put' } => ({
  type: 'put',
  key: KEY,
  value: new Uint8Array(bytes),
  expiry: { type: 'set', atWallMs: asMillis(0) },
  condition: null,
})

/** After a failure, a client waits this long before it reads the chain map again. */
const RETRY_US = 5000

/** Sends one request. `done` receives null if no server could answer. */
export type Send = (done: Done) => void

type OnDone = (outcome: Outcome & Omit<Answer, 'request'>) => void

/**
 * Sends a request, and retries until it succeeds. `onDone` receives the total latency.
 *
 * @param untilUs - no request begins after this time.
 */
function untilDone(
  scheduler: Scheduler,
  send: Send,
  onDone: OnDone,
  untilUs = Number.POSITIVE_INFINITY,
): void {
  const beganUs = scheduler.nowUs
  const attempt = () => {
    if (scheduler.nowUs >= untilUs) return
    send((answer) => {
      const atUs = scheduler.nowUs
      if (answer === null || answer.result.type === 'failure') scheduler.after(RETRY_US, attempt)
      else onDone({ result: answer.result, asked: answer.asked, atUs, tookUs: atUs - beganUs })
    })
  }
  attempt()
}

/** The replica that a reader asks: the tail (chain replication), or a random replica for each read (CRAQ). */
export type Readers = 'tail' | 'any'

interface ReadOptions {
  readonly outstanding: number
  readonly readers: Readers
  /** Pause between a reply and the next read. */
  readonly thinkUs?: number
  /** Overrides the choice of the server to read from. */
  readonly pick?: (config: ChainConfig) => ServerId | null
}

/** Keeps a fixed number of reads in flight from now on. The meter also counts dirty reads separately. */
export function closedReads(world: PaperWorld, meter: Meter, options: ReadOptions): void {
  const { outstanding, readers, thinkUs = 0 } = options
  const rng = world.rng.fork(`reads ${CHAIN} ${readers}`)
  const broken = new Set<string>()
  const pick = options.pick ?? ((config) => readTarget(config, readers, { rng, broken }))
  const send: Send = (done) => {
    const config = world.manager.map.get(CHAIN)
    const server = config === undefined ? null : pick(config)
    if (config === undefined || server === null) return done(null)
    world.read({ server, chain: CHAIN }, GET, (answer) => {
      if (answer === null) broken.add(incarnationOf(config, server))
      done(answer)
    })
  }
  const ask = () =>
    untilDone(world.scheduler, send, (outcome) => {
      meter.add('read', outcome)
      meter.add(outcome.asked ? 'dirty' : 'clean', outcome)
      again()
    })
  const again = () => {
    if (thinkUs === 0) ask()
    else world.scheduler.after(thinkUs * (0.5 + rng.fraction()), ask)
  }
  for (let i = 0; i < outstanding; i++) again()
}

/** Chooses the server for a read. Clients in the same process share one list of broken connections. */
function readTarget(
  config: ChainConfig,
  readers: Readers,
  client: { readonly rng: Rng; readonly broken: ReadonlySet<string> },
): ServerId | null {
  if (readers === 'tail') return tailOf(config)?.server ?? null
  const serving = servingMembers(config)
  const isReached = ({ server }: (typeof serving)[number]) =>
    !client.broken.has(incarnationOf(config, server))
  const reached = client.broken.size === 0 ? serving : serving.filter(isReached)
  return reached.length === 0 ? null : client.rng.pick(reached).server
}

const incarnationOf = (config: ChainConfig, server: ServerId): string =>
  `${server} ${memberOf(config, server)?.incarnation}`

/** Sends one write to the head, and retries until it succeeds. */
export function writeOnce(world: PaperWorld, command: WriteCommand, onDone: OnDone): void {
  const send: Send = (done) => {
    const config = world.manager.map.get(CHAIN)
    const server = config === undefined ? undefined : headOf(config)?.server
    if (server === undefined) done(null)
    else world.write({ server, chain: CHAIN }, command, done)
  }
  untilDone(world.scheduler, send, onDone)
}

/** Keeps a fixed number of writes to one object in flight. */
export function closedWrites(
  world: PaperWorld,
  meter: Meter,
  { outstanding, bytes }: { readonly outstanding: number; readonly bytes: number },
): void {
  const command = putOf(bytes)
  const again = () =>
    writeOnce(world, command, (outcome) => {
      meter.add('write', outcome)
      again()
    })
  for (let i = 0; i < outstanding; i++) again()
}

interface OpenWrites {
  readonly perSecond: number
  readonly bytes: number
  readonly even?: boolean
}

/**
 * Starts to write one object at the given rate, without waiting for answers. The intervals between the writes
 * are either random or equal.
 */
export function openWrites(world: PaperWorld, meter: Meter, options: OpenWrites): void {
  const { perSecond, bytes, even = false } = options
  if (perSecond === 0) return
  const command = putOf(bytes)
  const rng = world.rng.fork('writes')
  const next = () => {
    const waitUs = ((even ? 1 : -Math.log(1 - rng.fraction())) * 1e6) / perSecond
    world.scheduler.after(waitUs, () => {
      writeOnce(world, command, (outcome) => meter.add('write', outcome))
      next()
    })
  }
  next()
}

/** Sends one test-and-set at a time. Each expects the version that the previous one wrote (CRAQ §4.1). */
export function testAndSets(world: PaperWorld, meter: Meter, bytes: number): void {
  const again = (command: WriteCommand) =>
    writeOnce(world, command, (outcome) => {
      meter.add('write', outcome)
      const version = outcome.result.type === 'written' ? outcome.result.version : null
      if (version !== null) again({ ...putOf(bytes), condition: { type: 'version', version } })
    })
  again(putOf(bytes))
}

/**
 * A store as the clients of the Chain Replication paper see it: a query reads an object, and an update
 * changes one.
 */
export interface Service {
  readonly query: Send
  readonly update: Send
}

/** Starts clients that each send requests back to back, until the meter stops. */
export function closedMix(
  { scheduler, rng }: { readonly scheduler: Scheduler; readonly rng: Rng },
  service: Service,
  meter: Meter,
  load: { readonly clients: number; readonly updateShare: number },
): void {
  const begin = () => {
    const send = rng.chance(load.updateShare) ? service.update : service.query
    const onDone = (outcome: Outcome) => {
      meter.add('request', outcome)
      begin()
    }
    untilDone(scheduler, send, onDone, meter.untilUs)
  }
  for (let i = 0; i < load.clients; i++) begin()
}
