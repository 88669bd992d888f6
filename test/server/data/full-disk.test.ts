import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { expect, onTestFinished, test } from 'vitest'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { ReplicaReport } from '../../../protocol/cluster.ts'
import { asChainId, asEpoch, asIncarnation, asServerId } from '../../../protocol/ids.ts'
import { ALL_SLOTS } from '../../../protocol/slots.ts'
import { openDataServer } from '../../../server/data/process/open-data-server.ts'
import { whyServerNotSynced } from '../../../server/data/status/readiness.ts'
import { openDataDirectory } from '../../../storage/directory/data-directory.ts'
import { CRAQ } from '../../support/protocols.ts'

const MIB = 1024 * 1024

type ServerOptions = Parameters<typeof openDataServer>[0]

/** Opens the server n4 in a new data directory. The server is stopped and deleted after the test. */
async function openServer(overrides: Partial<Pick<ServerOptions, 'disk' | 'onReport' | 'onStorageFailed'>>) {
  const path = mkdtempSync(join(tmpdir(), 'catenary-full-'))
  const data = openDataDirectory({ path, kind: 'server', id: 'n4' })
  const incarnation = data.nextIncarnation()
  const server = await openDataServer({
    id: asServerId('n4'),
    data,
    incarnation,
    clusterId: 'blue',
    clusterName: 'catenary',
    listen: { host: '127.0.0.1', port: 0 },
    transport: 'tcp',
    fsync: 'never',
    logger: pino({ level: 'silent' }),
    protocol: CRAQ,
    onStorageFailed: () => {},
    onReport: () => {},
    ...overrides,
  })
  onTestFinished(async () => {
    await server.stop()
    data.close()
    rmSync(path, { recursive: true, force: true })
  })
  return { server, path, incarnation }
}

test('a server without disk space refuses to join a chain and reports why, and joins once it has space', async () => {
  const reports: ReplicaReport[] = []
  let freeBytes = 10 * MIB // less than the reserve
  const { server, incarnation } = await openServer({
    disk: () => ({ freeBytes, reserveBytes: 64 * MIB }),
    onReport: (_, report) => reports.push(report),
  })
  /** Returns a configuration in which n4 joins the chain of n1. */
  const config = (epoch: number): ChainConfig => ({
    chain: asChainId('c0'),
    epoch: asEpoch(epoch),
    slots: ALL_SLOTS,
    members: [{ server: asServerId('n1'), incarnation: asIncarnation(1), serving: true, leaving: false }],
    joining: { server: asServerId('n4'), incarnation },
  })
  server.setRegistrationState('connected')
  server.renewLease(Number.MAX_SAFE_INTEGER)
  await server.learnConfig(config(3))
  expect(reports).toMatchObject([{ server: 'n4', epoch: 3, state: 'failed' }])
  expect(server.status()).toMatchObject({ isFull: true, disk: { freeBytes }, storage: 'ok', replicas: [] })
  expect(whyServerNotSynced(server.status())).toBe('its disk is full: no chain can use it')

  freeBytes = 100 * MIB
  expect(whyServerNotSynced(server.status())).toBeNull()
  await server.learnConfig(config(4))
  expect(server.status().replicas).toMatchObject([{ chain: 'c0', role: 'joining' }])
})

test('a server whose data directory is deleted reports that its storage has failed, and says why', async () => {
  const failures: string[] = []
  const { server, path } = await openServer({ onStorageFailed: ({ message }) => failures.push(message) })
  rmSync(path, { recursive: true })
  expect(server.status()).toMatchObject({ disk: null, storage: 'the data directory was deleted' })
  expect(failures).toEqual([expect.stringContaining('the data directory was deleted')])
})
