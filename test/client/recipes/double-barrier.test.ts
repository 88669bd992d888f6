import { expect, onTestFinished, test, vi } from 'vitest'
import { enterBarrier } from '../../../client/recipes/double-barrier.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { World } from './world.ts'

useCountedTime()

test('a process that leaves does not wait for a process of the next round', async () => {
  const world = await World.start()
  onTestFinished(() => world.stop())
  const slow = world.client()
  const other = world.client()
  const inside = await enterBarrier(slow, '/barrier', 1)

  // Just before the slow process lists the participants, its round ends, and another process enters the next.
  vi.spyOn(slow, 'getChildren').mockImplementationOnce(async (path) => {
    await other.sync()
    for (const name of await other.getChildren(path)) await other.delete(`${path}/${name}`)
    await other.setData(path, null)
    await enterBarrier(other, path, 1)
    await slow.sync()
    return slow.getChildren(path)
  })

  await expect(inside.leave()).resolves.toBeUndefined()
})
