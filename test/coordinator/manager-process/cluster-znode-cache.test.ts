import { afterEach, beforeEach, expect, test } from 'vitest'
import { type CoordinatorClient, coordinator } from '../../../client/coordinator/client.ts'
import { CoordinatorError } from '../../../client/coordinator/errors.ts'
import { ClusterZnodeCache } from '../../../coordinator/manager-process/cluster-znode-cache.ts'
import { TinyCoordinator } from './tiny-coordinator.ts'

let zk: TinyCoordinator
let client: CoordinatorClient

beforeEach(async () => {
  zk = new TinyCoordinator()
  await zk.start()
  client = coordinator({ servers: zk.address })
  for (const folder of ['servers', 'chains', 'drain']) await client.ensurePath(`/catenary/${folder}`)
})
afterEach(async () => {
  await client.close()
  await zk.stop()
})

async function register(id: string): Promise<void> {
  const registration = { server: id, incarnation: 1, host: 'h', port: 1, httpPort: 2, zone: id, dataId: id }
  await client.create(`/catenary/servers/${id}`, JSON.stringify(registration))
}

/** Wraps the client so that each request decrements `countdown.left`, and the one that reaches 0 fails. */
function clientThatBreaks(countdown: { left: number }): CoordinatorClient {
  return new Proxy(client, {
    get(target, name) {
      const member = Reflect.get(target, name)
      if (typeof member !== 'function') return member
      return (...args: unknown[]) => {
        countdown.left--
        if (countdown.left === 0)
          return Promise.reject(new CoordinatorError('CONNECTION_LOSS', 'connection lost'))
        return member.apply(target, args)
      }
    },
  })
}

test('wherever the connection breaks while the tree is read, the next refresh shows all that is there', async () => {
  let failedRefreshes = 0
  // Break the first request of a refresh, then the second, and so on, until a refresh needs fewer requests.
  for (let request = 1; ; request++) {
    const countdown = { left: Number.POSITIVE_INFINITY }
    const cache = new ClusterZnodeCache(clientThatBreaks(countdown), () => {})
    const before = await cache.refresh()
    await register(`n${request}`)
    await expect.poll(() => cache.isStale).toBe(true)

    countdown.left = request
    const hasFailed = await cache.refresh().then(
      () => false,
      () => true,
    )
    if (hasFailed) failedRefreshes++

    const { servers } = await cache.refresh()
    expect([...servers.keys()]).toContain(`n${request}`)
    expect(servers.size).toBe(before.servers.size + 1)
    if (!hasFailed) break
  }
  expect(failedRefreshes, 'one at the list of servers, one at the new registration').toBe(2)
})

test('an invalid order to move slots that is corrected in place appears at the next refresh', async () => {
  const path = '/catenary/slots/order-1'
  await client.ensurePath('/catenary/slots')
  await client.create(path, 'not an order')
  let changes = 0
  const cache = new ClusterZnodeCache(client, () => changes++)
  expect((await cache.refresh()).slotOrders).toEqual([])

  await client.setData(path, JSON.stringify({ to: 'c1', slots: [[0, 99]] }))
  await expect.poll(() => changes).toBe(1)
  expect((await cache.refresh()).slotOrders).toEqual([{ name: 'order-1', to: 'c1', slots: [[0, 99]] }])
})
