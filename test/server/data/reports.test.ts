import { expect, test, vi } from 'vitest'
import { coordinator } from '../../../client/coordinator/client.ts'
import { asChainId, asEpoch, asIncarnation, asServerId } from '../../../protocol/ids.ts'
import { replicaReportPath, replicaReportsParentPath } from '../../../runtime/cluster-znodes.ts'
import { StatusReportPublisher } from '../../../server/data/membership/reports.ts'
import { nodeTimers } from '../../../transport/node-timers.ts'
import { Ensemble } from '../../coordinator/process/ensemble.ts'

const [chain, server] = [asChainId('c0'), asServerId('n1')]
const PATH = replicaReportPath(chain, server)

test('a report takes one request, and replaces a znode that is missing or belongs to another session', async () => {
  const ensemble = await Ensemble.start(1)
  const servers = ensemble.members.map(({ host, clientPort }) => `${host}:${clientPort}`)
  const [client, other] = [coordinator({ servers }), coordinator({ servers })]
  await other.ensurePath(replicaReportsParentPath(chain))

  const errors: unknown[] = []
  const onError = (error: unknown) => void errors.push(error)
  const environment = { timers: nodeTimers, onBug: onError }
  const reports = new StatusReportPublisher({ client, server, environment, isCurrent: () => true, onError })
  const publishAndVerify = async (epoch: number) => {
    const incarnation = asIncarnation(1)
    reports.send(chain, { server, incarnation, epoch: asEpoch(epoch), state: 'member', suspects: null })
    const readReport = async () => {
      const { data, stat } = await other.getData(PATH)
      return { epoch: JSON.parse(Buffer.from(data).toString()).epoch, owner: stat.ephemeralOwner }
    }
    await vi.waitFor(
      async () => expect(await readReport()).toEqual({ epoch, owner: client.session.sessionId }),
      60_000,
    )
  }

  await publishAndVerify(1)

  await other.delete(PATH)
  // Another session now owns the znode, and its version happens to be the one that the server expects.
  await other.create(PATH, '{}', { ephemeral: true })
  await publishAndVerify(2)

  // The server owns the znode again, so it writes without reading first.
  const existsSpy = vi.spyOn(client, 'exists')
  await publishAndVerify(3)
  expect(existsSpy).not.toHaveBeenCalled()

  // A missing znode is created again.
  await other.delete(PATH)
  await publishAndVerify(4)
  expect(errors).toEqual([])

  await Promise.all([client.close(), other.close()])
  await ensemble.stop()
})
