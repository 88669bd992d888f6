/**
 * Tests what simulated servers report about themselves and each other. The manager is paused, so that no
 * member leaves and the reports alone are tested.
 */

import { afterAll, expect, test, vi } from 'vitest'
import type { HealthReport } from '../../../protocol/health.ts'
import { ClusterMembershipAgent } from '../../../server/data/membership/membership.ts'
import { SimCluster } from '../../../workbench/sim/cluster.ts'
import { FAULT_FREE_ENVIRONMENT } from '../../../workbench/sim/cluster-shape.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import type { SimDataServer } from '../../../workbench/sim/server/sim-data-server.ts'

const reportHealthSpy = vi.spyOn(ClusterMembershipAgent.prototype, 'reportHealth')
afterAll(() => reportHealthSpy.mockRestore())

async function startCluster() {
  reportHealthSpy.mockClear()
  const shape = { coordinators: 1, servers: 4, sessionTimeoutMs: 30_000 }
  // A cut connection stays open for 5 s, so the servers must notice the silence by themselves.
  const environment = { ...FAULT_FREE_ENVIRONMENT, breakAfterUs: [5e6, 5e6] } as const
  const cluster = new SimCluster({ rng: new Rng(1), environment, shape: { ...shape, thinkMs: [50, 150] } })
  expect(await cluster.begin()).toBe(true)
  await cluster.runForSeconds(3)
  for (const name of cluster.managers.keys()) cluster.process(name)?.pause()
  const [head, middle, tail] = cluster.members() as [SimDataServer, SimDataServer, SimDataServer]
  return { cluster, head, middle, tail }
}

const reportsOf = ({ id }: SimDataServer): HealthReport[] =>
  reportHealthSpy.mock.calls.flatMap(([report]) => (report.server === id ? [report] : []))
const newestReport = (server: SimDataServer) => reportsOf(server).at(-1)
/** What `from` says about `to` in its newest report: it `answers`, is `silent`, or `refuses` to connect. */
const linkState = (from: SimDataServer, to: SimDataServer) => newestReport(from)?.links[to.id]?.state
const hasReportedBadLink = (server: SimDataServer) =>
  reportsOf(server).some(({ links }) => Object.values(links).some(({ state }) => state !== 'answers'))

test('a healthy cluster measures all links, also those of its spare, and then writes no report', async () => {
  const { cluster } = await startCluster()
  for (const server of cluster.servers) {
    const others = cluster.servers.filter((other) => other !== server).map(({ id }) => id)
    expect(Object.keys(newestReport(server)?.links ?? {}).sort()).toEqual(others)
  }
  reportHealthSpy.mockClear()
  await cluster.runForSeconds(5)
  expect(reportHealthSpy).not.toHaveBeenCalled()
})

test('a killed server is reported within 20 ms', async () => {
  const { cluster, head, middle, tail } = await startCluster()
  tail.crash()
  await cluster.runForSeconds(0.02)
  expect(linkState(head, tail)).toBe('refuses')
  expect(linkState(middle, tail)).toBe('refuses')
})

test('a paused server is reported as silent within 0.7 s, and reports no fault when it resumes', async () => {
  const { cluster, head, middle, tail } = await startCluster()
  middle.process.pause()
  await cluster.runForSeconds(0.7)
  expect(linkState(head, middle)).toBe('silent')
  expect(linkState(tail, middle)).toBe('silent')
  await cluster.runForSeconds(3)
  middle.process.resume()
  await cluster.runForSeconds(1)
  expect(linkState(head, middle)).toBe('answers')
  expect(linkState(tail, middle)).toBe('answers')
  expect(hasReportedBadLink(middle)).toBe(false)
  expect(reportsOf(middle).filter(({ isDiskHung, lagMs }) => isDiskHung || lagMs > 0)).toEqual([])
})

test('a cut in one direction is reported by both ends', async () => {
  const { cluster, head, middle, tail } = await startCluster()
  cluster.network.cut(middle.id, head.id)
  await cluster.runForSeconds(0.7)
  expect(linkState(head, middle)).toBe('silent')
  expect(linkState(middle, head)).toBe('silent')
  expect(hasReportedBadLink(tail)).toBe(false)
})

test('a hung disk is reported within 2.5 s, and its recovery within 1 s', async () => {
  const { cluster, head, middle } = await startCluster()
  middle.disk.hang()
  await cluster.runForSeconds(2.5)
  expect(newestReport(middle)?.isDiskHung).toBe(true)
  expect(newestReport(head)?.isDiskHung).toBe(false)
  expect(hasReportedBadLink(head)).toBe(false)
  middle.disk.release()
  await cluster.runForSeconds(1)
  expect(newestReport(middle)?.isDiskHung).toBe(false)
  expect(newestReport(middle)?.syncMs).toBeLessThan(20) // the hung sync no longer counts
})

test('a server reports its own slow syncs, and that its process hardly runs', async () => {
  const { cluster, head, tail } = await startCluster()
  head.disk.extraUs = 200_000 // for each sync
  tail.process.throttle(10, 200) // it runs for 10 ms of every 200
  await cluster.runForSeconds(3)
  expect(newestReport(head)?.syncMs).toBeGreaterThan(190)
  // The tail's event loop lags, although it has little work.
  expect(newestReport(tail)?.lagMs).toBeGreaterThan(100)
  expect(newestReport(tail)?.isBusy).toBe(false)
  expect(hasReportedBadLink(head)).toBe(false)
})
