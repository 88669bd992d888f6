/**
 * Tests when a chain begins a new *history*: its epochs from one outage to the next. A configuration lists
 * its histories, each with an `id`, and the epoch `since` which it runs.
 */
import { expect, test } from 'vitest'
import { withNewHistoryIfDue } from '../../../coordinator/manager/restore/histories.ts'
import type { ChainConfigChangeKind } from '../../../coordinator/manager/view.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { HISTORIES_MAX } from '../../../protocol/history.ts'
import { fakeChain } from '../../support/fake-server.ts'

const CONFIG: ChainConfig = fakeChain({ chain: 'c0', servers: ['n1'] })
const NEW_ID = 7

/** Returns the configuration that a step writes. If the step begins a history, that history gets `id`. */
const configAfter = (step: ChainConfigChangeKind, config = CONFIG, id = NEW_ID) =>
  withNewHistoryIfDue({ chain: config.chain, config, step, expectedVersion: 0, reason: '' }, () => id).config

test.each<[string, ChainConfigChangeKind]>([
  ['the creation of a chain', 'create'],
  ['the upgrade of its protocol version', 'raise-version'],
  ['the return of a member after an outage', 'return'],
  ['an operator’s reset', 'reset'],
])('NewHistoryAfterOutage: %s begins a history', (_, step) => {
  expect(configAfter(step).histories).toEqual([{ since: CONFIG.epoch, id: NEW_ID }])
})

test('the drop of a dead member begins no history', () => {
  expect(configAfter('drop-gone')).toBe(CONFIG)
})

test('a configuration keeps only the latest histories', () => {
  const ids = Array.from({ length: HISTORIES_MAX + 1 }, (_, id) => id)
  const { histories = [] } = ids.reduce((config, id) => configAfter('return', config, id), CONFIG)
  expect(histories.map(({ id }) => id)).toEqual(ids.slice(1))
})
