import { ClientWorkScheduler } from '../../server/data/scheduler.ts'

/**
 * Creates a server's scheduler without the server. The test advances its clock, and ends each iteration of
 * the event loop by hand.
 */
export function handScheduler() {
  const clock = { ms: 0 }
  const accepted = { count: 0 }
  const scheduler = new ClientWorkScheduler({
    nowMs: () => clock.ms,
    needsEnd: () => {},
    acceptedCount: () => accepted.count,
    beforeWork: () => {},
  })
  const iterate = () => {
    scheduler.runWaiting()
    scheduler.endIteration()
  }
  return { scheduler, clock, accepted, iterate }
}
