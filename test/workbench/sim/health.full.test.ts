/**
 * Tests what simulated servers report about themselves and each other. The manager is stopped, so that no
 * member leaves and the reports alone are tested.
 */

import { expect, test, vi } from 'vitest'
import type { HealthReport } from '../../../protocol/health.ts'
import { ClusterMembershipAgent } from '../../../server/data/membership/membership.ts'
import { SimCluster } from '../../../workbench/sim/cluster.ts'
import { FAULT_FREE_ENVIRONMENT } from '../../../workbench/sim/cluster-shape.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import type { SimDataServer } from '../../../workbench/sim/server/sim-data-server.ts'

const published = vi.spyOn(ClusterMembershipAgent.prototype, 'reportHealth')

async function begin() {
  published.mockClear()
  const shape = { coordinators: 1, servers: 4, sessionTimeoutMs: 30_000 }
  // A cut connection stays open. If it broke, each end would have to notice the silence by itself.
  const environment = { ...FAULT_FREE_ENVIRONMENT, breakAfterUs: [5e6, 5e6] } as const
  const cluster = new SimCluster({ rng: new Rng(1), environment, shape: { ...shape, thinkMs: [50, 150] } })
  expect(await cluster.begin()).toBe(true)
  await cluster.runForSeconds(3)
  for (const name of cluster.managers.keys()) cluster.process(name)?.pause()
  const [head, middle, tail] = cluster.members() as [SimDataServer, SimDataServer, SimDataServer]
  return { cluster, head, middle, tail }
}

const reportsOf = ({ id }: SimDataServer): HealthReport[] =>
  published.mock.calls.flatMap(([report]) => (report.server === id ? [report] : []))
const newest = (server: SimDataServer) => reportsOf(server).at(-1)
const stateOf = (from: SimDataServer, to: SimDataServer) => newest(from)?.links[to.id]?.state
const hasAccused = (server: SimDataServer) =>
  reportsOf(server).some(({ links }) => Object.values(links).some(({ state }) => state !== 'answers'))

test('a healthy cluster measures all links, also those of its spare, and then writes no report', async () => {
  const { cluster } = await begin()
  for (const server of cluster.servers) expect(Object.keys(newest(server)?.links ?? {})).toHaveLength(3)
  published.mockClear()
  await cluster.runForSeconds(5)
  expect(published).not.toHaveBeenCalled()
})

test('a killed server is reported within milliseconds', async () => {
  const { cluster, head, middle, tail } = await begin()
  tail.crash()
  await cluster.runForSeconds(0.02)
  expect(stateOf(head, tail)).toBe('refuses')
  expect(stateOf(middle, tail)).toBe('refuses')
})

test('a frozen server is silent after half a second, and accuses nobody when it wakes', async () => {
  const { cluster, head, middle, tail } = await begin()
  middle.process.pause()
  await cluster.runForSeconds(0.7)
  expect(stateOf(head, middle)).toBe('silent')
  expect(stateOf(tail, middle)).toBe('silent')
  await cluster.runForSeconds(3)
  middle.process.resume()
  await cluster.runForSeconds(1)
  expect(stateOf(head, middle)).toBe('answers')
  expect(stateOf(tail, middle)).toBe('answers')
  expect(hasAccused(middle)).toBe(false)
  expect(reportsOf(middle).filter(({ isDiskHung, lagMs }) => isDiskHung || lagMs > 0)).toEqual([])
})

test('a cut in one direction is reported by both ends', async () => {
  const { cluster, head, middle, tail } = await begin()
  cluster.network.cut(middle.id, head.id)
  await cluster.runForSeconds(0.7)
  expect(stateOf(head, middle)).toBe('silent')
  expect(stateOf(middle, head)).toBe('silent')
  expect(hasAccused(tail)).toBe(false)
})

test('a hung disk is reported within 2.5 s, and so is its return', async () => {
  const { cluster, head, middle } = await begin()
  middle.disk.hang()
  await cluster.runForSeconds(2.5)
  expect(newest(middle)?.isDiskHung).toBe(true)
  expect(newest(head)?.isDiskHung).toBe(false)
  expect(hasAccused(head)).toBe(false)
  middle.disk.release()
  await cluster.runForSeconds(1)
  expect(newest(middle)?.isDiskHung).toBe(false)
  expect(newest(middle)?.syncMs).toBeLessThan(20)
})

test('slow syncs and a process that hardly runs show in the own report', async () => {
  const { cluster, head, tail } = await begin()
  head.disk.extraUs = 200_000
  tail.process.throttle(10, 200)
  await cluster.runForSeconds(3)
  expect(newest(head)?.syncMs).toBeGreaterThan(190)
  expect(newest(tail)?.lagMs).toBeGreaterThan(100)
  expect(newest(tail)?.isBusy).toBe(false)
  expect(hasAccused(head)).toBe(false)
})
