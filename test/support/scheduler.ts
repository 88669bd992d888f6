import { Scheduler } from '../../server/scheduler.ts'

/** Makes a scheduler without a server. The test moves its clock and ends its iterations. */
export function handScheduler() {
  const clock = { ms: 0 }
  const scheduler = new Scheduler({ nowMs: () => clock.ms, needsEnd: () => {}, beforeWork: () => {} })
  const iterate = () => {
    scheduler.runWaiting()
    scheduler.endIteration()
  }
  return { scheduler, clock, iterate }
}
