import { expect, test } from 'vitest'
import { reportCoordinatorActivity } from '../../../coordinator/process/activity.ts'
import type { ClientConnectionInfo } from '../../../coordinator/zookeeper/server-view.ts'

const connection = (session: bigint, received: number) =>
  ({ remote: '10.0.0.9:4000', session, traffic: { received, errors: 0 } }) as ClientConnectionInfo

test('a report ranks connections by their requests in the window, also those that open or close in it', async () => {
  const idle = connection(1n, 1000)
  const closing = connection(2n, 1000)
  let open = [idle, closing]
  const report = reportCoordinatorActivity(() => open)
  Object.assign(closing.traffic, { received: 1002, errors: 1 })
  open = [idle, connection(-1n, 5)]
  const { clients } = await report
  expect(clients.map(({ client }) => client.name)).toEqual(['0xffffffffffffffff', '0x2'])
  expect(clients.map((row) => row.errorsPerSecond / row.requestsPerSecond)).toEqual([0, 0.5])
})
