import { expect, test } from 'vitest'
import { withNewHistoryIfDue } from '../../../coordinator/manager/restore/histories.ts'
import type { ChainConfigChangeKind } from '../../../coordinator/manager/view.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { HISTORIES_MAX } from '../../../protocol/history.ts'
import { fakeChain } from '../../support/fake-server.ts'

/** A configuration with the first protocol version that has histories. */
const CONFIG: ChainConfig = { ...fakeChain({ chain: 'c0', servers: ['n1'] }), protocolVersion: 11 }
const NEW_ID = 7

/** Returns the configuration that a step writes. If the step begins a history, that history gets `id`. */
const configAfter = (step: ChainConfigChangeKind, config = CONFIG, id = NEW_ID) =>
  withNewHistoryIfDue({ chain: config.chain, config, step, expectedVersion: 0, reason: '' }, () => id).config

test('NewHistoryAfterOutage: a return or a reset begins a history, and a failover does not', () => {
  for (const step of ['create', 'raise-version', 'return', 'reset'] as const)
    expect(configAfter(step).histories).toEqual([{ since: CONFIG.epoch, id: NEW_ID }])
  expect(configAfter('drop-gone')).toBe(CONFIG)
})

test('a chain has no history while its protocol version allows a downgrade to release 0.4.0', () => {
  expect(configAfter('return', { ...CONFIG, protocolVersion: 10 }).histories).toBeUndefined()
})

test('a configuration keeps only the latest histories', () => {
  const ids = Array.from({ length: HISTORIES_MAX + 1 }, (_, id) => id)
  const { histories = [] } = ids.reduce((config, id) => configAfter('return', config, id), CONFIG)
  expect(histories.map(({ id }) => id)).toEqual(ids.slice(1))
})
