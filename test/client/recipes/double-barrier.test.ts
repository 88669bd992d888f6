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
  const participantCount = 1
  const inside = await enterBarrier(slow, '/barrier', participantCount)

  // Just before `slow` lists the participants, its round ends, and `other` enters the next round.
  let nextRound: number | null = null
  vi.spyOn(slow, 'getChildren').mockImplementationOnce(async (path) => {
    await other.sync()
    for (const name of await other.getChildren(path)) await other.delete(`${path}/${name}`)
    await other.setData(path, null) // this raises the dataVersion, which is the number of the round
    nextRound = (await enterBarrier(other, path, participantCount)).round
    await slow.sync()
    return slow.getChildren(path)
  })

  // `other` never leaves, so this call would hang if it waited for `other`.
  await inside.leave()
  expect(nextRound).toBe(inside.round + 1)
})
