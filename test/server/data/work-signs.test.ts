/**
 * A work sign is a message by which a busy server shows that it still makes progress. The receiver may then
 * excuse the server's silence, which keeps the connection open. These tests count the signs and the excuses.
 */

import { expect, test } from 'vitest'
import { asIncarnation, asServerId } from '../../../protocol/ids.ts'
import type { WorkSign } from '../../../protocol/peer-messages.ts'
import { WallClockSensor } from '../../../server/data/health/clock-sensor.ts'
import { type DataServerForHealth, HealthMonitor } from '../../../server/data/health/health-monitor.ts'
import { type DataServerForWorkSigns, WorkSigns } from '../../../server/data/health/work-signs.ts'

const [N1, N2] = [asServerId('n1'), asServerId('n2')]
const incarnation = asIncarnation(1)

/** Connects the signs of n1 to the monitor of n2. Each has only the parts of a server that it uses. */
function twoServers() {
  const seen = { nowMs: 0, signs: 0, excuses: 0 }
  const environment = { clock: { nowMs: () => seen.nowMs }, timers: { after: () => {} } }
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
  monitor.onTick(100, 100)
  const send = (_: string, sign: WorkSign) => {
    seen.signs++
    monitor.onWorkSign(sign)
  }
  const work = new WorkSigns({
    ...shared,
    id: N1,
    options: { onWorkSign: () => {}, workSignCarrier: { replacesUsualLinks: true, send } },
    replicas: { incarnation },
    probedServers: () => [N2],
  } as unknown as DataServerForWorkSigns)
  work.onTick()
  return { seen, work }
}

test('work signs excuse no silence while the event loop keeps running', () => {
  const { seen, work } = twoServers()
  for (; seen.nowMs < 5000; seen.nowMs += 100) {
    work.advance(1000)
    work.endIteration()
    work.onTick()
  }
  // One sign is sent every 100 ms.
  expect(seen).toMatchObject({ signs: 50, excuses: 0 })
})

test('work signs excuse a silence once the event loop has been blocked for a second', () => {
  const { seen, work } = twoServers()
  for (; seen.nowMs < 5000; seen.nowMs += 100) work.advance(1000)
  // One sign is sent every 100 ms. The ten signs of the first second excuse nothing.
  expect(seen).toMatchObject({ signs: 50, excuses: 40 })
})
