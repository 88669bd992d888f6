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
  test('without faults, they use every kind of operation in several sessions, and few outcomes are unknown', async () => {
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

  test('with ZooKeeper’s `ready` znode recipe, some readers get a whole configuration, and others are warned of a change', async () => {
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
    // `used` counts the configurations that were read whole, and `warned` those that a watch event
    // interrupted. `torn` counts the interrupted ones that really mixed old and new values.
    expect(total.used).toBeGreaterThan(100)
    expect(total.warned).toBeGreaterThan(0)
    expect(total.torn).toBeGreaterThan(0)
  })

  test('the checker of their history catches a wrong zxid, and a version that was never written', async () => {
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
