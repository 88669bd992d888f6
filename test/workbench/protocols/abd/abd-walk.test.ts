/**
 * Random walks over bare ABD cores, with lost, late and repeated messages, power cuts and lost disks. A walk
 * is a sequence of random steps. Members are numbered from 0, and `group.wire` holds the messages in flight.
 */
import { expect, test } from 'vitest'
import type { RequestId } from '../../../../protocol/ids.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'
import { AbdGroup } from './abd-group.ts'

const WALKS = Number(process.env['WALKS'] ?? 200)
const STEPS = 400
const REQUESTS_MAX = 20
const TICK_MS = 20
const FAULT_FREE_TICK_COUNT = 6
const FAULT_FREE_TICK_MS = 100

/** Lets each member sync and tick several times, and delivers every message. */
function runWithoutFaults(group: AbdGroup, members: readonly number[]): void {
  for (let i = 0; i < FAULT_FREE_TICK_COUNT; i++)
    for (const member of members) {
      group.sync(member)
      group.tick(member, FAULT_FREE_TICK_MS)
      while (group.wire.length > 0) group.deliverLate(group.wire.splice(0))
    }
}

/** Runs and checks one walk. Returns how many requests are known to have succeeded. */
function walk(seed: number, { writesBack }: { readonly writesBack: boolean }): number {
  const rng = new Rng(seed)
  const memberCount = rng.pick([2, 3, 3, 3, 4, 5])
  const limits = { roundBytesMax: rng.pick([4, 1000]), inFlightBytesMax: rng.pick([2000, 100_000]) }
  const group = new AbdGroup({ memberCount, writesBack, limits })
  const members = Array.from({ length: memberCount }, (_, member) => member)
  /** The chance of delivery on each link. The links differ, so that members fall behind. */
  const deliveryChances = members.map(() => members.map(() => 0.05 + rng.fraction() ** 2))
  /** For each member, the requests that it got since its last start. It must answer all of them. */
  const awaitedRequests = members.map((): RequestId[] => [])
  let requestCount = 0
  let hasLostDisk = false

  const sendRequest = (member: number) => {
    const key = rng.pick(['a', 'a', 'b'])
    const value = rng.chance(0.1) ? null : `value ${requestCount}`
    const event = rng.chance(0.65) ? group.reading(key) : group.writing(value, key)
    requestCount++
    awaitedRequests[member]?.push(event.request)
    group.step(member, event)
    // Otherwise the iteration stays open, so that the request shares a round with later ones.
    if (rng.chance(0.6)) group.iterate(member)
  }
  const deliver = () => {
    if (group.wire.length === 0) return
    const parcel = rng.pick(group.wire)
    if (!rng.chance(deliveryChances[parcel.from]?.[parcel.to] ?? 1)) return
    // 3 % of the messages stay on the wire to be repeated, and 5 % of the deliveries are lost.
    if (rng.chance(0.97)) group.wire.splice(group.wire.indexOf(parcel), 1)
    if (rng.chance(0.95)) group.deliverLate([parcel])
  }
  const restart = (member: number) => {
    awaitedRequests[member] = []
    // At most one disk is lost, and only if the other members are a majority.
    if (hasLostDisk || memberCount < 3 || rng.chance(0.9)) return group.cutPower(member)
    hasLostDisk = true
    group.loseDisk(member)
  }

  for (let i = 0; i < STEPS; i++) {
    const member = rng.pick(members)
    // The thresholds are cumulative: 5 % of the steps are requests, the next 8 % are syncs, and so on.
    const percentile = 100 * rng.fraction()
    if (percentile < 5 && requestCount < REQUESTS_MAX) sendRequest(member)
    else if (percentile < 13) group.sync(member)
    else if (percentile < 16) group.tick(member, TICK_MS)
    else if (percentile < 16.5) restart(member)
    else if (percentile < 17) group.iterate(member, { type: 'peer-down', member: (member + 1) % memberCount })
    else deliver()
  }

  // Once the faults have ended, every request must end long before its member would give up.
  runWithoutFaults(group, members)
  group.assertLinearizable()
  let successCount = 0
  for (const member of members) {
    const core = group.core(member)
    const label = `seed ${seed}, member ${member}`
    // The core has no unfinished work.
    expect(core, label).toMatchObject({ waiting: 0, waitingBytes: 0 })
    expect(core.rounds.size, label).toBe(0)
    expect(core.ownAcks.size, label).toBe(0)
    for (const request of awaitedRequests[member] ?? []) {
      const result = group.resultOf(request) ?? expect.fail(`${label}: request ${request} has no reply`)
      // `core.refusal` says why a member does not serve, for example because it has lost its disk.
      const hasFailed = result.type === 'failure'
      expect(hasFailed, `${label}: a request fails exactly if its member refuses to serve`).toBe(
        core.refusal !== null,
      )
      if (!hasFailed) successCount++
    }
  }
  return successCount
}

test('random walks are linearizable, and every request ends', () => {
  let successCount = 0
  for (let seed = 1; seed <= WALKS; seed++) successCount += walk(seed, { writesBack: true })
  expect(successCount, 'the walks have done some work').toBeGreaterThan(WALKS)
}, 600_000)

test('such walks find a non-linearizable history if the write-back is left out', () => {
  expect(() => {
    for (let seed = 1; seed <= 1000; seed++) walk(seed, { writesBack: false })
  }).toThrow(/^not-linearizable/)
})
