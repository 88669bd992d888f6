import { expect, onTestFinished, test, vi } from 'vitest'
import { coordinator } from '../../../client/coordinator/client.ts'
import { asChainId, asEpoch, asIncarnation, asServerId } from '../../../protocol/ids.ts'
import { replicaReportPath, replicaReportsParentPath } from '../../../runtime/cluster-znodes.ts'
import { StatusReportPublisher } from '../../../server/data/membership/reports.ts'
import { nodeTimers } from '../../../transport/node-timers.ts'
import { Ensemble } from '../../coordinator/process/ensemble.ts'

const [chain, server] = [asChainId('c0'), asServerId('n1')]
const PATH = replicaReportPath(chain, server)

/**
 * Starts a coordinator, and a publisher that has written its first report. The publisher writes through
 * `client`. The test reads and changes the znode through `other`, which has a session of its own.
 */
async function startWithFirstReport() {
  const ensemble = await Ensemble.start(1)
  const addresses = ensemble.members.map(({ host, clientPort }) => `${host}:${clientPort}`)
  const [client, other] = [coordinator({ servers: addresses }), coordinator({ servers: addresses })]
  await other.ensurePath(replicaReportsParentPath(chain))

  const errors: unknown[] = []
  onTestFinished(async () => {
    await Promise.all([client.close(), other.close()])
    await ensemble.stop()
    expect(errors).toEqual([])
  })
  const onError = (error: unknown) => void errors.push(error)
  const environment = { timers: nodeTimers, onBug: onError }
  const isCurrent = () => true
  const publisher = new StatusReportPublisher({ client, server, environment, isCurrent, onError })
  /** Sends a report, and waits until the publisher's own znode holds it. */
  const publishAndExpectStored = async ({ epoch }: { epoch: number }) => {
    const incarnation = asIncarnation(1)
    publisher.send(chain, { server, incarnation, epoch: asEpoch(epoch), state: 'member', suspects: null })
    const readReport = async () => {
      const { data, stat } = await other.getData(PATH)
      return { epoch: JSON.parse(Buffer.from(data).toString()).epoch, owner: stat.ephemeralOwner }
    }
    await vi.waitFor(
      async () => expect(await readReport()).toEqual({ epoch, owner: client.session.sessionId }),
      60_000,
    )
  }

  await publishAndExpectStored({ epoch: 1 })
  return { client, other, publishAndExpectStored }
}

test('a later report is written without reading its znode first', async () => {
  const { client, publishAndExpectStored } = await startWithFirstReport()
  const exists = vi.spyOn(client, 'exists')
  await publishAndExpectStored({ epoch: 2 })
  expect(exists).not.toHaveBeenCalled()
})

test('a report replaces a znode of another session', async () => {
  const { other, publishAndExpectStored } = await startWithFirstReport()
  await other.delete(PATH)
  // The new znode has the dataVersion 0, like the deleted one. So only its owner shows that it is foreign.
  await other.create(PATH, '{}', { ephemeral: true })
  await publishAndExpectStored({ epoch: 2 })
})

test('a report creates its znode again if that was deleted', async () => {
  const { other, publishAndExpectStored } = await startWithFirstReport()
  await other.delete(PATH)
  await publishAndExpectStored({ epoch: 2 })
})
