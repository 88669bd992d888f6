import { afterEach, expect, test } from 'vitest'
import { type CoordinatorClient, coordinator } from '../../../client/coordinator/client.ts'
import { Ensemble, eventually } from './ensemble.ts'

const BURST_WRITES = 2000
const open: { close(): Promise<void> }[] = []
afterEach(async () => {
  for (const each of open.splice(0).reverse()) await each.close()
})

/** Writes the numbers 0, 1, 2 and so on to sequential znodes under /log, without waiting for replies. */
class NumberWriter {
  readonly calls: Promise<void>[] = []
  readonly acknowledged: number[] = []
  readonly #client: CoordinatorClient

  constructor(client: CoordinatorClient) {
    this.#client = client
  }

  send(count: number): void {
    for (let i = 0; i < count; i += 1) {
      const number = this.calls.length
      const call = this.#client.create('/log/n-', String(number), { sequential: true }).then(
        () => void this.acknowledged.push(number),
        () => {}, // A write may fail while the client has no connection.
      )
      this.calls.push(call)
    }
  }
}

/** Returns the stored numbers in the order in which their znodes were created. */
async function readNumbers(client: CoordinatorClient): Promise<number[]> {
  await client.sync('/log')
  const names = [...(await client.getChildren('/log'))].sort()
  const znodes = await Promise.all(names.map((name) => client.getData(`/log/${name}`)))
  return znodes.map(({ data }) => Number(new TextDecoder().decode(data)))
}

const ascending = (numbers: readonly number[]) => [...numbers].sort((a, b) => a - b)

test('pipelined writes take effect in the order of the calls, even if the member changes', async () => {
  const ensemble = await Ensemble.start(3)
  open.push({ close: () => ensemble.stop() })
  const servers = ensemble.members.map(({ host, clientPort }) => `${host}:${clientPort}`).join(',')
  const client = coordinator({ servers, sessionTimeoutMs: 40_000 })
  open.push(client)
  await client.create('/log', null)
  const writer = new NumberWriter(client)
  const { calls, acknowledged } = writer

  // Stop the client's member during the first burst, and send a second burst.
  writer.send(BURST_WRITES)
  await eventually('a tenth of the burst is acknowledged', () => acknowledged.length > BURST_WRITES / 10)
  const connectedMember =
    ensemble.numbers.find((n) => ensemble.at(n).status().connections > 0) ?? expect.fail('not connected')
  await ensemble.down(connectedMember)
  writer.send(BURST_WRITES)
  await Promise.all(calls)

  // Write again until a write succeeds. The writes above may all have failed, because the client was not
  // connected to any member.
  await eventually('the session goes on elsewhere', async () => {
    writer.send(1)
    await calls.at(-1)
    // The two bursts have used up the numbers below this one.
    return (acknowledged.at(-1) ?? 0) >= 2 * BURST_WRITES
  })

  // The acknowledgements came in order.
  expect(acknowledged).toEqual(ascending(acknowledged))

  // The tree has the writes in order, and lacks none that was acknowledged.
  const found = await readNumbers(client)
  expect(found).toEqual(ascending(found))
  const stored = new Set(found)
  expect(acknowledged.filter((n) => !stored.has(n))).toEqual([])
})
