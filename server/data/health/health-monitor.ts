/**
 * Connects a server's sensors to its clock, disk and network, and publishes what they find
 * (docs/internals/health.md). The server only measures. The manager decides who is to blame.
 */

import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { type ClusterMap, type Durability, serverSilenceTimeoutMs } from '../../../protocol/cluster.ts'
import type { HealthReport, LinkHealth } from '../../../protocol/health.ts'
import { asMillis, asServerId, type Incarnation, type ServerId } from '../../../protocol/ids.ts'
import {
  type HealthProbe,
  type HealthProbeReply,
  NO_CHAIN_ID,
  type WorkSign,
} from '../../../protocol/peer-messages.ts'
import type { ClusterView } from '../cluster-view.ts'
import type { ServerContext } from '../context.ts'
import type { CurrentIteration } from '../current-iteration.ts'
import type { ChainConfigReceiver } from '../hosting/config-receiver.ts'
import type { HostedReplicas } from '../hosting/hosted-replicas.ts'
import type { OutgoingMessageBatcher } from '../network/outgoing.ts'
import { type ClockSample, toClockSample, type WallClockSensor } from './clock-sensor.ts'
import { CutOffDetector } from './cut-off-detector.ts'
import { DiskSensor } from './disk-sensor.ts'
import { classifyHealthReportChange } from './health-change.ts'
import type { Interruptions } from './interruptions.ts'
import { HEALTH_LIMITS } from './limits.ts'
import { LinkSensor } from './link-sensor.ts'
import { type ClockAndCpuTime, EventLoopSensor } from './loop-sensor.ts'
import type { WorkSigns } from './work-signs.ts'

interface Link {
  readonly sensor: LinkSensor
  /** True if the two servers share a chain, or this one is a spare and the other one a head. */
  isProbedOften: boolean
  /** The transport's count of the bytes from that server, as of the last tick. */
  receivedBytes: number
  /** When that count last grew, as seen at a tick, or when the last sign of life arrived. */
  receivedAtMs: number
  /** The newest sample of that server's wall clock. */
  clock: ClockSample | null
  /** When the newest answered probe was sent. Before the first answer, it is when the link was added. */
  answeredProbeSentAtMs: number
}

export interface DataServerForHealth extends ServerContext {
  readonly view: ClusterView
  readonly iteration: Pick<CurrentIteration, 'schedule'>
  readonly outgoing: Pick<OutgoingMessageBatcher, 'toServer' | 'sender'>
  readonly wallClock: WallClockSensor
  readonly replicas: Pick<HostedReplicas, 'incarnation' | 'values'>
  readonly configs: Pick<ChainConfigReceiver, 'isWriting'>
  readonly work: Pick<WorkSigns, 'send' | 'hasDelayed' | 'mayHaveSlowedSync'>
  readonly interruptions: Pick<Interruptions, 'interrupt'>
  readonly durability: () => Durability
  /** Fails all client requests that are waiting at this server. */
  readonly failWaiting: (reason: string) => void
  /** Called when another server says that long work keeps it from answering. */
  readonly onBusy: (server: ServerId) => void
}

export class HealthMonitor {
  readonly wallClock: WallClockSensor
  readonly #server: DataServerForHealth
  readonly #disk = new DiskSensor()
  readonly #loop = new EventLoopSensor()
  readonly #cutOffDetector = new CutOffDetector()
  /** A sentence that says why this server is cut off, or null if it is not. */
  cutOff: string | null = null
  /** The links that are probed. */
  readonly #links = new Map<ServerId, Link>()
  /** The newest known incarnation of each other server. */
  readonly #incarnations = new Map<ServerId, Incarnation>()
  #registered: ReadonlySet<string> = new Set()
  /** When each server was last heard while it was not registered. */
  readonly #heardUnregisteredMs = new Map<ServerId, number>()
  /** The map from which the links were chosen, or null if they must be chosen again. */
  #chosenFrom: ClusterMap | null = null
  /** Whether this server is in no chain. */
  #isSpare = false
  /** If the next tick has not run by this time, the process must have been paused. */
  #tickLateAtMs = Number.POSITIVE_INFINITY
  #tickAtMs = Number.NEGATIVE_INFINITY
  #pauseEndedMs = Number.NEGATIVE_INFINITY
  #published: HealthReport | null = null
  #publishedAtMs = 0

  constructor(server: DataServerForHealth) {
    this.#server = server
    this.wallClock = server.wallClock
  }

  /** This server's measurements up to now. */
  get report(): HealthReport {
    const { id, replicas, durability } = this.#server
    const hungMs = Math.max(HEALTH_LIMITS.hungMs, HEALTH_LIMITS.hungSilences * this.#silenceMs)
    const isCrowded = this.#isCrowded
    const links: [ServerId, LinkHealth][] = []
    for (const [server, { sensor }] of this.#links) {
      const { health } = sensor
      if (health !== null) links.push([server, health])
    }
    return {
      server: id,
      incarnation: replicas.incarnation,
      // With a weaker durability no write waits for a sync, so a slow disk does not slow the chain.
      syncMs: durability() === 'sync' ? Math.round(this.#disk.syncMs) : 0,
      isDiskHung: this.#disk.runningMs >= hungMs,
      lagMs: Math.round(this.#loop.lagMs),
      loadMs: Math.round(this.#loop.loadMs),
      isBusy: this.#loop.isBusy || isCrowded,
      ...(isCrowded && { isCrowded }),
      ...(this.wallClock.isProvenWrong && { isClockWrong: true }),
      links: Object.fromEntries(links),
    }
  }

  /**
   * Handles a tick of the server.
   *
   * @param stepMs - the timer's interval before this tick.
   * @param nextMs - the timer's interval after this tick.
   */
  onTick(stepMs: number, nextMs: number): void {
    const { options, outgoing, hasStorageFailed } = this.#server
    if (options.onHealth === undefined || hasStorageFailed()) return
    const nowMs = this.#nowMs
    if (nowMs >= this.#tickLateAtMs) this.#pauseEndedMs = nowMs
    this.#tickLateAtMs = nowMs + nextMs + HEALTH_LIMITS.pauseMs
    this.#chooseLinks()
    const silenceMs = this.#silenceMs
    for (const [server, link] of this.#links) {
      // A part of a large payload is a sign of life, too.
      const receivedBytes = outgoing.sender.receivedBytes?.(server) ?? 0
      if (receivedBytes > link.receivedBytes) {
        link.sensor.onHeard()
        link.receivedAtMs = nowMs
      }
      link.receivedBytes = receivedBytes
      const { isProbedOften } = link
      if (link.sensor.onTick({ stepMs, silenceMs, isProbedOften })) this.#probe(server, link)
    }
    // Count the real time since the last tick, so that late ticks do not delay the report of a hung disk.
    this.#watchDisk(Math.min(nowMs - this.#tickAtMs, Math.max(stepMs, HEALTH_LIMITS.diskStepMsMax)))
    this.#tickAtMs = nowMs
    this.#watchLoop()
    this.#voteOnClock()
    this.#publish()
    if (options.noticesCutOff !== false) this.#watchCutOff(stepMs)
  }

  /**
   * Updates `cutOff`, and logs when it begins or ends. While this server is cut off, the waiting requests
   * fail, so that their clients go elsewhere.
   */
  #watchCutOff(stepMs: number): void {
    const { id, view, options, environment, failWaiting } = this.#server
    const reason = this.#cutOffDetector.onTick(stepMs, {
      self: id,
      protocol: options.protocol,
      chains: view.chains,
      links: this.#links,
      isReported: options.isHealthReported?.() ?? true,
      silenceMs: this.#silenceMs,
    })
    const wasCutOff = this.cutOff !== null
    // Mutant: cut-off-unnoticed
    this.cutOff = reason === null ? null : `${id} is cut off: ${reason}`
    if (this.cutOff === null) {
      if (wasCutOff) environment.logger.warn('this server is no longer cut off')
      return
    }
    failWaiting(this.cutOff)
    if (wasCutOff) return
    environment.logger.error(`${this.cutOff}. It refuses clients until that ends`)
    this.#server.interruptions.interrupt(this.cutOff)
  }

  /** Publishes the report if it has changed enough, and logs a new state of the disk or the clock. */
  #publish(): void {
    const { report } = this
    const nowMs = this.#nowMs
    const changeKind = classifyHealthReportChange(report, this.#published)
    if (
      changeKind === 'nothing' ||
      (changeKind === 'numbers' && nowMs - this.#publishedAtMs < HEALTH_LIMITS.reportEveryMs)
    )
      return
    if (this.#server.options.onHealth?.(report) !== true) return
    this.#logDisk(report)
    this.#logClock(report)
    this.#published = report
    this.#publishedAtMs = nowMs
  }

  // The disk and the event loop.

  /**
   * Notes the start of a sync.
   * @returns the function to call when it has ended.
   */
  beginSync(): () => void {
    const beganMs = this.#nowMs
    const onEnded = this.#disk.onSync()
    return () => onEnded(this.#server.work.mayHaveSlowedSync(beganMs) ? null : this.#nowMs - beganMs)
  }

  #watchDisk(stepMs: number): void {
    const { environment, configs } = this.#server
    const isWriting = configs.isWriting || environment.isStoreWriting?.() === true
    if (this.#disk.onTick({ stepMs, isSpare: this.#isSpare, isWriting }))
      environment.probeDisk?.(this.beginSync())
  }

  #logDisk({ isDiskHung }: HealthReport): void {
    const { logger } = this.#server.environment
    if (isDiskHung === (this.#published?.isDiskHung ?? false)) return
    if (isDiskHung) logger.error({ runningMs: this.#disk.runningMs }, 'the disk hangs: a sync does not end')
    else logger.warn('the disk answers again')
  }

  #watchLoop(): void {
    const delayMs = this.#loop.onTick(this.#nowMs)
    if (delayMs === null) return
    const began = this.#loopTime()
    const { environment, work } = this.#server
    environment.timers.after(delayMs, () =>
      this.#loop.onTimer(delayMs, began, this.#loopTime(), work.hasDelayed),
    )
  }

  #loopTime(): ClockAndCpuTime {
    const { environment } = this.#server
    return { nowMs: this.#nowMs, cpuMs: environment.cpuMs?.() ?? 0, activeMs: environment.activeMs?.() ?? 0 }
  }

  /** See `EventLoopSensor.availableCpuShare`. */
  get availableCpuShare(): number {
    return this.#loop.availableCpuShare
  }

  /** Whether this server paces a crowd of mirrors, and has so much work that probes may wait for it. */
  get #isCrowded(): boolean {
    if (this.#loop.activeShare < HEALTH_LIMITS.crowdedActiveShare) return false
    return [...this.#server.replicas.values()].some(({ pacedDelegationMs = 0 }) => pacedDelegationMs > 0)
  }

  // The wall clock.

  /** The newest sample of each other server's clock. */
  get clockSamples(): ClockSample[] {
    return [...this.#links.values()].flatMap(({ clock }) => clock ?? [])
  }

  #voteOnClock(): void {
    this.wallClock.vote(this.#nowMs, this.#server.environment.clock.wallMs)
  }

  #logClock({ isClockWrong }: HealthReport): void {
    const { logger } = this.#server.environment
    if (isClockWrong === this.#published?.isClockWrong) return
    const aheadMs = Math.round(this.wallClock.offsetMs)
    if (isClockWrong)
      logger.error(
        { aheadMs },
        'this server’s clock is wrong: set it. Keys expire by the clocks of the other servers',
      )
    else logger.warn('the clock agrees with the others again')
  }

  // The other servers.

  /** Notes which servers are registered. A server that has left the cluster is no longer probed. */
  learnRegistered(servers: readonly string[]): void {
    this.#registered = new Set(servers)
    for (const server of servers) this.#heardUnregisteredMs.delete(asServerId(server))
    this.#chosenFrom = null
  }

  /** Notes a server's incarnation. What was measured about another incarnation is forgotten. */
  learnIncarnation(server: ServerId, incarnation: Incarnation): void {
    if (server === this.#server.id || this.#incarnations.get(server) === incarnation) return
    this.#incarnations.set(server, incarnation)
    this.#links.delete(server)
    this.#chosenFrom = null
  }

  /**
   * Chooses the links. All servers of a chain probe each other, so that a third one can tell which end of
   * a broken link is at fault. A spare probes every server and is probed by every server, so that the manager
   * knows whether it would be a good member. A silent link is probed until it answers, even if the two
   * servers no longer share a chain. Otherwise this could happen:
   * 1. The head n1 is cut off. Its successor n2 leaves the chain, but stays a member of another one.
   * 2. n1 and n2 stop probing each other, so n2 seems healthy, and joins again.
   * 3. The next successor, n3, leaves in the same way, and n1 is never blamed.
   */
  #chooseLinks(): void {
    const { id, view } = this.#server
    if (this.#chosenFrom === view.map) return
    this.#chosenFrom = view.map
    const chains = view.chains.map(serversOf)
    const inChains = new Set(chains.flat())
    const inOwnChains = new Set(chains.filter((servers) => servers.includes(id)).flat())
    const heads = new Set(view.chains.map(({ members }) => members[0]?.server))
    this.#isSpare = !inChains.has(id)
    for (const [server, incarnation] of this.#incarnations) {
      const sharesChain = inOwnChains.has(server)
      const isProbedOften = sharesChain || (this.#isSpare && heads.has(server))
      const known = this.#links.get(server)
      const isOfInterest = this.#isSpare || !inChains.has(server) || known?.sensor.health?.state === 'silent'
      const isProbed = sharesChain || (isOfInterest && this.#registered.has(server))
      if (!isProbed) this.#links.delete(server)
      else {
        const link = known ?? this.#addLink(server, incarnation)
        link.isProbedOften = isProbedOften
      }
    }
  }

  #addLink(server: ServerId, incarnation: Incarnation): Link {
    const { options, work } = this.#server
    // The first sign opens the connection, so that it is ready when long work begins.
    if (options.workSignCarrier?.replacesUsualLinks) work.send([server])
    const link: Link = {
      sensor: new LinkSensor(incarnation, this.#nowMs),
      isProbedOften: false,
      receivedBytes: 0,
      receivedAtMs: Number.NEGATIVE_INFINITY,
      clock: null,
      answeredProbeSentAtMs: this.#nowMs,
    }
    this.#links.set(server, link)
    return link
  }

  /** Notes that a payload has arrived from a server. */
  onHeard(from: ServerId): void {
    this.#links.get(from)?.sensor.onHeard()
    if (!this.#registered.has(from)) this.#heardUnregisteredMs.set(from, this.#nowMs)
  }

  /** Handles a sign of life from a server that does long work. */
  onWorkSign({ server, incarnation, isResponsive }: WorkSign): void {
    const link = this.#links.get(server)
    if (link?.sensor.incarnation !== incarnation) return
    link.sensor.onHeard()
    link.receivedAtMs = this.#nowMs
    // A responsive server under steady load sends signs too. These must not keep a dead connection open.
    if (isResponsive) return
    this.#server.outgoing.sender.excuseSilence?.(server)
    this.#server.onBusy(server)
  }

  /** The servers that this one probes, and that probe it. */
  get probedServers(): Iterable<ServerId> {
    return this.#links.keys()
  }

  /**
   * Returns what this server knows of another one: it accepts clients (`ready`), it does not answer but may
   * still have clients (`silent`), or it has left (`gone`). A server that has lost only the coordinators is
   * `ready` for as long as it is heard.
   */
  presenceOf(server: ServerId): 'ready' | 'silent' | 'gone' {
    const state = this.#links.get(server)?.sensor.health?.state
    if (state === 'refuses') return 'gone'
    if (this.#registered.has(server)) return state === 'silent' ? 'silent' : 'ready'
    const heardMs = this.#heardUnregisteredMs.get(server) ?? Number.NEGATIVE_INFINITY
    // A running server probes at least every `spareProbeEveryMs`. Allow it twice that time.
    const isHeard = state === 'answers' || this.#nowMs - heardMs < 2 * HEALTH_LIMITS.spareProbeEveryMs
    return isHeard && state !== 'silent' ? 'ready' : 'gone'
  }

  #probe(server: ServerId, { sensor }: Link): void {
    const { outgoing, iteration } = this.#server
    outgoing.toServer(server, NO_CHAIN_ID, {
      type: 'probe',
      sentAt: asMillis(this.#nowMs),
      wasQueued: this.#isSaturated(server),
      isUnheard: sensor.isSilent,
    })
    iteration.schedule()
  }

  /** Answers a probe, and notes whether its sender hears this server. */
  onProbe(from: ServerId, { sentAt, wasQueued, isUnheard }: HealthProbe): void {
    const { outgoing, replicas, environment } = this.#server
    const nowMs = this.#nowMs
    outgoing.toServer(from, NO_CHAIN_ID, {
      type: 'probe-reply',
      sentAt,
      wasQueued: wasQueued || this.#isSaturated(from) || this.#server.work.hasDelayed,
      incarnation: replicas.incarnation,
      clock: {
        wallMs: asMillis(Math.max(0, environment.clock.wallMs)),
        trustedMs: asMillis(this.wallClock.trustedMs(nowMs, environment.clock.wallMs)),
      },
    })
    const link = this.#links.get(from)
    if (link === undefined) return
    // After a pause, the probes of all others say that they did not hear this server. That is not a fault of
    // the links, and passing it on would accuse the healthy servers.
    const wasPaused = nowMs >= this.#tickLateAtMs || nowMs - this.#pauseEndedMs < HEALTH_LIMITS.afterPauseMs
    link.sensor.onProbe(isUnheard && !wasPaused)
    if (isUnheard) this.#publish()
  }

  onProbeReply(from: ServerId, { sentAt, wasQueued, incarnation, clock }: HealthProbeReply): void {
    this.learnIncarnation(from, incarnation)
    const link = this.#links.get(from)
    if (link === undefined) return
    const nowMs = this.#nowMs
    link.sensor.onAnswer(sentAt, nowMs, wasQueued || this.#server.work.hasDelayed)
    if (clock !== undefined && nowMs - sentAt <= HEALTH_LIMITS.clockRoundTripMsMax)
      link.clock = toClockSample(clock, nowMs)
    link.answeredProbeSentAtMs = Math.max(link.answeredProbeSentAtMs, sentAt)
  }

  /**
   * Returns a time such that everything sent to a server before it has arrived, or null if the link makes no
   * progress. It is when the newest answered probe was sent, because probes queue behind other messages.
   */
  deliveredUntilMs(server: ServerId): number | null {
    const link = this.#links.get(server)
    if (link === undefined || link.sensor.health?.state === 'silent') return null
    // After long work, this server has not yet read the bytes that arrived meanwhile.
    const hasProgress =
      this.#nowMs - link.receivedAtMs < HEALTH_LIMITS.progressMs || this.#server.work.hasDelayed
    return hasProgress ? link.answeredProbeSentAtMs : null
  }

  /**
   * Handles a broken link.
   * @param isRefused - whether nobody listens at the server's address.
   */
  onDown(server: ServerId, isRefused: boolean): void {
    const link = this.#links.get(server)
    if (link === undefined) return
    if (link.sensor.onDown(isRefused, this.#nowMs)) this.#probe(server, link)
    if (isRefused) this.#publish()
  }

  /** Whether a server refuses connections, which shows that its process has ended. */
  refuses(server: ServerId): boolean {
    return this.#links.get(server)?.sensor.refuses === true
  }

  #isSaturated(server: ServerId): boolean {
    return (this.#server.outgoing.sender.waitingBytes?.(server) ?? 0) > HEALTH_LIMITS.saturatedBytes
  }

  get #silenceMs(): number {
    return serverSilenceTimeoutMs(this.#server.environment.savedState?.options ?? {})
  }

  get #nowMs(): number {
    return this.#server.environment.clock.nowMs()
  }
}

const serversOf = ({ members, joining }: ChainConfig): ServerId[] =>
  [...members, ...(joining === null ? [] : [joining])].map(({ server }) => server)
