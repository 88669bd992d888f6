import { expect, test } from 'vitest'
import { checkPlacementFitsReplicaCount, parsePlacement } from '../../cli/options/placement.ts'
import { asChainId } from '../../protocol/ids.ts'

test('a placement must add up to the members of every chain', () => {
  const placement = parsePlacement('a:2,b:1')
  const chainReplicas = { [asChainId('c1')]: 5 }
  expect(() => checkPlacementFitsReplicaCount({ placement, replicationFactor: 3 })).not.toThrow()
  expect(() => checkPlacementFitsReplicaCount({ placement, replicationFactor: 4 })).toThrow(
    'a:2,b:1 is for 3 members',
  )
  expect(() => checkPlacementFitsReplicaCount({ placement, replicationFactor: 3, chainReplicas })).toThrow(
    'not for 5',
  )
  expect(() =>
    checkPlacementFitsReplicaCount({ placement: parsePlacement('none'), replicationFactor: 4 }),
  ).not.toThrow()
  expect(() => parsePlacement('a,b')).toThrow('as in a:2,b:1')
})
