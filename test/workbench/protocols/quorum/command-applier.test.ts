import { expect, test } from 'vitest'
import { CommandApplier } from '../../../../workbench/protocols/quorum/command-applier.ts'
import { handScheduler } from '../../../support/scheduler.ts'

test('committed programs run one in each iteration, and nothing overtakes them', () => {
  const { scheduler, clock, iterate } = handScheduler()
  const applier = new CommandApplier(scheduler)
  const ran: string[] = []
  /** Commits a command that takes `ms` to apply. One that takes any time stands for a Redis program. */
  const commit = (name: string, ms: number) =>
    applier.run(
      () => {
        clock.ms += ms
        ran.push(name)
      },
      { mayBeLong: ms > 0 },
    )
  commit('put', 0)
  commit('first', 90)
  commit('second', 90)
  commit('read', 0)

  expect(ran).toEqual(['put'])
  iterate()
  expect(ran).toEqual(['put', 'first'])
  iterate()
  expect(ran).toEqual(['put', 'first', 'second'])
  iterate()
  expect(ran).toEqual(['put', 'first', 'second', 'read'])
  expect(applier.count).toBe(0)
})
