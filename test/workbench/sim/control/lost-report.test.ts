import { expect, test } from 'vitest'
import { ControlWorld } from './control-world.ts'

/** The znode in which n3 reports that it has caught up. */
const REPORT_PATH = '/catenary/chains/c0/synced/n3'

// A joining server has caught up, but its report to the coordinators is lost. Without a second report, the
// chain would wait for ever.
test('a server repeats its reports to coordinators that come back with an old copy', async () => {
  const world = new ControlWorld(1)
  const manager = world.startManager('manager-1')
  for (const name of ['n1', 'n2']) world.startServer(name)
  await world.waitUntil('a chain', () => world.chain() === 'n1 n2')
  const coordinator = world.at('coordinator-1')
  let restoreCopy = null as (() => void) | null
  const n3 = world.startServer('n3')
  // When n3 begins to join, copy the coordinator's data, and stop the manager before it can see n3's report.
  n3.onConfig = ({ joining }) => {
    if (joining === null || restoreCopy !== null) return
    restoreCopy = coordinator.copy()
    manager.process.crash()
  }
  await world.waitUntil('the report', () => world.text(REPORT_PATH) !== null)
  await world.runForSeconds(0.1)

  world.processOf('coordinator-1').crash()
  if (restoreCopy === null) expect.fail('n3 has never begun to join')
  restoreCopy()
  coordinator.start()
  expect(world.text(REPORT_PATH), 'the old copy lacks the report').toBeNull()
  manager.start()
  await world.runForSeconds(20)
  // The order may differ, because n1 or n2 may have lost its session and joined again.
  expect(world.chain().split(' ').sort()).toEqual(['n1', 'n2', 'n3'])
  // n3 must keep its session, because with a new session it would send the report anyway.
  expect(n3.lostSessions).toBe(0)
})
