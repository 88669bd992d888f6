/** Tests the sensors of a server's health on a clock that the test moves. */
import { describe, expect, test } from 'vitest'
import type { HealthReport, LinkHealth } from '../../../protocol/health.ts'
import { asIncarnation, asServerId } from '../../../protocol/ids.ts'
import { DiskSensor } from '../../../server/data/health/disk-sensor.ts'
import { classifyHealthReportChange } from '../../../server/data/health/health-change.ts'
import { LinkSensor } from '../../../server/data/health/link-sensor.ts'
import { EventLoopSensor } from '../../../server/data/health/loop-sensor.ts'

const incarnation = asIncarnation(1)
const TICK_MS = 100
const TICKS_PER_SECOND = 1000 / TICK_MS
/** A link is silent if nothing has arrived for this long. */
const SILENCE_MS = 500

/** A link whose other end answers each probe after `roundTripMs`, or never if that is null. */
class Link {
  readonly sensor = new LinkSensor(incarnation, 0)
  roundTripMs: number | null
  /** Whether the probes have waited behind bulk data. */
  wasQueued = false
  nowMs = 0
  #answers: { sentAtMs: number; dueMs: number }[] = []

  constructor(roundTripMs: number) {
    this.roundTripMs = roundTripMs
  }

  /** Returns whether the sensor wants to dial again. */
  breakConnection({ isRefused = false, afterMs = 0 } = {}): boolean {
    return this.sensor.onDown(isRefused, this.nowMs + afterMs)
  }

  /** Runs for some ticks, and returns each state that was reported after one. */
  runTicks(ticks: number, stepMs = TICK_MS): Set<string | undefined> {
    const states = new Set<string | undefined>()
    for (let i = 0; i < ticks; i++) {
      this.nowMs += stepMs
      for (const { sentAtMs, dueMs } of this.#answers)
        if (dueMs <= this.nowMs) this.sensor.onAnswer(sentAtMs, dueMs, this.wasQueued)
      this.#answers = this.#answers.filter(({ dueMs }) => dueMs > this.nowMs)
      const sendsProbe = this.sensor.onTick({ stepMs, silenceMs: SILENCE_MS, isProbedOften: true })
      if (sendsProbe && this.roundTripMs !== null)
        this.#answers.push({ sentAtMs: this.nowMs, dueMs: this.nowMs + this.roundTripMs })
      states.add(this.sensor.health?.state)
    }
    return states
  }
}

/**
 * Returns a link that has run for six seconds, and checks that it was never silent. It reports no state
 * (undefined) until its first probes are answered.
 */
function warmedUpLink(roundTripMs = 1): Link {
  const link = new Link(roundTripMs)
  expect(link.runTicks(6 * TICKS_PER_SECOND)).toEqual(new Set([undefined, 'answers']))
  return link
}

describe('a link', () => {
  test('is silent after half a second, and answers again as soon as a message arrives', () => {
    const link = warmedUpLink()
    link.roundTripMs = null
    link.sensor.onHeard()
    expect(link.runTicks(SILENCE_MS / TICK_MS)).toEqual(new Set(['answers']))
    expect(link.runTicks(1)).toEqual(new Set(['silent']))
    link.sensor.onHeard()
    expect(link.runTicks(1)).toEqual(new Set(['answers']))
  })

  test('to a far server is not silent although its round trip takes 800 ms', () => {
    expect(warmedUpLink(800).sensor.health).toMatchObject({ roundTripMs: 800, shortestMs: 800 })
  })

  test('is not silent while other traffic arrives', () => {
    const link = warmedUpLink()
    link.roundTripMs = null
    for (let i = 0; i < 50; i++) {
      link.sensor.onHeard()
      expect(link.runTicks(1)).toEqual(new Set(['answers']))
    }
  })

  test('is not silent at the first tick after a suspension, which runs before the answer is read', () => {
    const link = warmedUpLink()
    // With ticks of 400 ms, one probe is unanswered when the process is suspended for a minute.
    link.runTicks(2, 400)
    link.roundTripMs = null
    link.runTicks(1, 400)
    link.nowMs += 60_000
    expect(link.runTicks(1, 400)).toEqual(new Set(['answers']))
  })

  test('shows a lasting delay, but neither a spike nor the queue of bulk data', () => {
    const link = warmedUpLink()
    // A spike of three ticks.
    link.roundTripMs = 300
    link.runTicks(3)
    link.roundTripMs = 1
    link.runTicks(5)
    expect(link.sensor.health?.roundTripMs).toBe(1)

    // Three seconds in which the probes wait behind bulk data.
    Object.assign(link, { roundTripMs: 200, wasQueued: true })
    link.runTicks(30)
    expect(link.sensor.health?.roundTripMs).toBe(1)

    // The same delay goes on without bulk data.
    link.wasQueued = false
    link.runTicks(15)
    expect(link.sensor.health).toMatchObject({ state: 'answers', roundTripMs: 200, shortestMs: 1 })
  })

  test('has jitter after two spikes, but not after one', () => {
    const link = warmedUpLink()
    /** Keeps this round trip for a few probes, and returns the reported jitter. */
    const jitterAfter = (roundTripMs: number) => {
      link.roundTripMs = roundTripMs
      link.runTicks(12)
      return link.sensor.health?.jitterMs
    }
    // A spike counts when it has ended.
    expect(jitterAfter(300)).toBeUndefined()
    expect(jitterAfter(1)).toBeUndefined()
    expect(jitterAfter(200)).toBeUndefined()
    // The jitter is the smaller spike, less the usual round trip.
    expect(jitterAfter(1)).toBe(200 - 1)
  })

  test('that breaks is dialled again three times in a row, and then no more', () => {
    const link = warmedUpLink()
    for (let redial = 1; redial <= 3; redial++) expect(link.breakConnection(), `redial ${redial}`).toBe(true)
    expect(link.breakConnection()).toBe(false)
  })

  test('stays refused although late bytes of the dead process arrive', () => {
    const link = warmedUpLink()
    link.breakConnection({ isRefused: true, afterMs: 1 })
    link.roundTripMs = null
    link.sensor.onHeard()
    expect(link.runTicks(20)).toEqual(new Set(['refuses']))
  })

  test('that has never answered does not count as refused, because the refusal may be about an earlier incarnation', () => {
    const link = new Link(1)
    link.breakConnection({ isRefused: true })
    expect(link.sensor.health).toBeNull()
  })
})

describe('a disk', () => {
  /** Runs some ticks, and ends each probe sync after `syncMs`. Returns the number of probe syncs. */
  function probesIn(
    ticks: number,
    disk: DiskSensor,
    { syncMs = 1, isSpare = false, isWriting = false } = {},
  ) {
    let probes = 0
    for (let i = 0; i < ticks; i++) {
      if (!disk.onTick({ stepMs: TICK_MS, isSpare, isWriting })) continue
      probes++
      disk.onSync()(syncMs)
    }
    return probes
  }

  test('of a healthy idle member is never probed, and that of a spare twice a minute', () => {
    expect(probesIn(60 * TICKS_PER_SECOND, new DiskSensor())).toBe(0)
    expect(probesIn(60 * TICKS_PER_SECOND, new DiskSensor(), { isSpare: true })).toBe(2)
  })

  test('is probed once a second while a store is being written', () => {
    expect(probesIn(3 * TICKS_PER_SECOND, new DiskSensor(), { isWriting: true })).toBe(3)
  })

  test('ignores a spike, shows lasting slowness, and is probed until it is fast again', () => {
    const disk = new DiskSensor()
    const endSyncAfter = (ms: number) => disk.onSync()(ms)

    // `syncMs` is the median of seven samples, which begin as 0. One quick probe shows that this is a spike.
    endSyncAfter(900)
    expect(probesIn(10 * TICKS_PER_SECOND, disk)).toBe(1)
    expect(disk.syncMs).toBe(0)

    // Now the probes are slow, too.
    endSyncAfter(200)
    probesIn(10 * TICKS_PER_SECOND, disk, { syncMs: 200 })
    expect(disk.syncMs).toBe(200)

    // It takes four quick probes to change the median of seven.
    expect(probesIn(10 * TICKS_PER_SECOND, disk)).toBe(4)
    expect(disk.syncMs).toBe(1)
  })

  test('shows the age of a running sync, and begins no second one', () => {
    const disk = new DiskSensor()
    const onEnded = disk.onSync()
    // The age counts from the first tick, so 21 ticks make it 2,000 ms.
    expect(probesIn(21, disk, { isSpare: true })).toBe(0)
    expect(disk.runningMs).toBe(2000)
    expect(disk.syncMs).toBe(2000)
    onEnded(2000)
    expect(disk.runningMs).toBe(0)
    expect(disk.syncMs).toBe(0) // once it has ended, one slow sync is only a spike
  })
})

// The sensor asks for a median delay of 35 ms, and each timer runs after 200 ms, which is 165 ms late. That
// counts as lag in an idle process, and as load in a busy one.
test.each([
  { cpuShare: 0.05, expected: { lagMs: 165, loadMs: 0, isBusy: false } },
  { cpuShare: 0.9, expected: { lagMs: 0, loadMs: 165, isBusy: true } },
])('timers that run every 200 ms with $cpuShare of one CPU give $expected', ({ cpuShare, expected }) => {
  const loop = new EventLoopSensor()
  const at = (nowMs: number) => ({ nowMs, cpuMs: nowMs * cpuShare })
  for (let nowMs = 0; nowMs < 3000; nowMs += 200)
    loop.onTimer(loop.onTick(nowMs) ?? 0, at(nowMs), at(nowMs + 200))
  expect({ lagMs: loop.lagMs, loadMs: loop.loadMs, isBusy: loop.isBusy }).toEqual(expected)
})

test('the available CPU share follows a quota that the process reaches, but not one pause', () => {
  const loop = new EventLoopSensor()
  let now = { nowMs: 0, cpuMs: 0, activeMs: 0 }
  const shareAfter = (seconds: number, each: { cpuMs: number; activeMs: number }) => {
    for (let second = 0; second < seconds; second++) {
      const began = now
      now = { nowMs: now.nowMs + 1000, cpuMs: now.cpuMs + each.cpuMs, activeMs: now.activeMs + each.activeMs }
      loop.onTimer(35, began, now)
    }
    return loop.availableCpuShare
  }
  expect(shareAfter(5, { cpuMs: 1000, activeMs: 1000 })).toBe(1)
  expect(shareAfter(1, { cpuMs: 10, activeMs: 1000 })).toBe(1)
  expect(shareAfter(5, { cpuMs: 20, activeMs: 100 })).toBe(1)
  expect(shareAfter(2, { cpuMs: 100, activeMs: 1000 })).toBeCloseTo(0.1)
  expect(shareAfter(5, { cpuMs: 20, activeMs: 100 })).toBeLessThan(0.15)
  expect(shareAfter(60, { cpuMs: 20, activeMs: 100 })).toBe(1)
})

test('a report has changed only if a state or the set of links differs, or a number differs much', () => {
  const reportOf = (own: Partial<HealthReport> = {}, link: Partial<LinkHealth> = {}): HealthReport => ({
    server: asServerId('n1'),
    incarnation,
    syncMs: 1,
    isDiskHung: false,
    lagMs: 0,
    loadMs: 0,
    isBusy: false,
    links: {
      [asServerId('n2')]: { incarnation, state: 'answers', roundTripMs: 80, shortestMs: 80, ...link },
    },
    ...own,
  })
  const published = reportOf()
  expect(classifyHealthReportChange(published, null)).toBe('state')
  // A duration must change by at least 10 ms, and by a factor of 1.3. From 1 to 9 ms misses the first
  // condition, and from 80 to 100 ms misses the second.
  expect(classifyHealthReportChange(reportOf({ syncMs: 9 }, { roundTripMs: 100 }), published)).toBe('nothing')
  expect(classifyHealthReportChange(reportOf({ syncMs: 12 }), published)).toBe('numbers')
  expect(classifyHealthReportChange(reportOf({ links: {} }), published)).toBe('numbers')
  expect(classifyHealthReportChange(reportOf({}, { state: 'silent' }), published)).toBe('state')
  expect(classifyHealthReportChange(reportOf({ isDiskHung: true }), published)).toBe('state')
  expect(classifyHealthReportChange(reportOf({ incarnation: asIncarnation(2) }), published)).toBe('state')
})
