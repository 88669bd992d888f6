/** Tests the zxid floor: a number in a znode, to which the leader raises the zxid of later writes. */
import { expect, test } from 'vitest'
import { CLUSTER_ZNODE_PATHS } from '../../../runtime/cluster-znodes.ts'
import { Ensemble } from '../../workbench/sim/ensemble.ts'

/** A floor is a wall-clock time in microseconds. It is valid from 1e15 to 4e15, written as plain digits. */
const FLOOR = 1_800_000_000_000_000
const FLOOR_PATH = CLUSTER_ZNODE_PATHS.zxidFloor
const SEED = 1
const SECOND_US = 1e6

/** Starts three simulated coordinators, and creates the floor's znode without a value. */
async function start() {
  const ensemble = new Ensemble(SEED, { settings: { snapshotEntries: 20 } })
  const leader = await ensemble.elected()
  const session = ensemble.session('client-1', { at: [leader], timeoutMs: 30_000 })
  await session.ask(async (client) => {
    await client.create('/catenary', null)
    await client.create(FLOOR_PATH, null)
  })
  /** Writes the floor, gives the leader a second, and returns the zxid of a write after that. */
  const zxidAfterFloor = async (floor: string | number) => {
    await session.ask((client) => client.setData(FLOOR_PATH, String(floor)))
    await ensemble.scheduler.runUntil(ensemble.scheduler.nowUs + SECOND_US, () => false)
    return (await session.ask((client) => client.setData('/catenary', null))).mzxid
  }
  return { ensemble, leader, session, zxidAfterFloor }
}

test('ZxidMonotone: zxids continue from the floor, also after a snapshot and a restart', async () => {
  const { ensemble, leader, session, zxidAfterFloor } = await start()
  // One follower misses the raise, and must later learn of it from a snapshot.
  const absent = ensemble.members.find((name) => name !== leader) ?? expect.fail('there is no follower')
  ensemble.processOf(absent).crash('stop')
  const raised = await zxidAfterFloor(FLOOR)
  expect(raised).toBeGreaterThan(FLOOR)
  for (let i = 0; i < 100; i++) await session.ask((client) => client.setData('/catenary', null))
  // The zxid has grown only by the 100 writes above and the two writes of `zxidAfterFloor`.
  const lastZxid = raised + 100 + 2
  expect(await zxidAfterFloor(FLOOR - 1000), 'a lower floor changes nothing').toBe(lastZxid)

  // The raise is among the first few log entries. A snapshot beyond the log index 50 therefore includes it.
  expect(ensemble.at(leader).member?.status().snapshotIndex).toBeGreaterThan(50)
  ensemble.processOf(leader).crash('stop')
  for (const name of [absent, leader]) ensemble.at(name).start()
  // The next leader's first entry takes a zxid, too.
  await ensemble.waitUntil('all three members have the same, later zxid', () => {
    const zxids = ensemble.trees.map(({ zxid }) => zxid)
    return zxids.length === 3 && new Set(zxids).size === 1 && (zxids[0] ?? 0) > lastZxid
  })
  expect(ensemble.bugs).toEqual([])
})

test('the zxid is never raised to a floor that is out of range or malformed', async () => {
  const { zxidAfterFloor } = await start()
  const invalidFloors = {
    tooLow: 5000,
    tooHigh: Number.MAX_SAFE_INTEGER,
    withExponent: '1.8e15',
    negative: -FLOOR,
    notANumber: 'soon',
  }
  // This test makes only a few writes, so a zxid of 1000 or more would show a raise.
  for (const [what, floor] of Object.entries(invalidFloors))
    expect(await zxidAfterFloor(floor), what).toBeLessThan(1000)
  expect(await zxidAfterFloor(FLOOR)).toBeGreaterThan(FLOOR)
})
