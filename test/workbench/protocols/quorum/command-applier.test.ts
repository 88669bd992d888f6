import { expect, test } from 'vitest'
import { CommandApplier } from '../../../../workbench/protocols/quorum/command-applier.ts'
import { handScheduler } from '../../../support/scheduler.ts'

/** This is more than the time that the scheduler gives to one iteration. */
const LONG_COMMAND_MS = 90

test('long commands run one in each iteration of the event loop, and short ones do not overtake them', () => {
  const { scheduler, clock, iterate } = handScheduler()
  const applier = new CommandApplier(scheduler)
  const ran: string[] = []
  const commitShort = (name: string) => applier.run(() => void ran.push(name), { mayBeLong: false })
  /** Commits a slow command, such as a Redis script. */
  const commitLong = (name: string) => {
    const command = () => {
      clock.ms += LONG_COMMAND_MS
      ran.push(name)
    }
    applier.run(command, { mayBeLong: true })
  }
  commitShort('put')
  commitLong('first script')
  commitLong('second script')
  commitShort('read')

  expect(ran, 'a short command runs at once if nothing waits').toEqual(['put'])
  iterate()
  expect(ran).toEqual(['put', 'first script'])
  iterate()
  expect(ran).toEqual(['put', 'first script', 'second script'])
  iterate()
  expect(ran).toEqual(['put', 'first script', 'second script', 'read'])
  expect(applier.count, 'nothing waits').toBe(0)
})
