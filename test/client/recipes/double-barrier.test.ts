import { expect, onTestFinished, test, vi } from 'vitest'
import { enterBarrier } from '../../../client/recipes/double-barrier.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { World } from './world.ts'

useCountedTime()

test('a participant that leaves does not wait for a participant of the next round', async () => {
  const world = await World.start()
  onTestFinished(() => world.stop())
  const slow = world.client()
  const other = world.client()
  const inside = await enterBarrier(slow, '/barrier', 1)

  // Just before `slow` lists the participants, its round ends, and `other` enters the next round.
  let nextRound: number | null = null
  vi.spyOn(slow, 'getChildren').mockImplementationOnce(async (path) => {
    await other.sync()
    for (const name of await other.getChildren(path)) await other.delete(`${path}/${name}`)
    await other.setData(path, null) // the version of the barrier's znode is the number of the round
    nextRound = (await enterBarrier(other, path, 1)).round
    await slow.sync()
    return slow.getChildren(path)
  })

  // `other` never leaves, so this call would hang if it waited for `other`.
  await inside.leave()
  expect(nextRound).toBe(inside.round + 1)
})
