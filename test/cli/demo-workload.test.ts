/** Tests the demo's clients and their counts against a real server. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { formatCount, formatDemoVerdict } from '../../cli/demo/report.ts'
import { verifyDemoData } from '../../cli/demo/verify.ts'
import { DemoWorkload } from '../../cli/demo/workload.ts'
import { connect } from '../../client/index.ts'
import { Mirror } from '../../client/mirror.ts'
import { startSoloServer } from '../support/solo-server.ts'

const CITY = { key: 'city/Delft', value: 'NL' }

async function startWorkload() {
  const solo = await startSoloServer({ native: { cluster: 'catenary', onProtocolError: () => {} } })
  onTestFinished(() => solo.close())
  const client = await connect({ servers: [`127.0.0.1:${solo.server.address?.port}`] })
  onTestFinished(() => client.close())
  await client.put(CITY.key, CITY.value)
  const workload = new DemoWorkload([client], [CITY])
  onTestFinished(() => workload.stop())
  const pairsPerClient = 4 // each pair is a reader and a writer
  await workload.start(pairsPerClient)
  return { client, workload }
}

test('the demo counts and shows the permission checks that a mirror answers from memory', async () => {
  const { client, workload } = await startWorkload()
  await expect.poll(() => workload.readsFromMemory).toBeGreaterThan(50)
  await workload.stop()
  const verdict = await verifyDemoData(client, [CITY], workload)
  expect(verdict).toMatchObject({ lost: 0, duplicated: 0, wrongReads: 0 })
  expect(verdict.reads).toBeGreaterThan(verdict.readsFromMemory)
  expect(formatDemoVerdict(verdict)).toContain(`\n${formatCount(workload.readsFromMemory)} of them were`)
})

test('the demo notices a mirror that misses the changes of permissions', async () => {
  const staleGet = vi.spyOn(Mirror.prototype, 'get').mockResolvedValue(null)
  onTestFinished(() => staleGet.mockRestore())
  const { workload } = await startWorkload()
  await expect.poll(() => workload.wrongReads).toBeGreaterThan(0)
})
