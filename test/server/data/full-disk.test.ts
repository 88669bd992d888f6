import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { expect, test } from 'vitest'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { ReplicaReport } from '../../../protocol/cluster.ts'
import { asChainId, asEpoch, asIncarnation, asServerId } from '../../../protocol/ids.ts'
import { openDataServer } from '../../../server/data/process/open-data-server.ts'
import { whyServerNotSynced } from '../../../server/data/status/readiness.ts'
import { openDataDirectory } from '../../../storage/directory/data-directory.ts'
import { CRAQ } from '../../support/protocols.ts'

const MIB = 1024 * 1024

test('a server without disk space refuses a chain and is not a spare, and takes the next chain once it has space', async () => {
  const path = mkdtempSync(join(tmpdir(), 'catenary-full-'))
  const data = openDataDirectory({ path, kind: 'server', id: 'n4' })
  const incarnation = data.nextIncarnation()
  const reports: ReplicaReport[] = []
  let freeBytes = 10 * MIB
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
    onStorageFailed: () => {},
    disk: () => ({ freeBytes, reserveBytes: 64 * MIB }),
    protocol: CRAQ,
    onReport: (_, report) => reports.push(report),
  })
  const config = (epoch: number): ChainConfig => ({
    chain: asChainId('c0'),
    epoch: asEpoch(epoch),
    slots: [[0, 16_383]],
    members: [{ server: asServerId('n1'), incarnation: asIncarnation(1), serving: true, leaving: false }],
    joining: { server: asServerId('n4'), incarnation },
  })
  try {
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
  } finally {
    await server.stop()
    data.close()
    rmSync(path, { recursive: true, force: true })
  }
})

test('a server whose data directory is deleted leaves its chains, and says why', async () => {
  const path = mkdtempSync(join(tmpdir(), 'catenary-deleted-'))
  const data = openDataDirectory({ path, kind: 'server', id: 'n4' })
  const failures: string[] = []
  const server = await openDataServer({
    id: asServerId('n4'),
    data,
    incarnation: data.nextIncarnation(),
    clusterId: 'blue',
    clusterName: 'catenary',
    listen: { host: '127.0.0.1', port: 0 },
    transport: 'tcp',
    fsync: 'never',
    logger: pino({ level: 'silent' }),
    onStorageFailed: ({ message }) => failures.push(message),
    protocol: CRAQ,
    onReport: () => {},
  })
  rmSync(path, { recursive: true })
  expect(server.status()).toMatchObject({ disk: null, storage: 'the data directory was deleted' })
  expect(failures).toHaveLength(1)
  await server.stop()
  data.close()
})
