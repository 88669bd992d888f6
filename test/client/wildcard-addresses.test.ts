import { expect, test } from 'vitest'
import { resolveWildcardsInMap } from '../../client/wildcard-addresses.ts'

// The client has reached the sender of the map at laptop.test. That host replaces a wildcard in the map.
test.each([
  ['0.0.0.0', 'laptop.test'],
  ['::', 'laptop.test'],
  ['10.0.0.2', '10.0.0.2'],
])('a server that is advertised at %s is dialled at %s, with its own port', (advertised, dialled) => {
  const map = { clusterId: 'a', chains: [], addresses: { n2: { host: advertised, port: 7002, zone: '' } } }
  const sender = { host: 'laptop.test', port: 7001 }
  expect(resolveWildcardsInMap({ type: 'map-reply', call: 1, map }, sender)).toMatchObject({
    map: { addresses: { n2: { host: dialled, port: 7002 } } },
  })
})
