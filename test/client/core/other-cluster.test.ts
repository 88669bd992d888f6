/**
 * A server refuses a request with OTHER_CLUSTER if it belongs to another cluster than the client does.
 * OneCluster is the name of the invariant that these tests check.
 */
import { describe, expect, test } from 'vitest'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver } from './driver.ts'

const servers = ['n1', 'n2', 'n3']
const map = fakeMap([fakeChain({ chain: 'c0', servers })])
const otherClusterMap = {
  ...map,
  clusterId: 'another',
  chains: [fakeChain({ chain: 'c0', servers: ['n9'], epoch: 99 })],
}

describe('OneCluster: a client stays with the cluster with which it began', () => {
  test('a server that has joined another cluster is skipped', () => {
    const driver = Driver.knowing(map)
    const id = driver.get()
    const [first = expect.fail('nothing was sent')] = driver.takeRequests()
    driver.fails(first, 'OTHER_CLUSTER')
    const [second = expect.fail('the read was not retried')] = driver.takeRequests()
    expect(second.to).not.toBe(first.to)
    driver.answerRead(second)
    expect(driver.results.get(id)).toMatchObject({ type: 'values' })
  })

  test('if all servers belong to another cluster, a request fails at once and says so', () => {
    const driver = Driver.knowing(map)
    const id = driver.get()
    // No time passes: after each refusal, the read goes to the next server.
    for (let i = 0; i < servers.length; i++)
      for (const sent of driver.takeRequests()) driver.fails(sent, 'OTHER_CLUSTER')
    expect(driver.errors.get(id)).toMatchObject({ code: 'OTHER_CLUSTER', outcome: 'definite' })
  })

  test('an unanswered write ends as indefinite if all servers then belong to another cluster', () => {
    const driver = Driver.inSession(map)
    const timeoutMs = 10_000
    const id = driver.put('k', timeoutMs)
    // The write is sent to the head, but the connection breaks before the answer.
    driver.take()
    driver.down('n1')
    // From now on, every server refuses every message, until the write has failed.
    for (let ms = 0; ms < timeoutMs && !driver.errors.has(id); ms += 100) {
      for (const sent of driver.take()) driver.fails(sent, 'OTHER_CLUSTER')
      driver.after(100)
    }
    expect(driver.errors.get(id)).toMatchObject({ code: 'OTHER_CLUSTER', outcome: 'indefinite' })
  })

  test('a map of another cluster is ignored, even if its epoch is higher', () => {
    const driver = Driver.knowing(map)
    driver.get()
    const [sent = expect.fail('nothing was sent')] = driver.takeRequests()
    driver.fails(sent, 'NOT_SERVING', otherClusterMap) // the refusal carries the map
    expect(driver.state.routing.servers).toEqual(servers)
    expect(driver.state.routing.clusterId).toBe(map.clusterId)
  })
})
