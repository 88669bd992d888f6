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
    const [first] = driver.takeRequests()
    if (first === undefined) throw new Error('nothing was sent')
    driver.fails(first, 'OTHER_CLUSTER')
    const [second] = driver.takeRequests()
    if (second === undefined) throw new Error('it was not tried elsewhere')
    expect(second.to).not.toBe(first.to)
    driver.answerRead(second)
    expect(driver.results.get(id)).toMatchObject({ type: 'values' })
  })

  test('if all servers belong to another cluster, a request fails at once and says so', () => {
    const driver = Driver.knowing(map)
    const id = driver.get()
    for (let i = 0; i < servers.length; i++)
      for (const sent of driver.takeRequests()) driver.fails(sent, 'OTHER_CLUSTER')
    expect(driver.errors.get(id)).toMatchObject({ code: 'OTHER_CLUSTER', outcome: 'definite' })
  })

  test('an unanswered write ends as indefinite if all servers then belong to another cluster', () => {
    const driver = Driver.inSession(map)
    const id = driver.put()
    driver.take()
    driver.down('n1')
    for (let i = 0; i < 200 && !driver.errors.has(id); i++) {
      for (const sent of driver.take()) driver.fails(sent, 'OTHER_CLUSTER')
      driver.after(100)
    }
    expect(driver.errors.get(id)).toMatchObject({ code: 'OTHER_CLUSTER', outcome: 'indefinite' })
  })

  test('a map of another cluster changes nothing, however new it looks', () => {
    const driver = Driver.knowing(map)
    driver.get()
    const [sent] = driver.takeRequests()
    if (sent === undefined) throw new Error('nothing was sent')
    driver.fails(sent, 'NOT_SERVING', otherClusterMap)
    expect(driver.state.routing.servers).toEqual(servers)
    expect(driver.state.routing.clusterId).toBe(map.clusterId)
  })
})
