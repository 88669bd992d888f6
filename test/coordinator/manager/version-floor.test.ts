import { expect, test } from 'vitest'
import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import { newPlannerState } from '../../../coordinator/manager/planner-state.ts'
import { withRaisedFloorIfDue } from '../../../coordinator/manager/restore/histories.ts'
import type { ChainConfigChangeKind } from '../../../coordinator/manager/view.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { asEpoch, EMPTY_LOG_POSITION } from '../../../protocol/ids.ts'
import { config, server, type ViewSketch, view } from './sketch.ts'

const NOW_MS = Date.UTC(2030, 0)
const NOW_US = NOW_MS * 1000
const chain = config(4, 'n1 n2 n3')

const floorAfter = (step: ChainConfigChangeKind, fields: Partial<ChainConfig> = {}, wallMs = NOW_MS) =>
  withRaisedFloorIfDue(
    { chain: chain.chain, config: { ...chain, ...fields }, step, expectedVersion: 0, reason: '' },
    wallMs,
  ).config.versionFloor
const aloneSince = (epoch: number) => ({ wentOnAlone: { epoch: asEpoch(epoch), last: EMPTY_LOG_POSITION } })

test('a reset raises the floor to the time, and so does a member that goes on alone', () => {
  expect(floorAfter('reset')).toBe(NOW_US)
  expect(floorAfter('return', aloneSince(chain.epoch))).toBe(NOW_US)
})

test('a new chain has no floor, and an ordinary return leaves it as it is', () => {
  expect(floorAfter('create')).toBeUndefined()
  expect(floorAfter('return', { versionFloor: 7, ...aloneSince(chain.epoch - 1) })).toBe(7)
})

test.each([1970, 2029, 2300])('a clock that shows the year %i still raises the floor', (year) => {
  expect(floorAfter('reset', { versionFloor: NOW_US }, Date.UTC(year, 0))).toBe(NOW_US + 2 ** 32)
})

test('the floor of the options is copied once, alone or with another step', () => {
  const proposed = (sketch: ViewSketch) =>
    planClusterChanges(view({ versionFloor: NOW_US, ...sketch }), newPlannerState()).proposals
  const servers = ['n1', 'n2', 'n3'].map((name) => server(name))
  const raised = { config: { versionFloor: NOW_US } }
  expect(proposed({ servers, chain })).toMatchObject([{ step: 'raise-floor', ...raised }])
  expect(proposed({ servers, chain: config(4, 'n1 n2') })).toMatchObject([{ step: 'join', ...raised }])
  expect(proposed({ servers, chain: { ...chain, versionFloor: NOW_US } })).toEqual([])
})
