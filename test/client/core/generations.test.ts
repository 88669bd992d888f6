// After nodes have moved, their old data directories can form a cluster with the same id and a lower
// generation. A client must prefer the higher generation. `@a` is one of the client's seed addresses.
import { expect, test } from 'vitest'
import { NO_CALL } from '../../../client/core/events.ts'
import { mapsOfOneCluster } from '../../../client/survey.ts'
import type { ClusterMap } from '../../../protocol/cluster.ts'
import { asChainId } from '../../../protocol/ids.ts'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver } from './driver.ts'

/** The epoch of the newer generation is lower than that of the older one, which is generation 0. */
const NEWER_EPOCH = 5
const olderMap = fakeMap([fakeChain({ chain: 'c0', servers: ['n1', 'n2'], epoch: 99 })])
const newerMap: ClusterMap = {
  ...fakeMap([fakeChain({ chain: 'c0', servers: ['n3'], epoch: NEWER_EPOCH })]),
  generation: 1,
}
/** Gives the client a map that it has not asked for. */
const announce = (driver: Driver, map: ClusterMap) =>
  driver.reply('@a', { type: 'map-reply', call: NO_CALL, map })
const epochOf = ({ state }: Driver) => state.routing.route(asChainId('c0'))?.config.epoch

test('connect takes the newest generation that has answered, in either order', () => {
  const chosenFrom = (...answers: ClusterMap[]) =>
    mapsOfOneCluster(new Map(answers.map((map, i) => [`host:${i}`, map])))
  expect(chosenFrom(olderMap, newerMap)).toEqual([newerMap])
  expect(chosenFrom(newerMap, olderMap)).toEqual([newerMap])
})

test('a client that has seen the newer generation ignores the older one, however high its epochs are', () => {
  const driver = Driver.knowing(newerMap)
  announce(driver, olderMap)
  expect(driver.state.routing.servers).toEqual(['n3'])
  expect(epochOf(driver)).toBe(NEWER_EPOCH)
})

test('a client of the older generation switches to the newer one, and does not switch back', () => {
  const driver = Driver.knowing(olderMap)
  for (const map of [newerMap, olderMap]) announce(driver, map)
  expect(driver.state.routing.servers).toEqual(['n3'])
  expect(epochOf(driver)).toBe(NEWER_EPOCH)
})

test('an unanswered write is repeated in the newer generation, which says if it has lost the session', () => {
  const driver = Driver.inSession(olderMap)
  const unanswered = driver.put()
  const first = driver.takeOne()
  announce(driver, newerMap)
  const repeated = driver.takeOne()
  expect(repeated).toMatchObject({ to: 'n3', message: { identity: first.message.identity } })
  driver.fails(repeated, 'SESSION_EXPIRED')
  expect(driver.errors.get(unanswered)).toMatchObject({ code: 'SESSION_EXPIRED', outcome: 'indefinite' })
})

test('a write in flight is answered as usual if the newer generation has the same head', () => {
  const driver = Driver.inSession(olderMap)
  const write = driver.put()
  announce(driver, { ...olderMap, generation: 1 })
  const version = 200
  driver.written(version)
  expect(driver.results.get(write)).toMatchObject({ type: 'written', version })
})
