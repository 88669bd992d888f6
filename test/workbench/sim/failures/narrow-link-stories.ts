/** Stories of real servers and clients on narrow links, in virtual time. */
import assert from 'node:assert/strict'
import type { StoreError } from '../../../../protocol/errors.ts'
import { asKey, asMillis } from '../../../../protocol/ids.ts'
import { slotOfKey } from '../../../../protocol/slots.ts'
import { DEFAULT_SIMULATED_HARDWARE_COSTS } from '../../../../workbench/compare/description/costs.ts'
import { parseExperimentDescription } from '../../../../workbench/compare/description/description.ts'
import { buildExperiment } from '../../../../workbench/compare/description/experiment.ts'
import { LOAD_OPERATION_TIMEOUT_MS } from '../../../../workbench/compare/load/catenary-operations.ts'
import { SimulatedTestbed } from '../../../../workbench/compare/simulate/testbed.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'

/** Each narrow link carries 1 MB a second. */
export const NARROW_NETWORKS = {
  'the link of the client': { link: ['client1=8Mbit'] },
  'the links between servers': { link: ['n1-n2=8Mbit', 'n1-n3=8Mbit', 'n2-n3=8Mbit'] },
  'all links of each server': { bandwidth: '8Mbit' },
}

/** The pause between a failed write and its writer's next step. */
const PAUSE_AFTER_FAILURE_US = 100_000
const KEY_COUNT = 500

/** Starts three replicas and a client. */
export async function startNarrowCluster(protocol: string, network: object) {
  const { contenders, points } = buildExperiment(
    parseExperimentDescription({ protocols: [protocol], simulate: true, ...network }),
  )
  const [contender, point] = [contenders[0], points[0]]
  assert(contender?.kind === 'catenary' && point !== undefined)
  const costs = DEFAULT_SIMULATED_HARDWARE_COSTS
  const testbed = new SimulatedTestbed({ contender, point, costs, rng: new Rng(1) })
  await testbed.begin()
  testbed.applyConditions()
  const { cluster, replicas, clients } = testbed
  const outcomes = { written: 0, errors: [] as StoreError[] }
  let writeCount = 0

  function write(value: Uint8Array, onEnd = () => {}, timeoutMs = LOAD_OPERATION_TIMEOUT_MS): void {
    const key = asKey(`key-${writeCount++ % KEY_COUNT}`)
    const expiry = { type: 'set', atWallMs: asMillis(0) } as const
    const command = { type: 'put', key, value, expiry, condition: null } as const
    const destination = { type: 'slot', slot: slotOfKey(key) } as const
    clients[0]?.submit(
      { type: 'write', destination, command, timeoutMs, bytes: value.length },
      {
        done: () => {
          outcomes.written++
          onEnd()
        },
        failed: (error) => {
          outcomes.errors.push(error)
          cluster.scheduler.after(PAUSE_AFTER_FAILURE_US, onEnd)
        },
      },
    )
  }

  /** Returns the bytes that the first replica has sent to the second, or has queued for it. */
  function replicatedBytes(): number {
    const [from = '', to = ''] = replicas.map(({ process }) => process.name)
    const { costModel } = cluster.network
    return (costModel?.passedBytes(from, to) ?? 0) + (costModel?.waitingBytes(from, to) ?? 0)
  }
  return { testbed, outcomes, write, replicatedBytes }
}

const BETWEEN_SERVERS = NARROW_NETWORKS['the links between servers']
const VALUE_BYTES = 4e6

export async function sendsLargeValueOnce(protocol: string): Promise<void> {
  const { testbed, outcomes, write, replicatedBytes } = await startNarrowCluster(protocol, BETWEEN_SERVERS)
  const members = testbed.members()
  await testbed.pass(1000)
  write(new Uint8Array(VALUE_BYTES), undefined, 20_000)
  await testbed.pass(12_000)
  assert(replicatedBytes() < 1.1 * VALUE_BYTES, `${replicatedBytes()} bytes were sent for one value`)
  assert.deepEqual(outcomes, { written: 1, errors: [] })
  assert.deepEqual(testbed.members(), members)
}

export async function replicatesRepeatsOnce(protocol: string): Promise<void> {
  const { testbed, outcomes, write, replicatedBytes } = await startNarrowCluster(protocol, BETWEEN_SERVERS)
  const [head, client] = [testbed.replicas[0]?.process.name, testbed.clients[0]?.processes[0]?.name]
  assert(head !== undefined && client !== undefined)
  write(new Uint8Array(VALUE_BYTES / 2))
  // The client repeats its write each time that its connection breaks.
  for (let breaks = 0; breaks < 3; breaks++) {
    await testbed.pass(500)
    testbed.cluster.network.break(client, head)
  }
  await testbed.pass(5000)
  const copies = Math.round(replicatedBytes() / (VALUE_BYTES / 2))
  assert.equal(copies, 1, `the value was replicated ${copies} times`)
  assert.deepEqual(outcomes, { written: 1, errors: [] })
}

export const NARROW_LINK_STORIES = {
  'a value that takes seconds on each link of a chain is sent once': () => sendsLargeValueOnce('craq'),
  'a leader replicates a write once, although its client repeats it': () => replicatesRepeatsOnce('raft'),
}
