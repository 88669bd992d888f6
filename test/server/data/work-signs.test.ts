/**
 * A work sign is a message by which a busy server shows that it still makes progress. The receiver may then
 * excuse the server's silence, which keeps the connection open. These tests count the signs and the excuses.
 */

import { expect, test } from 'vitest'
import { asIncarnation, asServerId } from '../../../protocol/ids.ts'
import type { WorkSign } from '../../../protocol/peer-messages.ts'
import { WallClockSensor } from '../../../server/data/health/clock-sensor.ts'
import { type DataServerForHealth, HealthMonitor } from '../../../server/data/health/health-monitor.ts'
import {
  type DataServerForWorkSigns,
  HELD_AFTER_MS,
  WorkSigns,
} from '../../../server/data/health/work-signs.ts'

const [N1, N2] = [asServerId('n1'), asServerId('n2')]
const incarnation = asIncarnation(1)
/** The tests advance the clock by this much at a time. It is also the least time between two signs. */
const TICK_MS = 100
const RUN_MS = 5000
/** This much work makes the server read its clock, and send a sign if one is due. */
const WORK_UNITS = 1000

/** Connects the signs of n1 to the monitor of n2. Each has only the parts of a server that it uses. */
function twoServers() {
  const clock = { ms: 0 }
  const seen = { signs: 0, excuses: 0 }
  const environment = { clock: { nowMs: () => clock.ms }, timers: { after: () => {} } }
  const shared = { environment, iteration: { schedule: () => {} } }
  const members = [{ server: N1 }, { server: N2 }]
  const monitor = new HealthMonitor({
    ...shared,
    id: N2,
    options: { onHealth: () => false, noticesCutOff: false },
    hasStorageFailed: () => false,
    wallClock: new WallClockSensor(() => []),
    view: { map: {}, chains: [{ members, joining: null }] },
    replicas: { incarnation },
    durability: () => 'sync',
    configs: {},
    outgoing: { toServer: () => {}, sender: { excuseSilence: () => seen.excuses++ } },
    onBusy: () => {},
  } as unknown as DataServerForHealth)
  monitor.learnIncarnation(N1, incarnation)
  monitor.onTick(TICK_MS, TICK_MS) // the monitor begins to watch n1
  const send = (_: string, sign: WorkSign) => {
    seen.signs++
    monitor.onWorkSign(sign)
  }
  const work = new WorkSigns({
    ...shared,
    id: N1,
    options: { onWorkSign: () => {}, workSignCarrier: { replacesUsualLinks: true, send } },
    replicas: { incarnation },
    interruptions: { noticePause: () => {} },
    probedServers: () => [N2],
  } as unknown as DataServerForWorkSigns)
  work.onTick()
  return { clock, seen, work }
}

test('work signs excuse no silence while the event loop keeps running', () => {
  const { clock, seen, work } = twoServers()
  for (; clock.ms < RUN_MS; clock.ms += TICK_MS) {
    work.advance(WORK_UNITS)
    work.endIteration()
    work.onTick()
  }
  expect(seen).toEqual({ signs: RUN_MS / TICK_MS, excuses: 0 })
})

test('work signs excuse a silence once the event loop has been blocked for a second', () => {
  const { clock, seen, work } = twoServers()
  // The work advances, but no iteration ends and no tick comes.
  for (; clock.ms < RUN_MS; clock.ms += TICK_MS) work.advance(WORK_UNITS)
  // Each sign is an excuse, except for those of the first second.
  expect(seen).toEqual({ signs: RUN_MS / TICK_MS, excuses: (RUN_MS - HELD_AFTER_MS) / TICK_MS })
})
