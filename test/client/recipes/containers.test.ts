/** Tests that the recipes leave no parents behind, on coordinators that delete empty containers at once. */
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { acquireLock, acquireSimpleLock, becomeLeader, joinGroup } from '../../../client/recipes/index.ts'
import { eventually } from '../../coordinator/process/ensemble.ts'
import { World } from './world.ts'

let world: World
beforeAll(async () => {
  world = await World.start({ containerCheckMs: 20 })
})
afterAll(() => world.stop())

test.each([acquireLock, acquireSimpleLock, becomeLeader, joinGroup])(
  '$name leaves only the parents that it has found, and its tokens still grow',
  async (acquire) => {
    const client = world.client()
    const root = `/${acquire.name}`
    await client.ensurePath(root)
    let token = 0
    for (let round = 0; round < 2; round++) {
      const held = await acquire(client, `${root}/orders/7`)
      expect(held.token).toBeGreaterThan(token)
      token = held.token
      await held.release()
      await eventually('the parents are deleted', async () => (await client.getChildren(root)).length === 0)
    }
  },
)

test('a lock is taken although a parent is deleted while its path is being created', async () => {
  const client = world.client()
  const create = client.create.bind(client)
  let deletionCount = 0
  vi.spyOn(client, 'create').mockImplementation(async (path, ...rest) => {
    if (path === '/race/a' && deletionCount++ === 0) await client.delete('/race')
    return create(path, ...rest)
  })
  await using lock = await acquireLock(client, '/race/a')
  expect([lock.signal.aborted, deletionCount]).toEqual([false, 2])
})
