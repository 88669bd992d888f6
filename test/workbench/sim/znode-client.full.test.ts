/** Tests the simulator's ZooKeeper clients. Their workload must reach the cases for which it exists. */
import { describe, expect, test } from 'vitest'
import { checkLinearizability } from '../../../workbench/sim/checker/check.ts'
import type { HistoryEvent, ZnodeInput } from '../../../workbench/sim/checker/operations.ts'
import { eventsToOperations } from '../../../workbench/sim/client/history-recorder.ts'
import { simulate } from '../../../workbench/sim/simulate.ts'
import { emptyConfigReadOutcomeCounts } from '../../../workbench/sim/znode-client/ready-znode.ts'

const BUSY_CLIENTS = { znodeClients: 3, znodeThinkMs: [1, 30] } as const
const operationKindsIn = (history: readonly HistoryEvent[]) =>
  new Set(history.flatMap((event) => (event.type === 'invoke' ? [(event.input as ZnodeInput).f] : [])))

describe('clients of the znode tree', () => {
  test('without faults, they use all operations, renew sessions, and know nearly all outcomes', async () => {
    const result = await simulate({ seed: 1, clients: 1, faults: [], faultSeconds: 20, shape: BUSY_CLIENTS })
    expect(result.failure).toBeNull()
    expect(result.undecided).toBe(0)
    expect(result.znodeOperations.ok).toBeGreaterThan(500)
    // The clients sometimes break their own connections while requests are in flight.
    expect(result.znodeOperations.unknown).toBeLessThan(result.znodeOperations.ok / 100)
    expect(operationKindsIn(result.znodeHistory)).toEqual(
      new Set(['create', 'set', 'remove', 'read', 'children', 'sync']),
    )
    // There are more sessions than clients, so clients have closed sessions and opened new ones.
    const sessions = new Set(
      result.znodeHistory.flatMap((event) => ('process' in event ? [event.process] : [])),
    )
    expect(sessions.size).toBeGreaterThan(BUSY_CLIENTS.znodeClients)
  })

  test('with ZooKeeper’s `ready` recipe, a watch warns readers whose values change meanwhile', async () => {
    // A writer deletes the znode `ready`, changes several values, and creates `ready` again. A reader watches
    // `ready` while it reads the values (ZooKeeper §2.3). The run fails if mixed values come without warning.
    const total = emptyConfigReadOutcomeCounts()
    for (let seed = 1; seed <= 3; seed++) {
      const result = await simulate({
        seed,
        clients: 1,
        faults: ['pause'],
        faultSeconds: 15,
        shape: BUSY_CLIENTS,
      })
      expect(result.failure).toBeNull()
      for (const name of ['used', 'warned', 'torn', 'nothing'] as const) total[name] += result.readings[name]
    }
    expect(total.used, 'reads without a warning').toBeGreaterThan(100)
    expect(total.warned, 'reads during which the watch fired').toBeGreaterThan(0)
    expect(total.torn, 'warned reads that really mixed old and new values').toBeGreaterThan(0)
  })

  test('the checker catches a wrong zxid in their history, and a version never written', async () => {
    const { znodeHistory } = await simulate({
      seed: 2,
      clients: 1,
      faults: [],
      faultSeconds: 10,
      shape: BUSY_CLIENTS,
    })
    const conclusionFor = (history: readonly HistoryEvent[]) =>
      checkLinearizability(eventsToOperations(history), { model: 'znodes' }).conclusion
    expect(conclusionFor(znodeHistory)).toBe('linearizable')
    // Falsify the first answer about a znode that has been changed. It cannot be as old as zxid 1.
    const falsifiedIndex = znodeHistory.findIndex(
      (event) => event.type === 'ok' && 'version' in event.output && (event.output.version ?? 0) > 0,
    )
    const withFalsifiedOutput = (output: object) =>
      znodeHistory.map((event, i) =>
        i === falsifiedIndex && event.type === 'ok'
          ? { ...event, output: { ...event.output, ...output } }
          : event,
      )
    expect(conclusionFor(withFalsifiedOutput({ zxid: 1 }))).toBe('not-linearizable')
    expect(conclusionFor(withFalsifiedOutput({ version: 99 }))).toBe('not-linearizable')
  })
})
