import { expect, test } from 'vitest'
import { reportCoordinatorActivity } from '../../../coordinator/process/activity.ts'
import type { ClientConnectionInfo } from '../../../coordinator/zookeeper/server-view.ts'

const connection = ({ session, received }: { session: bigint; received: number }) =>
  ({ remote: '10.0.0.9:4000', session, traffic: { received, errors: 0 } }) as ClientConnectionInfo

test('a report ranks connections by their requests in the window, even if they open or close', async () => {
  const idle = connection({ session: 1n, received: 1000 })
  const closing = connection({ session: 2n, received: 1000 })
  let open = [idle, closing]
  const report = reportCoordinatorActivity(() => open)

  // During the window, one connection sends two requests, of which one fails, and closes. Another one opens,
  // and sends five.
  Object.assign(closing.traffic, { received: 1002, errors: 1 })
  open = [idle, connection({ session: -1n, received: 5 })]

  // The rates depend on the window's real length, but their ratio does not. A name is the session's id as an
  // unsigned number. The idle connection is left out.
  const rows = (await report).clients.map(({ client, errorsPerSecond, requestsPerSecond }) => ({
    name: client.name,
    errorsPerRequest: errorsPerSecond / requestsPerSecond,
  }))
  expect(rows).toEqual([
    { name: '0xffffffffffffffff', errorsPerRequest: 0 },
    { name: '0x2', errorsPerRequest: 1 / 2 },
  ])
})
