import { stopIndexAt } from '../../board/guided-run.ts'
import { describeLinkError, formatRunRecord, parseRunRecord } from '../../board/run-record.ts'
import type { ProtocolRaceScenario, RaceStop } from '../../chapters/chapter.ts'
import { applyRaceSettingChanges, encodeRaceSettingChanges } from '../../race/changes.ts'
import {
  LOAD_START_MS,
  RACE_BASE_DURATION_MS,
  type RaceConditions,
  type ReplicaPosition,
  raceDurationMs,
} from '../../race/conditions.ts'
import { stopsForCustomRace } from '../../race/races.ts'
import type { RaceLane } from '../../race/record.ts'
import { SimulatedLane } from '../../race/simulated-lane.ts'
import { decodeStills } from '../../race/stills.ts'
import { FRAME_MAX_MS } from '../parts/animation.ts'
import type { AnimationClock, PageStore } from '../run/page-store.ts'
import type { AnimationPainter } from '../run/simulation-player.ts'

const STILLS = import.meta.glob<string>('../../race/stills/*', {
  query: '?raw',
  import: 'default',
  eager: true,
})

/** Returns a race's stills: precomputed lanes, one for each protocol and stop, which need no simulation. */
export const stillsOf = (scenario: ProtocolRaceScenario): readonly RaceLane[] =>
  decodeStills(scenario, STILLS[`../../race/stills/${scenario.id}.jsonl`] ?? '')

/** The first write and the first read are played so slowly that the eye can follow each message. */
const OPENING_SPEED = 1 / 50
/**
 * Limits on the real time that `playQuicklyToNextStop` takes. A race has two phases: the opening (one write
 * and one read) and the load. Each is sped up to fit its limit. After `total`, playback jumps to the stop, so
 * that a slow simulation cannot delay it.
 */
const QUICK_PLAY_MS_MAX = { opening: 1200, load: 4800, total: 6200 }

/** How fast one playback runs. A speed is the virtual time that passes in one unit of real time. */
interface Pace {
  readonly openingSpeed: number
  /** The load is played at this speed, or at the visitor's speed if that is higher. */
  readonly loadSpeedMin: number
  /** The real time at which playback jumps to its stop. */
  readonly deadlineMs: number
}

/** The pace of the Play button, which has no time limit and keeps the speed that the visitor has chosen. */
const PLAY_PACE: Pace = { openingSpeed: OPENING_SPEED, loadSpeedMin: 0, deadlineMs: Infinity }
/**
 * How long the simulation may run, in real time, before it lets the browser draw. `playing` applies during
 * playback, and `waiting` at other times.
 */
const SLICE_MS = { playing: 4, waiting: 15 }
/**
 * The interval at which the displayed statistics are updated. Updating them in every frame would make them
 * unreadable.
 */
const STATISTICS_EVERY_MS = 160

/**
 * Plays a race, which is a side-by-side run of several protocols. It simulates and records the run ahead of
 * the displayed moment. Playing and seeking only read the recording, so they cannot change the outcome. The
 * page's state, not this class, holds the current stop and the settings that the visitor has changed.
 */
export class RacePlayer implements AnimationClock {
  conditions: RaceConditions
  /**
   * The displayed lane of each protocol. While `#simulations` are behind, these are stills, or else the lanes
   * that were displayed before.
   */
  shownLanes: readonly RaceLane[] = []
  playing = false
  /** The speed that the visitor has chosen for the load. */
  speed = 1
  /** The moment that the visitor wants to see. The simulations may not have reached it yet. */
  #wantedMs = 0
  #simulations: readonly SimulatedLane[] = []
  /** The encoded changes of the conditions with which `#simulations` were started. */
  #changes: string | null = null
  /** The query of the address, as this player has last read or written it. */
  #query: string | null = null
  #frameRequestId = 0
  #pace = PLAY_PACE
  #statisticsDueMs = 0
  readonly #page: PageStore
  readonly #scenario: ProtocolRaceScenario
  readonly #stills: readonly RaceLane[]
  readonly #redraw: () => void
  readonly #painters = new Set<AnimationPainter>()

  constructor(page: PageStore, scenario: ProtocolRaceScenario, redraw: () => void) {
    this.#page = page
    this.#scenario = scenario
    this.#stills = stillsOf(scenario)
    this.#redraw = redraw
    this.conditions = scenario.conditions
  }

  /** Starts to follow the page's state. Returns a function that ends all work of this player. */
  open(): () => void {
    this.#syncWithPageState()
    const unsubscribe = this.#page.onChange(() => this.#syncWithPageState())
    return () => {
      unsubscribe()
      cancelAnimationFrame(this.#frameRequestId)
      this.#simulations = []
    }
  }

  get nowMs(): number {
    return Math.max(0, Math.min(this.#wantedMs, ...this.shownLanes.map(({ recordedMs }) => recordedMs)))
  }

  /** True if the simulation has not yet reached the moment that the visitor wants to see. */
  get isBehind(): boolean {
    return this.#simulations.some(({ recordedMs }) => recordedMs < this.#wantedMs)
  }

  /**
   * True if the visitor has to wait for the simulation. Meanwhile the page can display stills,
   * but cannot play.
   */
  get isWaiting(): boolean {
    return this.isBehind && (this.playing || this.#stillsAtWantedTime.length === 0)
  }

  get #stillsAtWantedTime(): readonly RaceLane[] {
    return this.isChanged ? [] : this.#stills.filter(({ recordedMs }) => recordedMs === this.#wantedMs)
  }

  /** True if the visitor has changed the scenario's conditions. */
  get isChanged(): boolean {
    return encodeRaceSettingChanges({ from: this.#scenario.conditions, to: this.conditions }) !== ''
  }

  get stops(): readonly RaceStop[] {
    return this.isChanged ? stopsForCustomRace(this.conditions) : this.#scenario.stops
  }

  /** The index of the last stop that playback has reached. */
  get stopIndex(): number {
    return stopIndexAt(this.stops, this.#wantedMs)
  }

  get isAtStop(): boolean {
    return this.stops[this.stopIndex]?.atMs === this.#wantedMs
  }

  onPaint(painter: AnimationPainter): () => void {
    this.#painters.add(painter)
    painter(this.nowMs)
    return () => this.#painters.delete(painter)
  }

  /** Jumps to the given moment and pauses there. */
  goTo(atMs: number): void {
    this.playing = false
    cancelAnimationFrame(this.#frameRequestId)
    this.#wantedMs = atMs
    this.#publish()
  }

  /** Pauses, or plays up to the next stop. After the last stop, playback starts from the beginning. */
  toggle(): void {
    if (this.playing) return this.goTo(Math.floor(this.#wantedMs))
    if (this.stopIndex === this.stops.length - 1) this.#wantedMs = this.stops[0]?.atMs ?? 0
    this.#play(PLAY_PACE)
  }

  /** Plays to the next stop, fast enough to be there in about six seconds. */
  playQuicklyToNextStop(): void {
    const loadMs = this.#nextStopMs - Math.max(this.#wantedMs, LOAD_START_MS)
    const openingMs = loadMs > 0 ? LOAD_START_MS - this.#wantedMs : 0
    this.#play({
      openingSpeed: Math.max(OPENING_SPEED, openingMs / QUICK_PLAY_MS_MAX.opening),
      loadSpeedMin: loadMs / QUICK_PLAY_MS_MAX.load,
      deadlineMs: performance.now() + QUICK_PLAY_MS_MAX.total,
    })
  }

  get #nextStopMs(): number {
    return this.stops.find(({ atMs }) => atMs > this.#wantedMs)?.atMs ?? this.#wantedMs
  }

  #play(pace: Pace): void {
    this.#pace = pace
    this.playing = true
    this.#requestFrame(performance.now())
    this.#publish()
  }

  setSpeed(speed: number): void {
    this.speed = speed
    this.#publish()
  }

  /** Runs the race again with changed conditions. If playback is paused, it displays the end of the race. */
  change(change: Partial<RaceConditions>): void {
    this.#startSimulations(
      encodeRaceSettingChanges({ from: this.#scenario.conditions, to: { ...this.conditions, ...change } }),
    )
    const endMs = raceDurationMs(this.conditions)
    this.#wantedMs = this.playing ? Math.min(this.#wantedMs, endMs) : endMs
    this.#publish()
  }

  /** Crashes a replica at the moment that is shown, and plays on. A race has at most one crash. */
  crash(position: ReplicaPosition): void {
    const atMs = Math.min(RACE_BASE_DURATION_MS, Math.round(this.#wantedMs))
    this.change({ crash: { position, atMs } })
    this.goTo(atMs)
    this.toggle()
  }

  #syncWithPageState(): void {
    const { scenario, changes, stopIndex } = this.#page.state
    // `#publish` changes the page's state, which calls this method. Nothing may happen then.
    const isInSync = changes === this.#query && stopIndex === this.stopIndex
    if (scenario !== this.#scenario || isInSync) return
    const from = this.#scenario.conditions
    const settings = encodeRaceSettingChanges({ from, to: applyRaceSettingChanges(from, changes) })
    if (settings !== this.#changes) this.#startSimulations(settings)
    const stopMs = (this.stops[stopIndex] ?? this.stops.at(-1))?.atMs ?? 0
    try {
      this.goTo(Math.min(parseRunRecord(changes).moment ?? stopMs, raceDurationMs(this.conditions)))
    } catch (error) {
      this.goTo(stopMs)
      this.#page.player.fail(describeLinkError(error))
    }
  }

  #startSimulations(changes: string): void {
    this.#changes = changes
    this.conditions = applyRaceSettingChanges(this.#scenario.conditions, changes)
    this.#simulations = this.conditions.protocols.map(
      (protocol) => new SimulatedLane(protocol, this.conditions),
    )
    if (this.shownLanes.length === 0) this.shownLanes = this.#simulations
    this.#record(this.#simulations).catch((error: Error) => {
      this.goTo(this.#wantedMs)
      this.#page.player.fail(`The race has stopped: ${error.message}`)
    })
  }

  /** Runs the simulations interleaved, until they end or are replaced. */
  async #record(simulations: readonly SimulatedLane[]): Promise<void> {
    const runs = simulations.map((simulation) => simulation.run())
    let sliceEndMs = 0
    for (let run = runs.shift(); run !== undefined; run = runs.shift()) {
      if (performance.now() > sliceEndMs) {
        await new Promise((resolve) => setTimeout(resolve))
        sliceEndMs =
          performance.now() + (this.playing && !this.isBehind ? SLICE_MS.playing : SLICE_MS.waiting)
      }
      if (simulations !== this.#simulations) return
      const wasBehind = this.isBehind
      if (!(await run.next()).done) runs.push(run)
      if (wasBehind && !this.isBehind) this.#publish()
    }
  }

  #requestFrame(lastMs: number): void {
    this.#frameRequestId = requestAnimationFrame((realMs) => {
      this.#requestFrame(realMs)
      const { openingSpeed, loadSpeedMin, deadlineMs } = this.#pace
      const stopMs = this.#nextStopMs
      if (realMs >= deadlineMs) return this.goTo(stopMs)
      if (this.isBehind) return
      const speed = this.#wantedMs < LOAD_START_MS ? openingSpeed : Math.max(this.speed, loadSpeedMin)
      this.#wantedMs += Math.max(0, Math.min(FRAME_MAX_MS, realMs - lastMs)) * speed
      if (this.#wantedMs >= stopMs) this.goTo(stopMs)
      else if (realMs >= this.#statisticsDueMs) this.#publish()
      else this.#paint()
    })
  }

  /** Chooses the lanes to show, writes the stop, the changes and the moment to the page's state, and redraws. */
  #publish(): void {
    const { state } = this.#page
    const { setup } = parseRunRecord(this.#changes ?? '')
    const changes = formatRunRecord({ setup, moment: this.isAtStop ? null : Math.floor(this.#wantedMs) })
    const { stopIndex } = this
    if (state.scenario !== this.#scenario) return
    if (!this.isBehind) this.shownLanes = this.#simulations
    else if (this.#stillsAtWantedTime.length > 0) this.shownLanes = this.#stillsAtWantedTime
    this.#query = changes
    if (changes !== state.changes || stopIndex !== state.stopIndex) this.#page.set({ changes, stopIndex })
    this.#statisticsDueMs = performance.now() + STATISTICS_EVERY_MS
    this.#redraw()
    this.#paint()
  }

  #paint(): void {
    for (const painter of this.#painters) painter(this.nowMs)
  }
}
