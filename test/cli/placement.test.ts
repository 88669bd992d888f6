import { expect, test } from 'vitest'
import { checkPlacementFitsReplicaCount, parsePlacement } from '../../cli/options/placement.ts'
import { asChainId } from '../../protocol/ids.ts'

/** Two members are in site a, and one is in site b. */
const placement = parsePlacement('a:2,b:1')

test('a placement must add up to the replication factor', () => {
  expect(() => checkPlacementFitsReplicaCount({ placement, replicationFactor: 3 })).not.toThrow()
  expect(() => checkPlacementFitsReplicaCount({ placement, replicationFactor: 4 })).toThrow(
    'a:2,b:1 is for 3 members',
  )
})

test('a placement must also fit a chain that has its own number of members', () => {
  const chainReplicas = { [asChainId('c1')]: 5 }
  expect(() => checkPlacementFitsReplicaCount({ placement, replicationFactor: 3, chainReplicas })).toThrow(
    'not for 5',
  )
})

test('the placement `none` fits any replication factor', () => {
  const none = parsePlacement('none')
  expect(() => checkPlacementFitsReplicaCount({ placement: none, replicationFactor: 4 })).not.toThrow()
})

test('a placement without counts is refused with an example', () => {
  expect(() => parsePlacement('a,b')).toThrow('as in a:2,b:1')
})
