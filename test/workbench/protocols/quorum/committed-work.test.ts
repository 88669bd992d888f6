import { expect, test } from 'vitest'
import { CommandApplier } from '../../../../workbench/protocols/quorum/command-applier.ts'
import { handScheduler } from '../../../support/scheduler.ts'

test('committed programs run one in each iteration, and nothing overtakes them', () => {
  const { scheduler, clock, iterate } = handScheduler()
  const work = new CommandApplier(scheduler)
  const ran: string[] = []
  const commit = (name: string, ms: number) =>
    work.run(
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
  const seen = [0, 1, 2, 3].map((i) => {
    if (i > 0) iterate()
    return ran.splice(0)
  })
  expect(seen).toEqual([['put'], ['first'], ['second'], ['read']])
  expect(work.count).toBe(0)
})
