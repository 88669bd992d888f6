/**
 * Clients of the simulated cluster: closed loops that send the next request as soon as they have an answer,
 * and writers with a rate. A meter counts what they see.
 */
import { type ChainConfig, headOf, memberOf, servingMembers, tailOf } from '../../protocol/chain-config.ts'
import type { ReadCommand, WriteCommand } from '../../protocol/commands.ts'
import { asChainId, asKey, asMillis, type ServerId } from '../../protocol/ids.ts'
import type { Rng } from '../../sim/kernel/rng.ts'
import type { Scheduler } from '../../sim/kernel/scheduler.ts'
import type { Outcome, PaperCluster } from './cluster/cluster.ts'
import type { Meter } from './meter.ts'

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

/** After a failure a client waits this long before it looks at the map again. */
const RETRY_US = 5000

/** Sends one request. `done` gets no result where there is nobody who could answer it. */
export type Send = (done: (outcome: Pick<Outcome, 'result'> & Partial<Outcome>) => void) => void

/**
 * Sends a request, and repeats it until it succeeds. `onDone` hears how long all of that took.
 *
 * @param untilUs - no request begins after this time.
 */
function untilDone(
  scheduler: Scheduler,
  send: Send,
  onDone: (outcome: Outcome) => void,
  untilUs = Number.POSITIVE_INFINITY,
): void {
  const beganUs = scheduler.nowUs
  const attempt = () => {
    if (scheduler.nowUs >= untilUs) return
    send(({ result, asked = false }) => {
      const atUs = scheduler.nowUs
      if (result === null || result.type === 'failure') scheduler.after(RETRY_US, attempt)
      else onDone({ result, asked, atUs, tookUs: atUs - beganUs })
    })
  }
  attempt()
}

/** The replica that a reader asks: the tail (chain replication), or a random replica for each read (CRAQ). */
export type Readers = 'tail' | 'any'

interface ReadOptions {
  readonly outstanding: number
  readonly readers: Readers
  /** Rest between an answer and the next read. */
  readonly thinkUs?: number
  /** Site of the client. */
  readonly site?: string
  /** Chooses another server than usual. */
  readonly pick?: (config: ChainConfig) => ServerId | null
}

/** Keeps this many reads on their way, from now on and for ever. The meter counts dirty ones apart, too. */
export function closedReads(cluster: PaperCluster, meter: Meter, options: ReadOptions): void {
  const { outstanding, readers, thinkUs = 0, site } = options
  const rng = cluster.rng.fork(`reads ${CHAIN} ${readers}`)
  const broken = new Set<string>()
  const pick = options.pick ?? ((config) => readTarget(config, readers, { rng, broken }))
  const send: Send = (done) => {
    const config = cluster.map.get(CHAIN)
    const server = config === undefined ? null : pick(config)
    if (config === undefined || server === null) return done({ result: null })
    cluster.read({ server, chain: CHAIN, site }, GET, (outcome) => {
      if (outcome.result === null) broken.add(lifeOf(config, server))
      done(outcome)
    })
  }
  const ask = () =>
    untilDone(cluster.scheduler, send, (outcome) => {
      meter.add('read', outcome)
      meter.add(outcome.asked ? 'dirty' : 'clean', outcome)
      again()
    })
  const again = () => {
    if (thinkUs === 0) ask()
    else cluster.scheduler.after(thinkUs * (0.5 + rng.fraction()), ask)
  }
  for (let i = 0; i < outstanding; i++) again()
}

/** Clients that share a process also share their knowledge of broken connections. */
function readTarget(
  config: ChainConfig,
  readers: Readers,
  client: { readonly rng: Rng; readonly broken: ReadonlySet<string> },
): ServerId | null {
  if (readers === 'tail') return tailOf(config)?.server ?? null
  const serving = servingMembers(config)
  const isReached = ({ server }: (typeof serving)[number]) => !client.broken.has(lifeOf(config, server))
  const reached = client.broken.size === 0 ? serving : serving.filter(isReached)
  return reached.length === 0 ? null : client.rng.pick(reached).server
}

const lifeOf = (config: ChainConfig, server: ServerId): string =>
  `${server} ${memberOf(config, server)?.incarnation}`

/** Sends one write to the head, until it succeeds. */
export function writeOnce(
  cluster: PaperCluster,
  command: WriteCommand,
  onDone: (outcome: Outcome) => void,
  site?: string,
): void {
  const send: Send = (done) => {
    const config = cluster.map.get(CHAIN)
    const server = config === undefined ? undefined : headOf(config)?.server
    if (server === undefined) done({ result: null })
    else cluster.write({ server, chain: CHAIN, site }, command, done)
  }
  untilDone(cluster.scheduler, send, onDone)
}

/** Keeps this many writes of one object on their way. */
export function closedWrites(
  cluster: PaperCluster,
  meter: Meter,
  { outstanding, bytes }: { readonly outstanding: number; readonly bytes: number },
): void {
  const command = putOf(bytes)
  const again = () =>
    writeOnce(cluster, command, (outcome) => {
      meter.add('write', outcome)
      again()
    })
  for (let i = 0; i < outstanding; i++) again()
}

interface OpenWrites {
  readonly perSecond: number
  readonly bytes: number
  readonly even?: boolean
  readonly site?: string
}

/**
 * Sends writes of one object at this rate from now on, without waiting for answers: at random moments, or
 * evenly.
 */
export function openWrites(cluster: PaperCluster, meter: Meter, options: OpenWrites): void {
  const { perSecond, bytes, even = false, site } = options
  if (perSecond === 0) return
  const command = putOf(bytes)
  const rng = cluster.rng.fork('writes')
  const next = () => {
    const waitUs = ((even ? 1 : -Math.log(1 - rng.fraction())) * 1e6) / perSecond
    cluster.scheduler.after(waitUs, () => {
      writeOnce(cluster, command, (outcome) => meter.add('write', outcome), site)
      next()
    })
  }
  next()
}

/** Sends one test-and-set at a time. Each names the version that the one before has made (CRAQ §4.1). */
export function testAndSets(cluster: PaperCluster, meter: Meter, bytes: number): void {
  const again = (command: WriteCommand) =>
    writeOnce(cluster, command, (outcome) => {
      meter.add('write', outcome)
      const version = outcome.result?.type === 'written' ? outcome.result.version : null
      if (version !== null) again({ ...putOf(bytes), condition: { type: 'version', version } })
    })
  again(putOf(bytes))
}

/** The requests of Chain Replication's clients: a query reads an object, an update changes one. */
export interface Service {
  readonly query: Send
  readonly update: Send
}

/** Clients that send one request after the other without a rest, until the meter stops. */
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
