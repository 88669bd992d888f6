/**
 * Tests the limits of `catenary scale --chains`, and its use with other flags. The command stores an order
 * for the chain manager. No manager runs here, so the orders are never carried out.
 */

import { afterAll, beforeAll, expect, test } from 'vitest'
import { type CoordinatorClient, coordinator } from '../../client/coordinator/client.ts'
import { stepToCreateSlotMoveOrder } from '../../coordinator/manager-process/chain-orders.ts'
import {
  ensureClusterParentZnodes,
  readClusterOptions,
} from '../../coordinator/manager-process/cluster-znode.ts'
import { asChainId } from '../../protocol/ids.ts'
import { CLUSTER_ZNODE_PATHS, chainConfigPath } from '../../runtime/cluster-znodes.ts'
import { Ensemble } from '../coordinator/process/ensemble.ts'
import { CLUSTER } from '../support/cluster-options.ts'
import { useCountedTime } from '../support/counted-time.ts'
import { fakeChain } from '../support/fake-server.ts'
import { catenary, startCatenary } from './run-catenary.ts'

useCountedTime()

let ensemble: Ensemble
let client: CoordinatorClient
let address = ''

/** Sets up a coordinator that knows two chains: c0 owns all slots, and c1 is marked as removed. */
beforeAll(async () => {
  ensemble = await Ensemble.start(1)
  const { host, port } = ensemble.addressOf(1)
  address = `${host}:${port}`
  client = coordinator({ servers: address })
  await ensureClusterParentZnodes(client)
  await client.create(CLUSTER_ZNODE_PATHS.cluster, JSON.stringify({ ...CLUSTER, chainCount: 2 }))
  const removed = { ...fakeChain({ chain: 'c1', servers: [] }), slots: [], removed: true }
  await client.create(chainConfigPath('c0'), JSON.stringify(fakeChain({ chain: 'c0', servers: ['n1'] })))
  await client.create(chainConfigPath('c1'), JSON.stringify(removed))
})

afterAll(async () => {
  await client?.close()
  await ensemble?.stop()
})

/** A cluster can have one chain for each slot. The removed chain c1 still uses up one name. */
const CHAINS_MAX = 16_384 - 1

const scale = (chains: number) =>
  catenary(['scale', '--chains', String(chains), '--coordinator', address, '--timeout', '60s'])

test('the names of removed chains count against the limit', async () => {
  const { status, stderr } = await scale(CHAINS_MAX + 1)
  expect(status).toBe(1)
  expect(stderr).toMatch(/at most 16383 chains: nothing was changed\n$/)
})

test('an order that is too long is refused, and the number of chains that the refusal advises is accepted', async () => {
  const { status, stderr } = await scale(CHAINS_MAX)
  // All chains but c0 are new. A request to the coordinator may have 1,048,575 bytes.
  const refusal =
    /^catenary: the order for 16382 new chains is too long .* 1048575 bytes .*: add at most (\d+) chains at a time\n$/
  expect(status).toBe(1)
  expect(stderr).toMatch(refusal)
  expect(await client.getChildren(CLUSTER_ZNODE_PATHS.slotOrders)).toEqual([])

  const added = Number(refusal.exec(stderr)?.[1])
  // The order of one chain takes about 100 bytes, so the advice must not be far below 10,000.
  expect(added).toBeGreaterThan(9000)
  // `--chains` takes the total, which includes c0. An accepted order warns that keys may be separated.
  expect(await scale(1 + added)).toMatchObject({
    status: 0,
    stderr: expect.stringContaining('need a common {tag}'),
  })
  expect(await client.getChildren(CLUSTER_ZNODE_PATHS.slotOrders)).toHaveLength(added)
}, 120_000)

// This test adds an order of its own, and also deletes the thousands that the previous test has left.
test('`slots cancel` deletes all orders', async () => {
  const cancel = () => catenary(['slots', 'cancel', '--wait', '--coordinator', address, '--timeout', '60s'])
  await client.multi([stepToCreateSlotMoveOrder({ to: asChainId('c2'), slots: [[0, 9]] })])
  expect(await cancel()).toMatchObject({
    status: 0,
    stdout: expect.stringContaining('is cancelled: c2 will not get 0-9\n'),
  })
  expect(await client.getChildren(CLUSTER_ZNODE_PATHS.slotOrders)).toEqual([])
}, 120_000)

test('with --wait, every change is stored before the first wait', async () => {
  // Earlier tests have asked for chains that no manager creates, and `scale` refuses to run in that state.
  await client.setData(CLUSTER_ZNODE_PATHS.cluster, JSON.stringify({ ...CLUSTER, chainCount: 2 }))
  // The removed chain c1 does not count, so `--chains 2` orders one new chain.
  const flags = ['--replicas', '4', '--chains', '2', '--wait']
  const { ended, interrupt } = startCatenary(['scale', ...flags, '--coordinator', address])
  try {
    await expect.poll(() => client.getChildren(CLUSTER_ZNODE_PATHS.slotOrders)).toHaveLength(1)
    expect((await readClusterOptions(client))?.options?.replicationFactor).toBe(4)
  } finally {
    interrupt()
    await ended
  }
}, 120_000)

test('if --chains is refused, --replicas is not stored either', async () => {
  // A pending order makes the command refuse `--chains`.
  await client.multi([stepToCreateSlotMoveOrder({ to: asChainId('c2'), slots: [[0, 9]] })])
  const before = await readClusterOptions(client)
  expect(await catenary(['scale', '--replicas', '5', '--chains', '4', '--coordinator', address])).toEqual({
    status: 1,
    stdout: '',
    stderr: expect.stringMatching(/slots are moving .*: nothing was changed\n$/),
  })
  expect(await readClusterOptions(client)).toEqual(before)
})
